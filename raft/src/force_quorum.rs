//! Forcing a quorum: two operators let the remaining nodes continue without lost data centres.
//!
//! [`plan`] has the steps, and the reasons why they lose no acknowledged write.

pub(crate) mod drive;
pub(crate) mod forced_membership;
pub(crate) mod plan;
mod proof;
pub(crate) mod record;
pub(crate) mod survey;
