//! Takes the screenshots of the manual, on a healthy cluster with backups and steady writes.

use std::{path::PathBuf, time::Duration};
use tests::{ClusterPlan, Writers, admin, text, tools};

#[tokio::main]
pub(crate) async fn run(program: PathBuf, minutes: u64) {
    let mut plan = ClusterPlan::of(3).with_archive().setting("status_page.probe_s", 60);
    plan.options.program = program;
    let journal = plan.scratch().join("journal");
    let cluster = plan.setting("backup.journal_to", text(&journal)).start().await;
    let writers = Writers::start_with(&cluster, 1, 5_000, 10).await;
    writers.slow_down();
    admin(&cluster, "backup schedule").await.succeeded();

    // The charts have one bar for each minute.
    tokio::time::sleep(Duration::from_mins(minutes)).await;
    admin(&cluster, "status --wait zero_loss,self_healing,recoverable").await.succeeded();
    cluster.await_status(0, "a drill has passed", |status| status.backup_verified.is_some()).await;
    for page in ["console", "console-phone", "status"] {
        tools::take_screenshot(&cluster, page, &tools::repository("docs/operating/screenshots"))
            .await;
    }
    writers.stop_and_verify(&cluster).await;
}
