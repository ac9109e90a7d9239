//! The edge over real sockets: its cache, its origins, and what devices and issuers see of it.

mod clock;
mod devices;
mod manual;
mod outages;
mod support;
mod versions;
