//! Repair of a node's damaged data. Nothing is deleted before its replacement is verified.
//!
//! | module | step |
//! |---|---|
//! | [`note`], [`suspect`] | a node whose read has failed ends, and leaves a note for its next start |
//! | [`directory`], [`salvage`] | that start checks the files, keeps all readable rows and records the rest as gaps, or enters quarantine |
//! | [`replica`], [`offer`] | a running replica fills its gaps from its peers, and verifies its digest |
//! | [`fetch_state`] | a replica that cannot do so copies its group's state from a peer |
//! | [`set_aside`], [`clean_up`] | the old files stay until every group is verified |

pub(crate) mod clean_up;
pub(crate) mod directory;
pub(crate) mod fetch_state;
pub(crate) mod note;
pub(crate) mod offer;
pub(crate) mod replica;
pub(crate) mod salvage;
pub(crate) mod set_aside;
pub(crate) mod state;
pub(crate) mod suspect;
pub(crate) mod unverified;
