//! The edge over real sockets: its cache, its origins, and what devices and issuers see of it.

mod clock;
mod crls;
mod devices;
mod manual;
mod outages;
mod report;
mod support;
mod versions;
