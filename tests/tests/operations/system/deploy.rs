//! The Helm chart and the Compose file, as their own tools read them.

use ops::cluster::Scratch;
use serde_json::Value;
use tests::{run, tools};

#[tokio::test]
#[ignore = "make test-system"]
async fn the_chart_is_valid_and_its_settings_and_certificates_start_a_node_and_a_verifier() {
    let Some(mut script) = tools::tool("helm").and(tools::tool("unshare")) else { return };
    let work = Scratch::new("holdfast-deploy").unwrap();
    // The node has the chart's ports in a network of its own, and ends with the script.
    script.args(["--map-root-user", "--net", "--pid", "--kill-child", "timeout", "300", "python3"]);
    script.arg(tools::repository("tests/deploy/chart.py"));
    script.current_dir(work.path()).env("HOME", work.path());

    let done = run(script).await;

    assert!(done.code == 0, "{}\n{}", done.out, done.err);
}

#[tokio::test]
#[ignore = "make test-system"]
async fn the_compose_file_is_valid_and_its_commands_exist() {
    let Some(mut compose) = tools::tool("docker-compose") else { return };
    compose.arg("--file").arg(tools::repository("deploy/compose.yaml"));
    compose.args(["--profile", "setup", "config", "--format", "json"]);

    let project: Value = serde_json::from_str(&run(compose).await.out).unwrap();

    let services = project["services"].as_object().unwrap();
    assert!(services.len() > 3);
    for (name, service) in services {
        let mut program = tools::tool("holdfast").unwrap();
        let arguments = service["command"].as_array().unwrap();
        program.args(arguments.iter().map(|argument| argument.as_str().unwrap())).arg("--help");
        let done = run(program).await;
        assert!(done.code == 0, "{name}: {done:?}");
    }
}
