//! Raft timeouts and the snapshot interval.
//!
//! One set of defaults serves every deployment: heartbeat 100 ms, election timeout 300 to 400 ms. A follower
//! waits for the leader's lease (the longest election timeout) and then for its own random election timeout.
//! A leader failure therefore causes an outage of at most twice the longest election timeout.
//!
//! With 500 ms as the longest timeout, clients waited more than a second on a busy machine. The small spread
//! splits no votes: leaderships are ordered by (term, node), so one of two candidates wins in the same round.
//!
//! A leader sends a follower one heartbeat at a time, so its lease must outlast two round trips. The defaults support a
//! round trip of 150 ms, and clusters that span continents need longer election timeouts.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy, StepDownPolicy};

/// Upper limit of the election timeout.
const ELECTION_MAX_MS: u128 = 600_000;

/// Timeouts and the snapshot interval, validated together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timing {
    heartbeat: Duration,
    election_min: Duration,
    election_max: Duration,
    snapshot_every: u64,
}

/// Why a set of timeouts is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The shortest election timeout must cover three heartbeats, or one lost packet deposes a leader.
    #[error(
        "election_min ({election_min_ms} ms) must be at least three heartbeats ({heartbeat_ms} ms each)"
    )]
    ElectionTooShort { election_min_ms: u128, heartbeat_ms: u128 },
    /// Longer timeouts make outages too long, and sums of timeouts must not overflow.
    #[error(
        "election_max ({election_max_ms} ms) must be at most ten minutes ({ELECTION_MAX_MS} ms)"
    )]
    TooLong { election_max_ms: u128 },
    /// Without a spread, candidates start at the same time and split the vote.
    #[error(
        "election_max ({election_max_ms} ms) must be at least 100 ms above election_min ({election_min_ms} ms)"
    )]
    NoSpread { election_min_ms: u128, election_max_ms: u128 },
    /// A heartbeat interval must allow for a round trip and an fsync.
    #[error("heartbeat must be between 20 ms and 10 s, not {heartbeat_ms} ms")]
    Heartbeat { heartbeat_ms: u128 },
    /// Very frequent snapshots would flush files all the time.
    #[error("snapshot_every must be between 100 and 10,000,000 entries, not {entries}")]
    SnapshotEvery { entries: u64 },
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(400),
            snapshot_every: 1_000_000,
        }
    }
}

impl Timing {
    /// Validates the timeouts against each other.
    pub fn new(
        heartbeat: Duration,
        election_min: Duration,
        election_max: Duration,
        snapshot_every: u64,
    ) -> Result<Self, TimingError> {
        let heartbeat_ms = heartbeat.as_millis();
        let (election_min_ms, election_max_ms) =
            (election_min.as_millis(), election_max.as_millis());
        if !(20..=10_000).contains(&heartbeat_ms) {
            return Err(TimingError::Heartbeat { heartbeat_ms });
        }
        if election_max_ms > ELECTION_MAX_MS {
            return Err(TimingError::TooLong { election_max_ms });
        }
        if election_min_ms < 3 * heartbeat_ms {
            return Err(TimingError::ElectionTooShort { election_min_ms, heartbeat_ms });
        }
        if election_max_ms < election_min_ms + 100 {
            return Err(TimingError::NoSpread { election_min_ms, election_max_ms });
        }
        if !(100..=10_000_000).contains(&snapshot_every) {
            return Err(TimingError::SnapshotEvery { entries: snapshot_every });
        }
        Ok(Timing { heartbeat, election_min, election_max, snapshot_every })
    }

    /// Changes the snapshot interval.
    #[cfg(test)]
    pub(crate) fn with_snapshots_every(self, entries: u64) -> Self {
        Timing { snapshot_every: entries, ..self }
    }

    /// Interval between a leader's heartbeats.
    pub fn heartbeat(&self) -> Duration {
        self.heartbeat
    }

    /// Longest time a follower waits, after the lease, before it starts an election.
    pub fn election_max(&self) -> Duration {
        self.election_max
    }

    /// Longest outage after a leader failure: the lease plus an election timeout.
    pub fn outage_max(&self) -> Duration {
        self.election_max * 2
    }

    /// Deadline for the answer to an append, including an fsync on a slow disk.
    pub(crate) fn append_deadline(&self) -> Duration {
        self.election_max * 4
    }

    /// Deadline for a read, and for a read index request to another node.
    pub(crate) fn read_deadline(&self) -> Duration {
        self.outage_max() + self.election_max * 2
    }

    /// Deadline for the outcome of a proposal. Callers then get `Unknown`.
    pub(crate) fn propose_deadline(&self) -> Duration {
        self.outage_max() * 4
    }

    /// openraft's settings. Lists every relevant setting, even if it equals the default.
    pub(crate) fn openraft(&self, cluster: &str) -> Config {
        let ms = |duration: Duration| duration.as_millis() as u64;
        Config {
            cluster_name: cluster.to_owned(),
            heartbeat_interval: ms(self.heartbeat),
            election_timeout_min: ms(self.election_min),
            election_timeout_max: ms(self.election_max),
            heartbeat_min_interval: Some(0),
            // Not used as a deadline: snapshot transfers have one per frame.
            install_snapshot_timeout: ms(self.append_deadline()),
            max_payload_entries: 1024,
            max_append_entries: Some(4096),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            // A follower that is at most one snapshot interval behind catches up from the log.
            max_in_snapshot_log_to_keep: self.snapshot_every,
            replication_lag_threshold: 2 * self.snapshot_every,
            // Each purge leaves a range tombstone; with the default batch size of one, they would pile up.
            purge_batch_size: self.snapshot_every.min(1000),
            api_channel_size: Some(8192),
            // A replica that waits for its repair goes on storing entries until this queue of commits is full.
            state_machine_channel_size: Some(1 << 20),
            // One task sends the heartbeats of all groups.
            enable_tick: false,
            enable_heartbeat: true,
            enable_elect: true,
            // A candidate asks before it raises the term, so a returning node does not disturb the leader.
            enable_pre_vote: Some(true),
            // A leader without a quorum pauses long enough for the others to elect a new one.
            quorum_loss_probe_interval: Some(2 * ms(self.election_max)),
            removed_leader_step_down: StepDownPolicy::After(ms(self.heartbeat)),
            // A restarted leader would campaign without a pre-vote, and depose its successor.
            enable_leader_restore: Some(false),
            // A follower whose log regressed is faulty and must not continue.
            allow_log_reversion: Some(false),
            backoff: Some("50ms 100ms 200ms ...1s".to_owned()),
            ..Config::default()
        }
    }
}

#[cfg(test)]
mod tests;
