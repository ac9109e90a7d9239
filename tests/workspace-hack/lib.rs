//! Gives each library the same features in every build for tests. The crate has no code, only its manifest.
//!
//! Cargo unifies features among the packages that a command selects. So `cargo test -p PACKAGE` would give common
//! libraries fewer features than `cargo test` does, and compile everything above them again, including RocksDB.
//!
//! The other packages have this one as a dev-dependency only. It therefore adds nothing to the program that
//! `--package holdfast-cli` builds, or to the published crates. `make tidy` names the features that are missing here.
