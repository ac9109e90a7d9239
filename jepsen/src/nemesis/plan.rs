//! Plans the faults of a run from a seed. The same seed, nemesis and length give the same plan.
//!
//! [`faults`] has all faults. The first ones of a run are taken in order, so that a short run has the most important
//! ones. Later ones are random.

use super::Nemesis;
use crate::{
    history::Planned,
    inject::bytes::Damage,
    net::{relay::ClientFault, shapes::Shape},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::Serialize;
use serde_json::{Value, json};
use std::time::Duration;

/// Maximum time without faults at the beginning and at the end of a run.
const QUIET: Duration = Duration::from_secs(6);
/// Minimum and maximum duration of a fault.
const LASTS: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(12));
/// Minimum and maximum time between two faults.
const PAUSE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(6));
/// Time with running nodes that a fault needs to take effect.
const TAKES_EFFECT: Duration = Duration::from_secs(1);
/// Minimum duration of a fault of the clients' links. The pause after it is at least half as long.
const CLIENT_LASTS_MIN: Duration = Duration::from_secs(2);

/// Kind of a fault, with its strength.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// Cuts links in this shape around the target.
    Cut(Shape),
    /// Cuts all links of the target and restores them, several times per second.
    Flap,
    /// One in ten packets to and from the target is lost.
    Loss,
    /// The links of the target have a low bandwidth.
    Narrow,
    /// Drops some of the packets of the target.
    Firewall(Filter),
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Pause,
    /// The disk loses power under the running process.
    Power,
    /// The wall clock jumps by this many seconds.
    Jump(i64),
    /// The wall clock runs at this percentage of its speed.
    Drift(i64),
    /// The disk is full.
    DiskFull,
    /// Pushes fill disks of unequal size, which are then enlarged one at a time.
    Fill,
    /// Every sync takes this many milliseconds longer.
    SlowSync(u64),
    /// Every sync fails with EIO.
    FailSync,
    /// Damages a file with this ending while the node is down.
    Corrupt(Damage, &'static str),
    /// Reads of a file with this ending fail with EIO.
    FailReads(Reads, &'static str),
    /// Damages files of several nodes while they are down.
    Rot(Rot),
    /// Replaces the node's directory with an earlier copy.
    Image,
    /// These calls on the node's files do not return.
    Hang(Calls),
    /// Every sync takes this many milliseconds longer, and the nodes still count as healthy.
    SlowDisks(u64),
    /// Drains the node, removes it permanently, and adds its wiped machine as a new node.
    Replace,
    /// Transfers leadership of the groups, again and again.
    Transfer,
    /// Limits the node to this many hundredths of one processor.
    Processor(u64),
    /// Limits memory to this many MiB more than the node has.
    Memory(u64),
    /// Harms the links between outside clients and the target.
    Client(ClientFault),
}

/// The packets of a node that a firewall drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Filter {
    /// Those to its peer port. The connections that it opens itself still work.
    Incoming,
    /// Those from it to the peer ports of the others. Their connections to it still work.
    Outgoing,
    /// Those to both of its ports, also from clients.
    Ports,
    /// The large ones between it and the other nodes. Heartbeats still arrive.
    Large,
    /// The large ones that it sends to other nodes.
    LargeOutgoing,
}

/// Damage on several nodes. Each row stays intact on some replica, and a majority keeps its log and votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rot {
    /// One bit of the state on every node, in another block in each data centre.
    Blocks,
    /// The same, and one node also loses the end of its log.
    BlocksAndLog,
    /// A whole table of the state on every node of two data centres.
    Tables,
}

/// How long the reads of a file fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Reads {
    /// A few reads fail. The node must keep the file.
    Passing,
    /// All reads fail. The node must replace the file.
    Lasting,
}

/// The system calls that hang.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Calls {
    /// Writes.
    Write,
    /// Reads.
    Read,
    /// Syncs.
    Sync,
    /// All of them, for so long that the node exits.
    All,
}

