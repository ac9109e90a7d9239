//! Logs, metrics and traces of nodes.

mod logs;
mod metrics;
mod traces;
