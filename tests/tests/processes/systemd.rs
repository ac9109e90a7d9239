//! The unit file is valid and strict, the node stays within its limits, and reports its state to systemd.

use ops::cluster::Signal;
use std::{
    collections::BTreeSet,
    fs,
    os::unix::net::UnixDatagram,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{ClusterPlan, PATIENCE, binary};

/// Maximum exposure in tenths, from 0 to 100, as `systemd-analyze security` counts it.
const EXPOSURE_MAX: &str = "15";

fn unit() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/systemd/holdfast.service")
}

/// Success and output of `systemd-analyze`.
fn analyze(arguments: &[&str]) -> Option<(bool, String)> {
    let output = Command::new("systemd-analyze").args(arguments).output();
    let missing = |error| format!("systemd-analyze: {error} (Debian: systemd)");
    let output = testkit::available(output.map_err(missing))?;
    let text = [output.stdout, output.stderr].concat();
    Some((output.status.success(), String::from_utf8_lossy(&text).into_owned()))
}

#[test]
fn the_verifier_is_confined_like_a_node() {
    let [node, verifier] = [unit(), unit().with_file_name("holdfast-verifier.service")]
        .map(|file| fs::read_to_string(file).unwrap());
    assert!(verifier.ends_with(&node[node.find("NoNewPrivileges").unwrap()..]));
}

fn judge(name: &str) {
    let directory = tempfile::tempdir().unwrap();
    // systemd checks that the program exists, and on this machine it is elsewhere.
    let text = fs::read_to_string(unit().with_file_name(name)).unwrap();
    let text = text.replace("/usr/bin/holdfast", binary().to_str().unwrap());
    let file = directory.path().join(name);
    fs::write(&file, text).unwrap();
    let file = file.to_str().unwrap();

    let Some((passed, text)) = analyze(&["verify", file]) else { return };
    assert!(passed && text.is_empty(), "systemd-analyze verify: {text}");
    let threshold = format!("--threshold={EXPOSURE_MAX}");
    let (passed, text) = analyze(&["security", "--offline=true", &threshold, file]).unwrap();
    if text.contains("unrecognized option") {
        return testkit::skip("systemd-analyze before version 250 cannot judge a file");
    }
    assert!(passed, "more exposed than {EXPOSURE_MAX} tenths:\n{text}");
}

/// A process handles no signals in its first milliseconds, and systemd takes an end by SIGHUP for a clean one.
#[test]
fn a_node_that_sighup_has_ended_is_restarted() {
    let unit = fs::read_to_string(unit()).unwrap();
    assert!(unit.lines().any(|line| line == "RestartForceExitStatus=SIGHUP"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_notifies_systemd_of_start_life_and_end() {
    let plan = ClusterPlan::of(1);
    let path = plan.scratch().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let receive = || {
        let mut bytes = [0; 64];
        let length = socket.recv(&mut bytes).expect("a notification");
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    };
    let prefix = format!("NOTIFY_SOCKET={} WATCHDOG_USEC=200000 exec", path.display());
    let mut cluster = plan.shell_prefix(&prefix).create();
    cluster.spawn_node(0);
    // The first watchdog message may come before the node is ready.
    let mut first: Vec<String> =
        std::iter::repeat_with(receive).filter(|it| !it.starts_with("EXTEND_")).take(4).collect();
    first.retain(|message| message != "WATCHDOG=1");
    assert_eq!(first, ["READY=1"]);
    cluster.signal(0, Signal::TERM);
    while receive() != "STOPPING=1" {}
    let (code, log) = cluster.await_exit(0).await;
    assert_eq!(code, 0, "{log}");
}

/// The system calls that the unit allows: those listed, without those listed after `~`.
fn allowed_calls() -> Option<BTreeSet<String>> {
    let unit = fs::read_to_string(unit()).unwrap();
    // Every filter allows these, since no process runs without them.
    let (mut allowed, mut refused) = (expand("@default")?, BTreeSet::new());
    for list in unit.lines().filter_map(|line| line.strip_prefix("SystemCallFilter=")) {
        let (set, list) = match list.strip_prefix('~') {
            Some(list) => (&mut refused, list),
            None => (&mut allowed, list),
        };
        for name in list.split(' ') {
            set.append(&mut expand(name)?);
        }
    }
    Some(allowed.difference(&refused).cloned().collect())
}

/// Expands a set of system calls, with all sets in it.
fn expand(name: &str) -> Option<BTreeSet<String>> {
    let (passed, text) = analyze(&["syscall-filter", name])?;
    assert!(passed, "{text}");
    let mut calls = BTreeSet::new();
    for word in text.lines().skip(1).map(str::trim).filter(|word| !word.starts_with('#')) {
        match word.starts_with('@') {
            true => calls.append(&mut expand(word)?),
            false => drop(calls.insert(word.to_owned())),
        }
    }
    Some(calls)
}

mod system {
    use super::*;

    #[test]
    #[ignore = "make test-system"]
    fn the_units_are_valid_and_leave_little_exposed() {
        judge("holdfast.service");
        judge("holdfast-verifier.service");
    }

    /// A node that starts, forms a cluster and ends makes only system calls that the unit allows.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn a_node_makes_only_system_calls_that_the_unit_allows() {
        let Some(allowed) = allowed_calls() else { return };
        let traced = Command::new("strace").args(["-f", "-o", "/dev/null", "true"]).status();
        if !traced.is_ok_and(|status| status.success()) {
            return testkit::skip("strace is missing, or may not trace (Debian: strace)");
        }
        let plan = ClusterPlan::of(1);
        let trace = plan.scratch().join("trace");
        let prefix = format!("exec strace -f -qq -o {}", trace.display());
        let mut cluster = plan.shell_prefix(&prefix).create();
        cluster.form(&[0], 1).await;
        // The node is the first process in the output of strace.
        let text = fs::read_to_string(&trace).unwrap();
        let pid = text.split(' ').next().unwrap();
        assert!(Command::new("kill").args(["-TERM", pid]).status().unwrap().success());
        let (code, log) = cluster.await_exit(0).await;
        assert_eq!(code, 0, "{log}");

        // A line is `PID call(arguments) = result`, or about a signal or the end of a thread.
        let text = fs::read_to_string(&trace).unwrap();
        let lines =
            text.lines().filter_map(|line| line.split_once(' ')?.1.trim_start().split_once('('));
        let is_name = |name: &&str| {
            !name.is_empty()
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let calls: BTreeSet<String> =
            lines.map(|(name, _)| name).filter(is_name).map(str::to_owned).collect();
        assert!(calls.contains("fdatasync") && calls.contains("accept4"), "it worked: {calls:?}");
        let refused: Vec<_> = calls.difference(&allowed).collect();
        assert!(refused.is_empty(), "the unit refuses {refused:?}");
    }
}
