//! Nodes with too few files or too little memory.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tests::{ClusterPlan, Writers, http, push_record, verify};

/// Attack 48: with 256 files, unauthenticated clients get a quarter of them, and the database always has its own.
#[tokio::test(flavor = "multi_thread")]
async fn connections_do_not_take_the_files_of_the_database() {
    let cluster = ClusterPlan::of(1).shell_prefix("ulimit -n 256; exec").start().await;
    let (mut wallet, code) = cluster.create_wallet("phone").await;
    let to = http::address(&cluster.endpoints()[0]);
    let mut connections = Vec::new();
    for _ in 0..400 {
        connections.extend(http::connect_tcp(None, to).await);
    }
    drop(connections);
    for number in 0..50 {
        push_record(&mut wallet, &number.to_string(), vec![7; 100_000]).await;
    }
    let log = cluster.log(0);
    assert!(log.contains("fewer connections than limits.connections"), "{log}");
    assert!(!log.contains("this node stopped"), "{log}");
    let tablet = cluster.add_device(&code, "tablet").await;
    assert_eq!(tablet.get("49").unwrap().body.len(), 100_000);
}

/// A control group. Removed when dropped.
struct ControlGroup(PathBuf);

impl ControlGroup {
    /// A group with this memory limit. `None` if this user cannot create one.
    fn with_memory(bytes: u64) -> Option<ControlGroup> {
        let name = format!("holdfast-test-{}", std::process::id());
        let versions =
            [("/sys/fs/cgroup/memory", "memory.limit_in_bytes"), ("/sys/fs/cgroup", "memory.max")];
        versions.into_iter().find_map(|(root, limit)| {
            let group = ControlGroup(Path::new(root).join(&name));
            fs::create_dir(&group.0).ok()?;
            fs::write(group.0.join(limit), bytes.to_string()).ok()?;
            Some(group)
        })
    }

    fn processes(&self) -> PathBuf {
        self.0.join("cgroup.procs")
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        // It cannot be removed before its last process is gone.
        for _ in 0..50 {
            if fs::remove_dir(&self.0).is_ok() || !self.0.exists() {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Attack 47: with 256 MiB a node refuses load instead of dying. Even if it is killed, no acknowledged write is
/// lost.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-faults"]
async fn nothing_acknowledged_is_lost_with_little_memory() {
    let Some(group) = ControlGroup::with_memory(256 << 20) else {
        return testkit::skip("this user cannot create a control group for memory");
    };
    let mut cluster = ClusterPlan::of(1)
        .setting("limits.request_mib", 48)
        .setting("limits.forwarded_mib", 32)
        .setting("limits.proposals_mib", 32)
        .setting("limits.stream_mib", 32)
        .shell_prefix(&format!("echo $$ > {}; exec", group.processes().display()))
        .start()
        .await;
    let pid = cluster.nodes()[0].pid().unwrap().to_string();
    let members = fs::read_to_string(group.processes()).unwrap();
    assert!(members.lines().any(|line| line == pid), "the node is not in the group: {members:?}");
    cluster.await_log(0, "block_cache_mib=16 write_buffer_mib=8").await;
    let writers = Writers::start(&cluster, 8, 200_000).await;
    writers.await_pushes(200).await;
    let written = writers.stop().await;
    if cluster.exit_code(0).is_some() {
        cluster.restart_node(0).await;
    }
    verify(&cluster, &written).await;
}
