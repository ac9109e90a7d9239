//! Tests of the command line: arguments, output, exit codes, files, signals.
//!
//! All tests run the real binary.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod arguments;
mod bench;
mod changes;
mod connection;
mod device;
mod files;
mod forms;
mod journey;
mod kv;
mod onboarding;
mod operator;
mod pairing;
mod profile;
mod program;
mod promises;
mod real_hosts;
mod remedies;
mod transfer;
mod verifier;
mod version;
mod waiting;
mod words;