/// Target of a fault. It is resolved when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The leader of a wallet group.
    Leader,
    /// Any node.
    One,
    /// All nodes of a data centre.
    DataCentre,
    /// All nodes at the same moment.
    All,
}

/// The faults of a nemesis, the most important first.
fn faults(nemesis: Nemesis) -> &'static [(FaultKind, Target)] {
    use FaultKind::{
        Corrupt, Cut, DiskFull, Drift, FailReads, FailSync, Firewall, Flap, Hang, Image, Jump,
        Kill, Loss, Memory, Narrow, Pause, Power, Processor, Replace, SlowDisks, SlowSync,
        Transfer,
    };
    use Target::{All, DataCentre, Leader, One};
    match nemesis {
        Nemesis::None | Nemesis::Mix => &[],
        Nemesis::Partition => &[
            (Cut(Shape::Isolated), Leader),
            (Cut(Shape::DataCentre), Leader),
            (Loss, All),
            (Cut(Shape::Ring), One),
            (Cut(Shape::Mute), Leader),
            (Cut(Shape::Deaf), Leader),
            (Flap, Leader),
            (Cut(Shape::Bridge), One),
            (Cut(Shape::Halves), One),
            (Narrow, All),
            (Cut(Shape::Isolated), One),
            (Loss, Leader),
            (Flap, One),
            (Narrow, Leader),
        ],
        Nemesis::Firewall => &[
            (Firewall(Filter::Incoming), Leader),
            (Cut(Shape::BetweenDataCentres), One),
            (Firewall(Filter::Large), Leader),
            (Firewall(Filter::Ports), Leader),
            (Firewall(Filter::Outgoing), Leader),
            (Firewall(Filter::LargeOutgoing), Leader),
            (Firewall(Filter::Incoming), One),
        ],
        Nemesis::Kill => &[(Kill, Leader), (Kill, All), (Kill, DataCentre), (Kill, One)],
        Nemesis::Pause => &[(Pause, Leader), (Pause, One), (Pause, DataCentre), (Pause, All)],
        Nemesis::Power => &[(Power, All), (Power, Leader), (Power, DataCentre), (Power, All)],
        Nemesis::Clock => &[
            (Jump(3_600), Leader),
            (Drift(150), One),
            (Jump(-3_600), All),
            (Drift(70), Leader),
            (Jump(10 * 365 * 86_400), One),
            (Jump(-60), One),
        ],
        Nemesis::Disk => &[
            (FailSync, Leader),
            (SlowSync(300), Leader),
            (DiskFull, Leader),
            (SlowSync(800), One),
            (FailSync, One),
            (DiskFull, One),
        ],
        // After a few seconds a cluster has a log, but no tables. `log-marks` is the node's record of its log.
        Nemesis::Corrupt => &[
            (Corrupt(Damage::Cut, ".log"), One),
            (Corrupt(Damage::Flip, ".sst"), One),
            (FailReads(Reads::Passing, ".sst"), One),
            (FailReads(Reads::Lasting, ".sst"), One),
            (Corrupt(Damage::Flip, ".log"), One),
            (Corrupt(Damage::Torn, ".sst"), One),
            (Corrupt(Damage::Torn, ".log"), One),
            (Corrupt(Damage::Flip, "log-marks"), One),
            (Corrupt(Damage::Flip, ".blob"), One),
            (Corrupt(Damage::Torn, ".blob"), One),
            (FailReads(Reads::Lasting, ".blob"), One),
            (FailReads(Reads::Passing, ".blob"), One),
            (FailReads(Reads::Lasting, "log-marks"), One),
            (FailReads(Reads::Passing, "log-marks"), One),
        ],
        Nemesis::Membership => &[(Replace, Leader), (Replace, One)],
        Nemesis::Transfer => &[(Transfer, All)],
        Nemesis::Starve => {
            &[(Processor(10), One), (Memory(4), One), (Processor(25), Leader), (Memory(4), Leader)]
        }
        Nemesis::Hang => &[
            (Hang(Calls::Write), Leader),
            (Hang(Calls::Read), Leader),
            (Hang(Calls::Sync), Leader),
            (SlowDisks(300), All),
            (Hang(Calls::All), Leader),
            (Hang(Calls::Write), One),
        ],
        Nemesis::Rot => &[
            (FaultKind::Rot(Rot::Blocks), All),
            (FaultKind::Rot(Rot::Tables), All),
            (FaultKind::Rot(Rot::BlocksAndLog), All),
        ],
        Nemesis::Fill => &[(FaultKind::Fill, All)],
        Nemesis::Image => &[(Image, One), (Image, Leader)],
        Nemesis::Balancer => &[
            (Cut(Shape::Isolated), One),
            (Hang(Calls::Write), Leader),
            (Pause, One),
            (Cut(Shape::Deaf), Leader),
            (Kill, Leader),
            (Cut(Shape::Mute), One),
        ],
        Nemesis::Snapshot => &[
            (Cut(Shape::Isolated), Leader),
            (Power, All),
            (Kill, Leader),
            (Cut(Shape::DataCentre), Leader),
            (Power, Leader),
            (Pause, One),
            (Flap, One),
            (Kill, All),
        ],
    }
}

