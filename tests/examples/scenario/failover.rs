//! Measures the time without writes after each fault of a leader: three nodes with default settings.
//!
//! A cut needs root.

use client::{Settings, Wallet};
use jepsen::{
    cluster::TestCluster,
    net::{Harm, Net},
    setup::Equipment,
};
use ops::cluster::{Options, Scratch, Signal};
use proto::admin::TransferRequest;
use std::{
    path::PathBuf,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use testkit::stall::Call;
use tests::{GROUP, PATIENCE, create_wallet, push_record};

/// Longer than a node takes to notice any of the faults.
const WATCHED: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Cut,
    Pause,
    Hang(Call),
    Transfer,
}

const FAULTS: [(&str, Fault); 7] = [
    ("leader killed", Fault::Kill),
    ("leader and its data centre cut off", Fault::Cut),
    ("leader paused, its connections still open", Fault::Pause),
    ("leader's disk hangs in `write`", Fault::Hang(Call::Write)),
    ("leader's disk hangs in `fsync`", Fault::Hang(Call::Sync)),
    ("leader's disk hangs in `read`", Fault::Hang(Call::Read)),
    ("planned transfer of leadership", Fault::Transfer),
];

pub(crate) fn run(program: PathBuf, samples: usize) {
    // The version says whether the program is optimised.
    assert!(Command::new(&program).arg("--version").status().unwrap().success());
    let net = Arc::new(Net::start(3, false));
    let run =
        || tokio::runtime::Runtime::new().unwrap().block_on(measure(net.clone(), program, samples));
    net.inside_clients(run).unwrap();
}

async fn measure(net: Arc<Net>, program: PathBuf, samples: usize) {
    let scratch = Scratch::new("holdfast-failover").unwrap();
    let options = Options {
        wallet_groups: 1,
        ..Options::dev(3, program, scratch.path().join("cluster")).unwrap()
    };
    let equipment = Equipment { disks: false, small_disks: false, clocks: false, stalls: true };
    let mut nodes = TestCluster::start(net, options, equipment).await.unwrap();
    let ca_pem = std::fs::read_to_string(nodes.cluster.ca()).unwrap();
    let (mut phone, _) =
        create_wallet(Settings { endpoints: nodes.cluster.endpoints(), ca_pem }, "phone").await;
    println!("| fault | samples | median | longest |\n|---|---:|---:|---:|");
    for (name, fault) in FAULTS {
        let mut times = Vec::new();
        for _ in 0..samples {
            times.push(sample(&mut nodes, &mut phone, fault).await.as_millis());
        }
        times.sort_unstable();
        println!("| {name} | {samples} | {} ms | {} ms |", times[samples / 2], times[samples - 1]);
    }
}

async fn sample(nodes: &mut TestCluster, phone: &mut Wallet, fault: Fault) -> Duration {
    // The device finds the leader, and the nodes forget the last fault.
    longest_push(phone, Duration::from_secs(3)).await;
    let leader = nodes.cluster.wait_leader(GROUP, PATIENCE).await.unwrap();
    let leader = nodes.cluster.find(&leader).unwrap();
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let inject = async {
        match fault {
            Fault::Kill => drop(nodes.take_down(&[leader], 0).unwrap()),
            Fault::Cut => {
                let links = others.into_iter().flat_map(|other| [(leader, other), (other, leader)]);
                nodes.net.harm(Harm::Dropped, &links.collect()).unwrap();
            }
            Fault::Pause => nodes.signal(&[leader], Signal::STOP).unwrap(),
            Fault::Hang(call) => nodes.stall(leader).unwrap().hang(&[call]),
            Fault::Transfer => {
                let request = TransferRequest { group: GROUP, to: nodes.name(others[0]) };
                nodes.cluster.admin(leader).await.unwrap().transfer(request).await.unwrap();
            }
        }
    };
    let ((), longest) = tokio::join!(inject, longest_push(phone, WATCHED));
    match fault {
        Fault::Kill => nodes.release(&[leader], 0).unwrap(),
        Fault::Cut => nodes.net.heal().unwrap(),
        Fault::Pause => nodes.signal(&[leader], Signal::CONT).unwrap(),
        Fault::Hang(_) => nodes.stall(leader).unwrap().release(),
        Fault::Transfer => {}
    }
    nodes.cluster.wait_equal(PATIENCE).await.unwrap();
    longest
}

async fn longest_push(phone: &mut Wallet, during: Duration) -> Duration {
    let (end, mut longest) = (Instant::now() + during, Duration::ZERO);
    while Instant::now() < end {
        let began = Instant::now();
        push_record(phone, "record", format!("{began:?}")).await;
        longest = longest.max(began.elapsed());
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    longest
}
