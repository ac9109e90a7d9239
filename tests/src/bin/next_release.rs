//! A node of the next release, as a cluster sees it: it supports one format level more, and draining nodes is new
//! from that level on.
//!
//! It is built from the product, which has no switch for this: the program that runs a node states its level.

use node::{config::Config, run, telemetry};
use std::error::Error;
use store::{
    Command,
    command::SystemCommand,
    formats::{FIRST_LEVEL, LEVEL, Levels},
};
use types::NodeState;

fn since(command: &Command) -> u8 {
    let drains = matches!(command, Command::System(_, act)
        if matches!(**act, SystemCommand::SetNodeState { state: NodeState::Draining, .. }));
    if drains { LEVEL + 1 } else { FIRST_LEVEL }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // Test nodes are started with `node --config FILE --with-parent`.
    let config = std::env::args().nth(3).ok_or("no configuration")?;
    let config = Config::load(config.as_ref())?;
    let telemetry = telemetry::init(&config)?;
    node::signals::end_with_parent();
    let ended = run::run_with(config, Levels { known: LEVEL + 1, since }).await;
    telemetry.end().await;
    ended?;
    node::signals::exit(0)
}
