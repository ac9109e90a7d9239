//! Tests of whole clusters of node processes, with one module for each topic.
//!
//! They form one program, because each program compiles the generic code of the client again, and links the server.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]

mod attacks;
mod backups;
mod cluster;
mod custody;
mod devices;
mod embedding;
mod interfaces;
mod lifecycle;
mod operating;
mod operations;
mod processes;
mod repair;
mod telemetry;
