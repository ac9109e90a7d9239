//! P1, P2, P3, P5, P9, P10: clusters under load lose nodes, change their members and formats, and lose a data centre.

#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod catch_up;
mod data_centres;
mod failover;
mod membership;
mod revocation;
mod scale;
mod slots;
mod upgrade;
