//! Tools for whole clusters: local clusters of node processes, files of clusters on real hosts, backups, diagnosis.
//!
//! `node` implements a single node. Callers format results for users.

pub mod backup;
pub mod cluster;
pub mod doctor;
pub mod report;
pub mod webhook;
