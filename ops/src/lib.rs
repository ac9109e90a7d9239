//! Tools for whole clusters: local clusters of node processes, files of clusters on real hosts, backups, audit,
//! login, diagnosis, load.
//!
//! `node` implements a single node. Callers format results for users.

pub mod audit;
pub mod backup;
pub mod clock;
pub mod cluster;
pub mod doctor;
pub mod load;
pub mod login;
pub mod report;
pub mod webhook;
pub mod words;
