//! The life of a credential: issuance, renewal, presentation and verification.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod commands;
mod issuance;
mod model;
mod processes;
mod regions;
mod support;
mod system;
mod trial;
mod unreadable;
mod updates;
