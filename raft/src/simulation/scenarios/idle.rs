//! Groups without requests.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::{Scenario, play};

/// In an idle group only heartbeats wake openraft: the leader for each heartbeat and its two answers, a
/// follower for each heartbeat.
#[test]
fn an_idle_group_wakes_only_for_heartbeats() {
    const WAKES_PER_SECOND: u32 = 40;
    play(1..=1, 3, async |scenario| {
        let leader = scenario.one_leader().await;
        let held = Scenario::leaderships(&leader);
        for machine in &scenario.world.machines {
            for group in machine.node().unwrap().inner.groups.all().values() {
                let (mut report, mut wakes) = (group.report(), 0);
                drop(report.seen());
                let counting = async {
                    while report.changed().await {
                        wakes += 1;
                    }
                };
                assert!(timeout(Duration::from_secs(2), counting).await.is_err());
                let (node, group) = (machine.id, group.id);
                assert!(wakes < 2 * WAKES_PER_SECOND, "group {group} on node {node}: {wakes}");
            }
        }
        sleep(Duration::from_secs(10)).await;
        assert_eq!(Scenario::leaderships(&leader), held);
    });
}
