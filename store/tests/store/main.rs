//! Tests of the store through its public interface: commands in, replies and readers out.
#![allow(clippy::unwrap_used, missing_docs)]

mod access;
mod archives;
mod audit;
mod backups;
mod bars;
mod blobs;
mod damage;
mod dishonest;
mod disks;
mod engines;
mod epochs;
mod erasure;
mod formats;
mod levels;
mod model;
mod receipts;
mod registers;
mod replicas;
mod restore;
mod salvage;
mod schedule;
mod scripts;
mod slots;
mod snapshots;
mod support;
