//! Runs the scripts of `tests/deploy/`, each in namespaces of its own that end with it.

use ops::cluster::Scratch;
use std::fs;
use tests::{run, tools};

async fn run_script(name: &str) {
    if !tools::has_conda() {
        return;
    }
    if !rustix::process::geteuid().is_root() {
        return testkit::skip("namespaces need root");
    }
    let Some(mut script) = tools::tool("unshare") else { return };
    let work = Scratch::new("holdfast-deploy").unwrap();
    script.args([
        "--net",
        "--mount",
        "--pid",
        "--kill-child",
        "--mount-proc",
        "timeout",
        "900",
        "python3",
    ]);
    script
        .arg(tools::repository("tests/deploy").join(name))
        .current_dir(work.path())
        .env("HOME", work.path());
    let done = run(script).await;
    let logs = fs::read_dir(work.path()).unwrap().map(|entry| entry.unwrap().path());
    let ends = logs.filter(|file| file.extension().is_some_and(|end| end == "log")).map(|file| {
        let log = fs::read_to_string(&file).unwrap();
        format!(
            "{}:\n{}\n",
            file.display(),
            log.lines().rev().take(3).collect::<Vec<_>>().join("\n")
        )
    });
    assert!(
        done.code == 0,
        "{}\n{}\nlast lines, newest first:\n{}",
        done.out,
        done.err,
        ends.collect::<String>()
    );
}

#[tokio::test]
async fn the_chart_is_valid_and_its_cluster_scales_upgrades_and_loses_a_zone_without_a_lost_write()
{
    run_script("chart.py").await;
}

#[tokio::test]
async fn the_services_of_the_compose_file_form_a_cluster() {
    run_script("compose.py").await;
}
