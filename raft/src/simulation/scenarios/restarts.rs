//! A follower that has restarted counts for the quorum at once.

use std::time::Duration;

use store::engine::memory::Crash;
use tokio::time::{Instant, sleep};

use super::play;

/// The times of absence cover each moment of the leader's longest backoff.
#[test]
fn a_restart_of_one_follower_after_the_other_delays_no_push() {
    play(1..=1, 3, async |scenario| {
        let followers = scenario.others(scenario.one_leader().await.id);
        for (absence_ms, id) in (2000..3000).step_by(125).zip(followers.iter().cycle()) {
            let (follower, began) = (&scenario.world.machines[*id as usize - 1], Instant::now());
            follower.crash(Crash::Process);

            scenario.pushes(2).await;

            let took = began.elapsed();
            assert!(took < Duration::from_millis(200), "{took:?}");
            sleep(Duration::from_millis(absence_ms)).await;
            follower.start().await;
            sleep(Duration::from_millis(200)).await;
        }
    });
}
