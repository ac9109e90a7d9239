//! `jepsen check`: its output, exit codes and report.

#![allow(clippy::unwrap_used, reason = "tests")]

use jepsen::history::{FaultEvent, Phase, Recorder};
use serde_json::{Value, json};
use std::{fs, path::Path, process::Command, thread::sleep, time::Duration};
use tempfile::TempDir;

/// Records a run of all workloads in which a process was killed and a device was revoked.
fn record(path: &Path, last_read: &str) {
    let recorder = Recorder::create(path).unwrap();
    let workloads = ["register", "once", "watch", "devices"];
    recorder.harness(
        "run",
        &json!({
            "nemesis": "kill", "plan": [{"fault": "kill"}], "nodes": ["n1"], "workloads": workloads,
        }),
    );
    let fault = |phase, killed| {
        let felt = [("killed".to_owned(), killed)].into();
        FaultEvent { targets: vec!["n1".to_owned()], felt, ..FaultEvent::new(phase) }
    };
    let [mut register, mut once, mut watch, mut devices] =
        workloads.map(|workload| recorder.client(workload));
    let used = |kind: &str| json!({"device": "b", "kind": kind, "node": "n1"});
    watch.notice("open", "watch-1", json!({"watcher": "w", "seq": 0}));
    let ids: Vec<String> = (1..=20).map(|seq| format!("v{seq}")).collect();
    for (place, id) in ids.iter().enumerate() {
        let (id, seq) = (id.as_str(), place + 1);
        let old = if place == 0 { Value::Null } else { ids[place - 1].as_str().into() };
        let pushed = json!({"id": id, "seq": seq});
        register.cas("register-1", old, id).done();
        once.invoke("push", "once-1", id).ok(pushed.clone());
        watch.invoke("push", "watch-1", id).ok(pushed);
        let shown = json!({"watcher": "w", "seq": seq, "ids": [id], "live": true});
        watch.notice("see", "watch-1", shown);
        devices.invoke("use", "devices-1", used("push")).done();
        if seq == 10 {
            recorder.fault("kill", &fault(Phase::Start, 0));
            recorder.fault("kill", &fault(Phase::Stop, 1));
        }
    }
    recorder.fault("heal", &FaultEvent::new(Phase::Heal));
    recorder.fault("heal", &FaultEvent::new(Phase::Healed));
    register.invoke("final", "register-1", Value::Null).ok(last_read);
    let content = json!({"elements": ids, "seq": 20, "first": 0});
    once.invoke("final", "once-1", Value::Null).ok(content);
    watch.notice("final", "watch-1", json!({"watcher": "w", "seq": 20}));
    watch.invoke("final", "watch-1", Value::Null).ok(json!({"seq": 20}));
    devices.invoke("revoke", "devices-1", "b").done();
    sleep(Duration::from_millis(1_010));
    for op in ["use", "watch", "final-use"] {
        devices.invoke(op, "devices-1", used("weak")).refused("revoked");
    }
    recorder.finish().unwrap();
}

/// Exit code and output.
fn check(path: &Path) -> (Option<i32>, String) {
    check_with(path, &[])
}

fn check_with(path: &Path, options: &[&str]) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_jepsen"));
    let output = command.arg("check").arg(path).args(options).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code(), text)
}

#[test]
fn the_exit_code_is_the_verdict() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("history.jsonl");
    record(&path, "v20");
    let (code, text) = check(&path);
    assert_eq!(code, Some(0), "{text}");
    assert_eq!(text.matches(": pass, ").count(), 10, "{text}");
    assert!(text.ends_with("\npass\n"), "{text}");

    record(&path, "v19");
    let (code, text) = check(&path);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("register: fail, 1 wallets") && text.ends_with("\nfail\n"), "{text}");

    for (content, expected) in [("", "\nunknown\n"), ("{}\n", "line 1: no event at column 2")] {
        fs::write(&path, content).unwrap();
        let (code, text) = check(&path);
        assert!(code == Some(2) && text.contains(expected), "{text}");
    }
    let (code, text) = check(&dir.path().join("missing"));
    assert!(code == Some(2) && text.starts_with("jepsen: open history "), "{text}");
}

/// Records a history of another service: twelve writes of one key, and a read.
fn record_service(path: &Path, last_read: &str) {
    let recorder = Recorder::create(path).unwrap();
    let mut client = recorder.client("kv");
    for number in 1..=12 {
        client.invoke("put", "ada/ticket", format!("v{number}")).done();
    }
    client.invoke("final", "ada/ticket", Value::Null).ok(last_read);
    recorder.finish().unwrap();
}

#[test]
fn a_report_draws_the_violation_of_a_service_and_changes_no_output() {
    let dir = TempDir::new().unwrap();
    let (path, report) = (dir.path().join("history.jsonl"), dir.path().join("report.html"));
    record_service(&path, "v3");

    let with_report = check_with(&path, &["--report", report.to_str().unwrap()]);

    assert_eq!(with_report, check(&path));
    assert_eq!(with_report.0, Some(1));
    let page = fs::read_to_string(report).unwrap();
    for part in ["history.jsonl: fail", "dots ok", "put &quot;v3&quot;", "put &quot;v12&quot;"] {
        assert!(page.contains(part), "no {part} in {page}");
    }
}

#[test]
fn a_report_that_cannot_be_written_is_no_pass_and_hides_no_violation() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("history.jsonl");
    for (last_read, expected) in [("v12", 2), ("v3", 1)] {
        record_service(&path, last_read);
        let history = fs::read(&path).unwrap();
        for report in [&dir.path().join("missing/report.html"), &path] {
            let (code, text) = check_with(&path, &["--report", report.to_str().unwrap()]);

            assert!(code == Some(expected) && text.contains("jepsen: write report "), "{text}");
            assert_eq!(fs::read(&path).unwrap(), history);
        }
    }
}
