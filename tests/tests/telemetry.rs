//! Logs, metrics and traces of nodes.

mod garbage;
mod logs;
mod metrics;
mod traces;
