//! G10: interfaces for other programs: compatibility with earlier releases, third-party clients, and proxies.
//!
//! `xtask/tools.sh system` installs the third-party programs, and names their place in `HOLDFAST_INTEROP`.

mod compatibility;
mod system;
