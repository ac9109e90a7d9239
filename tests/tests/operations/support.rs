//! Reports for tickets: their content, and their way from a real Alertmanager to a ticket system.

use crate::operations::{free_port, http};
use ops::cluster::files::write_secret;
use serde_json::{Value, json};
use std::{fs, path::Path, process::Command};
use tests::{ClusterPlan, TestCluster, push_record, run, tools, until};
use tokio::net::TcpListener;

/// The names and the joined contents of the files of a report.
async fn unpack(report: &Path) -> [String; 2] {
    let tar = async |mode| {
        let mut tar = Command::new("tar");
        tar.arg(mode).arg(report);
        run(tar).await.out
    };
    [tar("tzf").await, tar("xOzf").await]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_has_every_node_that_answers_and_no_secret() {
    let plan = ClusterPlan::of(3).shell_prefix("exec env AWS_SECRET_ACCESS_KEY=planted-variable");
    let token = plan.scratch().join("token");
    write_secret(&token, b"planted-token").unwrap();
    let mut cluster = plan
        .setting("log.filter", "debug")
        .setting("registration.token_file", token.to_str().unwrap())
        .create();
    let config = &cluster.nodes()[0].config;
    fs::write(config, fs::read_to_string(config).unwrap() + "# planted-comment\n").unwrap();
    cluster.form(&[0, 1, 2], 1).await;
    let (mut phone, code) = cluster.create_wallet("planted-device").await;
    push_record(&mut phone, "planted-name", "planted-body").await;
    cluster.kill(2);
    let file = cluster.scratch().join("report.tar.gz");
    let report = ["report", "--to", file.to_str().unwrap()];

    assert_eq!(cluster.run_admin(&report).await.succeeded()["missing"], 4);

    let [names, content] = unpack(&file).await;
    for (name, count) in [
        ("status.json", 2),
        ("log.txt", 2),
        ("metrics.txt", 2),
        ("config.toml", 2),
        (".error", 4),
        ("doctor.txt", 1),
    ] {
        let found = names.lines().filter(|line| line.ends_with(name)).count();
        assert_eq!(found, count, "{name} in {names}");
    }
    for part in [
        "\"zero_loss\"",
        "holdfast_zero_loss 1",
        "heartbeat_ms = 100",
        "cannot be reached",
        "PROBLEM",
        "DEBUG",
    ] {
        assert!(content.contains(part), "no {part}");
    }
    let key = fs::read_to_string(cluster.nodes()[0].dir.join("node.key")).unwrap();
    let epoch_key = hex::encode(fs::read(cluster.key_file(0)).unwrap());
    for secret in [
        "planted",
        code.reveal().as_str(),
        key.lines().nth(1).unwrap(),
        &epoch_key[epoch_key.len() - 32..],
    ] {
        assert!(!content.contains(secret), "{secret}");
    }
    cluster.run_admin(&report).await.failed(2, "nothing is overwritten");
}

/// Takes one request, and answers it with this status and the key of a ticket. Returns head and body.
async fn receive(tickets: &TcpListener, status: u16) -> (String, Vec<u8>) {
    let accepted =
        tokio::time::timeout(tests::PATIENCE, tickets.accept()).await.expect("a request");
    let mut stream = accepted.unwrap().0;
    let request = crate::operations::read_request(&mut stream).await.unwrap();
    crate::operations::respond(&mut stream, status, r#"{"key":"OPS-7"}"#).await.unwrap();
    request
}

mod system {
    use super::*;

    #[tokio::test]
    #[ignore = "make test-system"]
    async fn alerts_are_routed_by_their_priority() {
        for (priority, receivers) in
            [("P1", "pager,ticket,team"), ("P2", "ticket,team"), ("P3", "team")]
        {
            let Some(mut amtool) = tools::tool("amtool") else { return };
            let routes = tools::repository("deploy/monitoring/alertmanager.yml");
            amtool.args(["config", "routes", "test", "--config.file"]).arg(routes);
            amtool.args(["--verify.receivers", receivers, "service=holdfast"]);
            amtool.arg(format!("priority={priority}"));
            run(amtool).await.succeeded();
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "make test-system"]
    async fn an_alert_opens_a_ticket_with_a_report_although_the_first_request_fails() {
        let Some(mut alertmanager) =
            tools::tool("prometheus-alertmanager").and(tools::tool("unshare"))
        else {
            return;
        };
        // Debian's build reads its templates from /usr/share, and the package is only unpacked.
        let script = r#"mount --bind "$HOLDFAST_TOOLS/debian/usr/share" /usr/share; exec prometheus-alertmanager "$@""#;
        alertmanager.args(["--map-root-user", "--mount", "sh", "-ec", script, "sh"]);
        let cluster = TestCluster::start(1).await;
        let (tickets, [hook, port, unused]) =
            (TcpListener::bind("127.0.0.1:0").await.unwrap(), [(); 3].map(|()| free_port()));
        let [token, template] =
            [cluster.scratch().join("token"), tools::repository("deploy/monitoring/ticket.toml")]
                .map(|file| file.display().to_string());
        write_secret(token.as_ref(), b"of-alertmanager\n").unwrap();
        let address = hook.address().to_string();
        let hook_arguments =
            ["webhook", "--listen", &address, "--template", &template, "--token-file", &token];
        let mut webhook = cluster.operator_command(&hook_arguments);
        webhook
            .env("TICKET_URL", format!("http://{}", tickets.local_addr().unwrap()))
            .env("TICKET_TOKEN", "of-jira")
            .env("NO_PROXY", "127.0.0.1");
        let _webhook = tools::serve(webhook, &cluster.scratch().join("webhook.log"));
        let routes =
            fs::read_to_string(tools::repository("deploy/monitoring/alertmanager.yml")).unwrap();
        let routes = routes
            .replace("127.0.0.1:7610", &address)
            .replace("/etc/alertmanager/holdfast.token", &token)
            .replace("group_wait: 10s", "group_wait: 0s");
        let routes = ["pager.example.org", "chat.example.org"]
            .iter()
            .fold(routes, |text, host| text.replace(host, &unused.address().to_string()));
        fs::write(cluster.scratch().join("routes.yml"), routes).unwrap();
        alertmanager.current_dir(cluster.scratch()).args([
            "--config.file=routes.yml",
            "--storage.path=alerts",
            "--cluster.listen-address=",
        ]);
        alertmanager.arg(format!("--web.listen-address={}", port.address()));
        let _alertmanager = tools::serve(alertmanager, &cluster.scratch().join("alertmanager.log"));
        let stranger = until("the webhook listens", async || {
            http()
                .post(format!("http://{address}/"))
                .body(r#"{"status":"firing"}"#)
                .send()
                .await
                .ok()
        });
        assert_eq!(stranger.await.status(), 401);

        let labels = json!({ "alertname": "HoldfastWritesFailing", "service": "holdfast", "priority": "P1" });
        let annotations = json!({ "summary": "Pushes \"fail\".", "runbook": "docs/runbooks.md#a" });
        let alert = json!([{ "labels": labels, "annotations": annotations }]).to_string();
        let post = || {
            http()
                .post(format!("http://{}/api/v2/alerts", port.address()))
                .header("content-type", "application/json")
                .body(alert.clone())
        };
        until("Alertmanager takes the alert", async || {
            post().send().await.ok()?.error_for_status().ok()
        })
        .await;

        receive(&tickets, 503).await;
        let (head, issue) = receive(&tickets, 201).await;
        let issue: Value = serde_json::from_slice(&issue).unwrap();
        assert!(head.starts_with("POST /rest/api/2/issue "), "{head}");
        assert!(head.contains("Bearer of-jira"), "{head}");
        assert_eq!(issue["fields"]["summary"], "P1 HoldfastWritesFailing");
        assert_eq!(issue["fields"]["description"], "Pushes \"fail\". Runbook: docs/runbooks.md#a");
        let (head, form) = receive(&tickets, 200).await;
        assert!(head.starts_with("POST /rest/api/2/issue/OPS-7/attachments "), "{head}");
        let content = memchr::memmem::find(&form, b"\r\n\r\n").unwrap() + 4
            ..memchr::memmem::rfind(&form, b"\r\n--").unwrap();
        fs::write(cluster.scratch().join("attached"), &form[content]).unwrap();
        assert!(
            unpack(&cluster.scratch().join("attached")).await[1].contains("holdfast_build_info")
        );
    }
}
