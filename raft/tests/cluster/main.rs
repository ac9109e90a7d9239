//! Real clusters in one process: RocksDB in temporary directories, mutual TLS over loopback, free ports.

#![allow(clippy::unwrap_used, missing_docs, unreachable_pub)]

mod changes;
mod elections;
mod harness;
mod hostile;
mod moved;
mod refusals;
mod requests;
mod snapshots;
