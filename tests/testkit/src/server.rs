//! Builds the `holdfast` program for the tests of other packages, which cargo does not do by itself.

use std::{env, path::PathBuf, process::Command, sync::LazyLock};

/// Path of `holdfast`, built from the present sources with the profile of this test. So are `jepsen` and
/// `holdfast-backend` beside it.
pub fn server() -> PathBuf {
    static BUILT: LazyLock<Result<PathBuf, String>> = LazyLock::new(build);
    BUILT.clone().unwrap_or_else(|error| panic!("holdfast could not be built: {error}"))
}

fn build() -> Result<PathBuf, String> {
    let test = env::current_exe().unwrap();
    let directory = test.ancestors().nth(2).expect("TARGET/PROFILE/deps/TEST");
    // The Makefile's `cargo test --workspace` has just built them, and its lints may hold cargo's lock now.
    if env::var_os("HOLDFAST_WORKSPACE_IS_BUILT").is_some() {
        return Ok(directory.join("holdfast"));
    }
    let profile = match directory.file_name().unwrap().to_str().unwrap() {
        "debug" => "test",
        name => name,
    };

    // Cargo builds each program for a test of its package. Unlike `cargo build`, this selection has the features of
    // `cargo test`, so nothing is left to compile after that command.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--quiet", "--no-run", "--workspace"]);
    cargo.args(["--test=cli", "--test=command", "--test=data_keys"]);
    cargo.args(["--profile", profile, "--target-dir"]).arg(directory.parent().unwrap());
    cargo.current_dir(env!("CARGO_MANIFEST_DIR"));
    // These variables describe the package of the test. Build scripts that watch them would run again.
    for (name, _) in env::vars_os() {
        let prefixes = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"];
        if prefixes.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }

    let output = cargo.output().map_err(|error| format!("cargo did not start: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    Ok(directory.join("holdfast"))
}
