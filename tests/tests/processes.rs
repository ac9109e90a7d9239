//! G9, G10: a node process: signals, certificates, status, and its life under systemd and in a container.

mod certificates;
mod ipv6;
mod outside;
mod signals;
mod status;
mod system;
mod systemd;
