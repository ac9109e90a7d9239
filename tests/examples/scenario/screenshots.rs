//! Takes the screenshots of the manual, on healthy clusters that have enough history for their charts.

use jepsen::inject::clock::Clock;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tests::{ClusterPlan, TestCluster, Writers, admin, eventually, text, tools};

const DIRECTORY: &str = "docs/operating/screenshots";
const DAY_MS: i64 = 86_400_000;

#[tokio::main]
pub(crate) async fn run(program: PathBuf, minutes: u64) {
    take_status_page(&program).await;
    take_console(&program, minutes).await;
}

/// The charts have one bar for each day, so the node's clock advances by a day after each round of probes.
async fn take_status_page(program: &Path) {
    let mut plan = ClusterPlan::of(1).setting("status_page.probe_s", 1);
    plan.options.program = program.into();
    let clock = Clock::right(plan.scratch().join("clock")).unwrap();
    let cluster = plan.shell_prefix(&format!("exec env {}", clock.environment())).start().await;
    // The probes begin with the first wallet.
    cluster.create_wallet("phone").await;

    for day in 0..90 {
        clock.turn(day * DAY_MS).unwrap();
        eventually("the day is measured", async || measured_days(&cluster) > day).await;
    }

    tools::take_screenshot(&cluster, "status", &tools::repository(DIRECTORY)).await;
}

fn measured_days(cluster: &TestCluster) -> i64 {
    let Ok(file) = fs::read(cluster.data(0).join("uptime.json")) else { return 0 };
    let history: Value = serde_json::from_slice(&file).unwrap();
    history["days"].as_object().unwrap().len() as i64
}

/// The charts have one bar for each minute.
async fn take_console(program: &Path, minutes: u64) {
    let mut plan = ClusterPlan::of(3).with_archive();
    plan.options.program = program.into();
    let journal = plan.scratch().join("journal");
    let cluster = plan.setting("backup.journal_to", text(&journal)).start().await;
    let writers = Writers::start_with(&cluster, 1, 5_000, 10).await;
    writers.slow_down();
    admin(&cluster, "backup schedule").await.succeeded();

    tokio::time::sleep(Duration::from_mins(minutes)).await;
    admin(&cluster, "status --wait zero_loss,self_healing,recoverable").await.succeeded();
    cluster.await_status(0, "a drill has passed", |status| status.backup_verified.is_some()).await;

    for page in ["console", "console-phone"] {
        tools::take_screenshot(&cluster, page, &tools::repository(DIRECTORY)).await;
    }
    writers.stop_and_verify(&cluster).await;
}
