//! Help texts and errors for wrong arguments, which exit with code 2 and change nothing.

use crate::program::{compare_with_recorded, holdfast, holdfast_with};

/// `tests/surface/commands.txt` pins the flags of all commands.
#[test]
fn the_overviews_of_the_commands_are_as_recorded() {
    for command in ["", "cluster", "wallet", "admin"] {
        let run = holdfast(command.split_ascii_whitespace().chain(["--help"])).done();
        let name = if command.is_empty() { "holdfast" } else { command };
        compare_with_recorded(&format!("help/{name}.txt"), &run.out);
    }
}

#[test]
fn a_wrong_call_ends_with_2_and_an_explanation() {
    let calls = [
        "",
        "wallt list",
        "dev --nodes 2",
        "node",
        "node --config /nonexistent/config.toml",
        "cluster new --dir /tmp/x",
        "cluster new --dir /tmp/x --node a,north",
        "cluster new --dir /tmp/x --node a,north,10.0.0.1",
        "cluster new --dir /tmp/x --node a,n,10.0.0.1 --node a,s,10.0.0.2 --node b,w,10.0.0.3",
        "cluster new --dir /tmp/x --node a,n,h1 --node b,s,h2 --node c,w,h3 --peer-port 7600",
        "cluster add --dir /nonexistent --node a,n,h",
        "wallet put name",
        "wallet list --profile /nonexistent",
        "wallet create --profile /nonexistent/profile --no-passphrase",
        "wallet create --profile /nonexistent/profile --no-passphrase --endpoints https://127.0.0.1:1 --ca /dev/null",
        "wallet recover --profile /nonexistent --code-file /nonexistent/code",
        "wallet add-device --profile /nonexistent --code-file /nonexistent/code",
        "wallet add-device --keep none",
        "wallet session proof GET https://h/ --profile /nonexistent",
        "wallet revoke",
        "admin status",
        "admin status --dev /nonexistent",
        "admin status --endpoints https://h:1 --ca /nonexistent --cert /x --key /y",
        "admin status --wait sunshine",
        "admin status --deadline 1m",
        "admin bootstrap --dev /nonexistent",
        "admin bootstrap --wallet-groups 0 h:1",
        "admin transfer --group 1",
        "admin move-slots 4096 --to 2",
        "admin status --dev /nonexistent --ca /x",
        "admin backup",
        "admin backup --to /nonexistent/archive",
        "admin backup --to /tmp/x verify --from /tmp/x",
        "admin backup verify --from /nonexistent/archive",
        "admin backup list --from /nonexistent/archive --ca /nonexistent/ca.pem",
        "admin backup schedule --every 5",
        "admin backup schedule --off --keep 1d",
        "doctor",
        "doctor --config /nonexistent/config.toml",
        "admin journal --to /tmp/x --every 9",
        "admin restore --from /tmp/x --journal /tmp/y --without-journal",
        "bench push --clients 0",
        "bench push --endpoints https://h:1",
        "bench failover",
    ];
    let mut seen = String::new();
    for call in calls {
        let run = holdfast(call.split_ascii_whitespace()).fails(2, &[]);
        assert_eq!(run.out, "", "holdfast {call}: a refused call has no result");
        // clap appends the usage, which the help files already cover.
        let error = run.err.split("\n\nUsage:").next().unwrap_or_default().trim_end();
        let error = error.split("\n\nFor more information").next().unwrap_or_default();
        seen.push_str(&format!("$ holdfast {call}\n{error}\n\n"));
    }
    compare_with_recorded("wrong_calls.txt", &seen);
}

#[test]
fn no_error_repeats_a_secret_that_stands_in_the_wrong_place() {
    let calls = [
        "kv hunter2",
        "kv get db hunter2",
        "kv get db --secret-file {hunter2}",
        "kv create --secret-file {hunter2/}",
        "kv get db --profile {\n\"state\":\"hunter2\"\n}",
        "kv create --secret-file x --endpoints=https://ada:hunter2@127.0.0.1:1",
        "kv create --secret-file x --endpoints https://127.0.0.1:1 --ca eyJ0.hunter2.sig~",
        "kv create --secret-file x --endpoints ada:hunter2@127.0.0.1:1",
        "kv create --secret-file x --endpoints https://127.0.0.1:1/?token=hunter2",
        &format!("kv get db --profile {}", "hunter2A".repeat(13)),
        "kv create --secret-file x --endpoints 127.0.0.1:1#hunter2",
        "kv create --secret-file x --endpoints https://127.0.0.1:1?user=ada@example&token=hunter2",
        "wallet set licence hunter2",
        "wallet recover hunter2",
        "wallet recover --code-file hunter2",
        "wallet recover --handle hunter2",
        "wallet create --passphrase-file hunter2",
        "wallet create --no-passphrase --registration-token-file hunter2",
        "admin status --endpoints https://127.0.0.1:1 --ca /dev/null --cert /dev/null --key hunter2",
    ];
    for call in calls {
        let run = holdfast(call.split(' ')).fails(2, &[]);
        assert!(!run.err.contains("hunter2"), "holdfast {call}: {}", run.err);
    }
}

#[test]
fn with_json_a_failure_is_one_object_with_its_exit_code() {
    let run = holdfast(["--json", "wallet", "list", "--profile", "/nonexistent"]).fails(2, &[]);
    let failure: serde_json::Value = serde_json::from_str(&run.err).unwrap();
    assert_eq!(failure["exit"], 2);
    assert!(failure["error"].as_str().unwrap().contains("/nonexistent"), "{failure}");
}

#[test]
fn a_missing_temporary_directory_is_named() {
    for missing in ["/nowhere/at all", ""] {
        for command in [&["dev"][..], &["demo"], &["bench", "push", "--seconds", "1"]] {
            let run = holdfast_with(&[("TMPDIR", missing)], command);
            let code = run.code;
            assert_ne!(code, 0, "{command:?}");
            run.fails(code, &[&format!("{missing:?}"), "set TMPDIR"]);
        }
    }
}
