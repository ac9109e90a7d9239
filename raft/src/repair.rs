//! Repair of a node's damaged data.
//!
//! * [`directory`] and [`note`]: a node repairs its directory across restarts, or enters quarantine.
//! * [`fetch_state`]: a node that lost a group's state fetches it from a peer.

pub(crate) mod directory;
pub(crate) mod fetch_state;
pub(crate) mod note;
pub(crate) mod state;
