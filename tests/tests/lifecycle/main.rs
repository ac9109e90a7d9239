//! The life of a credential: issuance, renewal, presentation and verification.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod commands;
mod credo;
mod issuance;
mod model;
mod processes;
mod provider;
mod regions;
mod support;
mod trial;
mod updates;