/// Some faults show a mistake only if they outlast a time limit of the checkers, or of the node.
fn lasts_at_least(nemesis: Nemesis, kind: FaultKind) -> Duration {
    Duration::from_secs(match (nemesis, kind) {
        (_, FaultKind::Hang(Calls::All)) => 35,
        (Nemesis::Balancer, _) => 14,
        (Nemesis::Firewall, _) => 13,
        (Nemesis::Hang, _) => 12,
        _ => 0,
    })
}

/// Time for the cluster to recover, so that the checkers judge the next fault from its start.
fn pause_at_least(nemesis: Nemesis) -> Duration {
    Duration::from_secs(match nemesis {
        // Its steps wait for conditions, and outlast their planned time.
        Nemesis::Fill => 70,
        Nemesis::Rot => 15,
        Nemesis::Hang | Nemesis::Balancer | Nemesis::Image | Nemesis::Firewall => 6,
        _ => 0,
    })
}

/// The faults of a run, in the order of their starts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan(pub Vec<Step>);

/// A fault and its time.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// Start, from the start of the clients.
    pub at: Duration,
    /// Duration.
    pub lasts: Duration,
    /// The fault.
    pub kind: FaultKind,
    /// Its target.
    pub target: Target,
    /// Seed of the choices made when it is injected.
    pub seed: u64,
}

impl Step {
    /// Whether it stops all nodes for so long that `other` would find none running.
    fn hides(&self, other: &Step) -> bool {
        matches!(self.kind, FaultKind::Kill | FaultKind::Pause | FaultKind::Power)
            && self.target == Target::All
            && self != other
            && self.at < other.at + TAKES_EFFECT
            && other.at + other.lasts < self.at + self.lasts + TAKES_EFFECT
    }
}

impl Plan {
    /// The plan of a run of this length.
    pub fn new(nemesis: Nemesis, seed: u64, length: Duration) -> Plan {
        let mut random = StdRng::seed_from_u64(seed);
        let tracks = match nemesis {
            Nemesis::Mix => vec![
                [Nemesis::Partition, Nemesis::Transfer].map(faults).concat(),
                [Nemesis::Kill, Nemesis::Pause, Nemesis::Power, Nemesis::Clock]
                    .map(faults)
                    .concat(),
            ],
            other => vec![faults(other).to_vec()],
        };
        let quiet = QUIET.min(length / 5);
        let longest = LASTS.1.min(length / 4).max(LASTS.0);
        let mut steps = Vec::new();
        for track in tracks.iter().filter(|track| !track.is_empty()) {
            let (mut at, end) = (quiet, length.saturating_sub(quiet));
            for number in 0.. {
                if at + LASTS.0 > end {
                    break;
                }
                let in_order = nemesis != Nemesis::Mix && number < track.len();
                let place = if in_order { number } else { random.random_range(0..track.len()) };
                let lasts = random.random_range(LASTS.0..=longest);
                let ((kind, target), seed) = (track[place], random.random());
                let lasts = lasts.max(lasts_at_least(nemesis, kind)).min(end - at);
                steps.push(Step { at, lasts, kind, target, seed });
                at += lasts + random.random_range(PAUSE.0..=PAUSE.1).max(pause_at_least(nemesis));
            }
        }
        steps.sort_by_key(|step| step.at);
        let is_visible = |step: &&Step| !steps.iter().any(|stop| stop.hides(step));
        Plan(steps.iter().filter(is_visible).cloned().collect())
    }

