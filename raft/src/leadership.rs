//! Which replica leads a group.
//!
//! Raft elects any voter with a complete log. After that, one rule decides. Each replica reports its [`fitness`], the
//! pure function in [`rule`] chooses, and [`hand_over`] carries the choice out. Shutdown, stalls, repairs, locks, low
//! disks, drains, broken links and stuck [`commits`] only lower a fitness. The [`operator`] and the [`balance`] only
//! choose among equally fit replicas. A [`relay`] brings a group to a fit voter that the leader does not reach.

pub(crate) mod balance;
pub(crate) mod commits;
pub(crate) mod fitness;
pub(crate) mod hand_over;
pub(crate) mod monitor;
pub(crate) mod operator;
pub(crate) mod relay;
pub(crate) mod rule;
