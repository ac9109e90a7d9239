//! Which replica leads a group.
//!
//! Raft elects any voter with a complete log. After that, one rule decides. Each replica reports its [`fitness`], the
//! pure function in [`rule`] chooses, and [`hand_over`] carries the choice out. Shutdown, stalls, repairs, locks, low
//! disks and drains only lower a fitness. The [`operator`] and the [`balance`] only choose among equally fit replicas.

pub(crate) mod balance;
pub(crate) mod fitness;
pub(crate) mod hand_over;
pub(crate) mod monitor;
pub(crate) mod operator;
pub(crate) mod rule;
