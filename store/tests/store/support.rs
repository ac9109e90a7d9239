//! Builders of commands and replicas for the tests.
//!
//! Signatures are zeros, because this crate checks none. Everything else is as an honest client and leader
//! would propose it. Tests of dishonest pushes change them by hand.

pub(crate) mod admin;
pub(crate) mod custody;
pub(crate) mod failing;
pub(crate) mod history;
pub(crate) mod replica;
