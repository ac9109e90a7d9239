//! Replicated state machine of a group, and the storage engine below it.
//!
//! Guarantees, for every group:
//!
//! * **order**: the same entries in the same order give the same bytes on every node, regardless of batches
//!   and restarts;
//! * **atomicity**: the changes of an entry and the new applied position reach the engine in one batch of one
//!   column, so that a crash keeps all of it or nothing;
//! * **confidentiality**: record bodies, links and data keys arrive as [`types::Ciphertext`]. This crate
//!   has no key to open them and does not depend on the crate that could.
//!
//! [`Command`] bytes arrive in an [`Entry`]. [`Machine::apply`] turns a run of entries into one batch for the
//! [`Engine`] and a [`Reply`] for each entry. A [`Reader`] shows the state at one moment, and a snapshot
//! copies it to another replica.
//!
//! A [`types::rejection::Rejection`] is a regular reply and equal on every replica. A [`Fault`] concerns only
//! this node and stops it; it never becomes a reply.
//!
//! The `raft` crate keeps the Raft log, through the same [`Engine`]. The leader's `services` checks signatures and
//! roots before it proposes. No state depends on a clock or on randomness.
#![allow(missing_docs, reason = "docs add only what names and types do not say")]

pub mod admin_request;
pub mod backup;
mod codec;
pub mod command;
pub mod device;
pub mod digest;
pub mod engine;
pub mod entry;
pub mod fault;
pub mod formats;
mod incarnation;
pub mod journal;
pub mod keys;
pub mod machine;
pub mod patch;
pub mod policy;
pub mod read;
pub mod rows;
pub mod snapshot;

pub use admin_request::{AdminRequest, Caller};
pub use codec::{Decode, DecodeError};
pub use command::{Command, CommandError, Reply};
pub use digest::StateDigest;
pub use engine::{Batch, Column, Durability, Engine, EngineView};
pub use entry::{Applied, Entry, Payload, Position};
pub use fault::{Damage, Fault, Place, Suspect};
pub use journal::{JournalPage, MembershipDelta};
pub use machine::Machine;
pub use patch::Patch;
pub use policy::Policy;
pub use read::Reader;
pub use snapshot::{SnapshotError, SnapshotMeta, SnapshotSink, SnapshotSource};
pub use types::audit::{self, AuditKind, AuditLeaf};
