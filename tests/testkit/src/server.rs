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
    // The Makefile's test runner has just built them, and its lints may hold cargo's lock now.
    if env::var_os("HOLDFAST_WORKSPACE_IS_BUILT").is_some() {
        return Ok(directory.join("holdfast"));
    }
    let profile = match directory.file_name().unwrap().to_str().unwrap() {
        "debug" => "test",
        name => name,
    };

    // `--workspace` gives the programs the features that they have in tests, so both share all libraries.
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["build", "--quiet", "--workspace"]);
    cargo.args(["--bin=holdfast", "--bin=jepsen", "--bin=holdfast-backend"]);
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
