//! The programs that `xtask/tools.sh system` installs into the user's cache.

use crate::{TestCluster, binary, run};
use std::{
    env,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tokio::process::Child;

fn directory(variable: &str) -> PathBuf {
    env::var_os(variable).unwrap_or_default().into()
}

/// A path in the repository.
pub fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join(path)
}

/// The unpacked packages of Ceph and Swift, if they are there.
pub fn buckets() -> Option<PathBuf> {
    Some(directory("HOLDFAST_TOOLS").join("buckets")).filter(|root| root.join("complete").exists())
}

/// The unpacked packages of PostgreSQL, if they are there.
pub fn postgres() -> Option<PathBuf> {
    Some(directory("HOLDFAST_TOOLS").join("postgres")).filter(|root| root.join("complete").exists())
}

/// The unpacked packages of nginx, ModSecurity and the OWASP rules, if they are there.
pub fn firewall() -> Option<PathBuf> {
    Some(directory("HOLDFAST_TOOLS").join("firewall")).filter(|root| root.join("complete").exists())
}

/// Variables with which a process finds `holdfast` and all tools.
pub fn environment() -> [(&'static str, std::ffi::OsString); 2] {
    let (tools, interop) = (directory("HOLDFAST_TOOLS"), directory("HOLDFAST_INTEROP"));
    let own = [
        binary().parent().unwrap().into(),
        interop.join("venv/bin"),
        tools.join("conda/bin"),
        tools.join("debian/usr/bin"),
        tools.join("debian/usr/sbin"),
    ];
    let system = env::var_os("PATH").unwrap_or_default();
    let path = own.into_iter().chain(env::split_paths(&system)).chain(["/usr/sbin".into()]);
    [("PATH", env::join_paths(path).unwrap()), ("NODE_PATH", interop.join("node_modules").into())]
}

/// A command for one of the tools. Calls [`testkit::skip`] if it is missing.
pub fn tool(name: &str) -> Option<Command> {
    let [(_, path), ..] = environment();
    let found =
        env::split_paths(&path).map(|directory| directory.join(name)).find(|file| file.is_file());
    let mut command = Command::new(testkit::available(found.ok_or(format!("{name} is missing")))?);
    command.envs(environment());
    Some(command)
}

/// A command for a script of `tests/interop`. Calls [`testkit::skip`] if their packages are missing.
pub fn interop(script: &str) -> Option<Command> {
    let installed = directory("HOLDFAST_INTEROP").join("complete").metadata();
    testkit::available(installed.or(Err("the programs of tests/interop/ are not installed")))?;
    let mut command = tool(if script.ends_with(".js") { "node" } else { "python3" })?;
    command.arg(repository("tests/interop").join(script));
    Some(command)
}

/// Starts a server, which ends when the result is dropped. Its output goes to the file `log`.
pub fn serve(command: Command, log: &Path) -> Child {
    let log = std::fs::File::create(log).unwrap();
    let mut command = tokio::process::Command::from(command);
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .kill_on_drop(true)
        .spawn()
        .unwrap()
}

/// Checks a page of the first node for accessibility in Chromium, and writes `PAGE.png` to `directory`.
pub async fn take_screenshot(cluster: &TestCluster, page: &str, directory: &Path) {
    let Some(mut node) = tool("chromium").and(tool("node")) else { return };
    node.arg(repository("tests/deploy/browser.js")).args([page, &cluster.endpoints()[0]]);
    node.args([cluster.dir(), directory]);
    let done = run(node).await;
    assert!(done.code == 0, "{}", done.err);
}
