//! A follower with too little processor time does not slow the others down.

use rustix::process::{Pid, Signal, kill_process};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};
use tests::{TestCluster, create_wallet, push_record};

const ROUNDS: usize = 5;
const PUSHES: usize = 300;

/// Attack 49: the follower is paused for nine of every ten time slices. The median of the comparisons counts.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_with_a_tenth_of_a_processor_does_not_slow_pushes() {
    let _alone = crate::run_alone().await;
    let cluster = TestCluster::start(3).await;
    let leader = cluster.leader().await;
    let pid = cluster.nodes()[(leader + 1) % 3].pid().unwrap();
    let pid = Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    crate::assert_median(ROUNDS, 2.0, async || {
        let before = percentile_99(&cluster, leader).await;
        let stop = Arc::new(AtomicBool::new(false));
        let is_stopped = stop.clone();
        let slicing = thread::spawn(move || {
            while !is_stopped.load(Relaxed) {
                kill_process(pid, Signal::STOP).unwrap();
                thread::sleep(Duration::from_millis(18));
                kill_process(pid, Signal::CONT).unwrap();
                thread::sleep(Duration::from_millis(2));
            }
        });
        let during = percentile_99(&cluster, leader).await;
        stop.store(true, Relaxed);
        slicing.join().unwrap();
        during.as_secs_f64() / before.as_secs_f64()
    })
    .await;
}

/// 99th percentile of the push times at the leader, over a few records again and again.
async fn percentile_99(cluster: &TestCluster, leader: usize) -> Duration {
    let (mut wallet, _) = create_wallet(cluster.settings_at(leader), "phone").await;
    let mut times = Vec::new();
    for number in 0..PUSHES {
        let start = Instant::now();
        push_record(&mut wallet, &(number % 20).to_string(), vec![7; 500]).await;
        times.push(start.elapsed());
    }
    times.sort_unstable();
    times[times.len() * 99 / 100]
}
