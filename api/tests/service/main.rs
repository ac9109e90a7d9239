//! Tests of whole nodes, from their routes to the stored state, as devices, operators and strangers use them.

#![allow(clippy::unwrap_used, missing_docs, unreachable_pub, reason = "tests")]

mod support;

mod administration;
mod backups;
mod bars;
mod control;
mod forwarding;
mod gate;
mod http;
mod isolation;
mod keys;
mod limits;
mod malformed;
mod passphrases;
mod pulls;
mod pushes;
mod sessions;
mod slots;
