//! Tests of presentations, verdicts, the API and the edge.

#![allow(clippy::unwrap_used, reason = "tests")]

mod api;
mod edge;
mod formats;
mod trust;
mod verify;
