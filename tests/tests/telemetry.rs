//! Logs, metrics and traces of nodes.

mod garbage;
mod logs;
mod metrics;
mod series;
mod traces;
