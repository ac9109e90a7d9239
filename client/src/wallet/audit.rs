//! Evidence about a wallet: its history, its region, and the comparison of devices.

pub(super) mod compare;
pub(super) mod history;
pub(super) mod residency;
