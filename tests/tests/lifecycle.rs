//! The life of a credential: issuance, renewal, presentation and verification.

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
