//! G1, G2, G3, G5, G9, G10: clusters under load lose nodes, change their members and formats, and lose a data centre.

mod background;
mod catch_up;
mod data_centres;
mod failover;
mod groups;
mod membership;
mod readiness;
mod revocation;
mod room;
mod scale;
mod slots;
mod upgrade;
mod written_bytes;
