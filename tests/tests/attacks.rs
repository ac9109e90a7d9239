//! Attacks on whole nodes: clients without credentials, and machines that lack a resource.
//!
//! `docs/internals/attacks.md` explains the numbers.

mod certificates;
mod clocks;
mod floods;
mod forgery;
mod hot_wallet;
mod http;
mod memory;
mod page;
mod starvation;
mod supply_chain;
mod tls;
