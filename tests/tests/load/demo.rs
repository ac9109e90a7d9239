//! Runs the demo and the benchmarks as a new user does.

use serde_json::Value;
use std::{
    path::Path,
    process::{Command, Stdio},
};
use tests::binary;

/// Runs `holdfast` from an empty directory, and checks that it leaves nothing behind. Returns its output.
fn run(directory: &Path, arguments: &[&str]) -> Vec<Value> {
    let mut program = Command::new(binary());
    program.args(arguments).arg("--json").current_dir(directory).env("TMPDIR", directory);
    let output = program.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    assert_eq!(std::fs::read_dir(directory).unwrap().count(), 0, "{arguments:?} left files");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn demo_and_benchmarks_succeed_and_leave_nothing() {
    let _alone = crate::run_alone().await;
    let directory = tempfile::tempdir().unwrap();
    let steps = run(directory.path(), &["demo"]);
    let (last, steps) = steps.split_last().unwrap();
    assert_eq!((&last["ok"], &last["steps"]), (&true.into(), &steps.len().into()));
    let nodes = steps[0]["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 3);
    for node in nodes {
        let process = Path::new("/proc").join(node["pid"].to_string());
        assert!(!process.exists(), "{node} still runs");
    }

    // The tests of the command line run `push` and `changes`, against an existing cluster.
    for workload in ["pull", "restore"] {
        let arguments = ["bench", workload, "--clients", "2", "--seconds", "1", "--size", "512"];
        let measured = run(directory.path(), &arguments).pop().unwrap();
        assert!(measured["workload"] == workload && measured["elections"].is_u64(), "{measured}");
        for figure in ["operations", "per_second", "p50_ms", "p99_ms", "max_ms"] {
            assert!(measured[figure].as_f64().unwrap() > 0.0, "{figure} of {measured}");
        }
    }
}