    /// Adds faults of the clients' links, and leaves the other steps as they are. Each kind first hits the links to
    /// all nodes.
    #[must_use]
    pub fn with_client_faults(
        mut self,
        kinds: &[ClientFault],
        seed: u64,
        length: Duration,
    ) -> Plan {
        let mut random = StdRng::seed_from_u64(!seed);
        let quiet = QUIET.min(length / 5);
        let longest = (length / 8).clamp(CLIENT_LASTS_MIN, LASTS.1);
        let (mut at, end) = (quiet, length - quiet);
        for (number, kind) in kinds.iter().cycle().enumerate() {
            if at + CLIENT_LASTS_MIN > end {
                break;
            }
            let is_all = number < kinds.len() || random.random_bool(0.3);
            let target = if is_all { Target::All } else { Target::One };
            let lasts = random.random_range(CLIENT_LASTS_MIN..=longest).min(end - at);
            let (kind, seed) = (FaultKind::Client(*kind), random.random());
            self.0.push(Step { at, lasts, kind, target, seed });
            at += lasts + random.random_range(CLIENT_LASTS_MIN / 2..=longest / 2);
        }
        self.0.sort_by_key(|step| step.at);
        self
    }

    /// Whether all its faults leave the written bytes intact. Then no node may need repair.
    pub fn leaves_bytes_intact(&self) -> bool {
        self.0.iter().all(|step| {
            !step.kind.destroys_data()
                && !matches!(step.kind, FaultKind::DiskFull | FaultKind::FailSync)
        })
    }

    /// The plan for the first line of a history.
    pub fn written(&self) -> Vec<Planned> {
        let planned = |step: &Step| {
            let more = json!({
                "at_ms": step.at.as_millis() as u64, "lasts_ms": step.lasts.as_millis() as u64,
                "kind": step.kind, "target": step.target,
            });
            let more = more.as_object().cloned().unwrap_or_default();
            Planned { fault: step.kind.name(), more }
        };
        self.0.iter().map(planned).collect()
    }
}

impl FaultKind {
    /// Whether a node may have to get data from its peers afterwards.
    pub(super) fn destroys_data(self) -> bool {
        matches!(
            self,
            FaultKind::Corrupt(..)
                | FaultKind::FailReads(..)
                | FaultKind::Rot(_)
                | FaultKind::Image
                | FaultKind::Replace
        )
    }

    /// Its name in histories.
    pub fn name(self) -> String {
        match (self, json!(self)) {
            (FaultKind::Cut(shape), _) => format!("cut-{}", json!(shape).as_str().unwrap_or("")),
            (FaultKind::Hang(calls), _) => format!("hang-{}", json!(calls).as_str().unwrap_or("")),
            (FaultKind::Firewall(filter), _) => {
                format!("firewall-{}", json!(filter).as_str().unwrap_or(""))
            }
            (FaultKind::Client(kind), _) => {
                format!("client-{}", json!(kind).as_str().unwrap_or(""))
            }
            (_, Value::Object(fields)) => fields.keys().next().cloned().unwrap_or_default(),
            (_, name) => name.as_str().unwrap_or("").to_owned(),
        }
    }
}

#[cfg(test)]
mod tests;
