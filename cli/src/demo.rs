//! `holdfast demo`: shows all main features on a real cluster of node processes.
//!
//! Each step demonstrates one property and fails if it does not hold. The demo removes all its files, unless `--keep`
//! leaves the cluster running.

mod cluster;
mod credentials;
mod devices;
mod faults;
mod lifecycle;
mod loss;
mod stage;

use crate::{failure::Failure, interrupt::unless_interrupted, output::Output, version};
use cluster::Demo;
use stage::Stage;

/// Arguments of `holdfast demo`.
#[derive(Debug, clap::Args)]
pub(crate) struct DemoArgs {
    /// Leave the cluster running, and show how to use it.
    #[arg(long)]
    keep: bool,
}

pub(crate) async fn run(args: DemoArgs, output: &Output) -> Result<(), Failure> {
    let mut stage = Stage::new(*output);
    let shown = unless_interrupted(show(&mut stage, args.keep)).await.flatten();
    let kept = shown.inspect_err(|failure| stage.failed(failure))?.close()?;
    version::warn_if_unoptimised(output);
    stage.succeeded(kept.as_ref());
    Ok(())
}

async fn show(stage: &mut Stage, keep: bool) -> Result<Demo, Failure> {
    let mut demo = stage.step("cluster", Demo::start(keep)).await?;
    stage.step("credentials", demo.write_credentials()).await?;
    let (one, code) = stage.step("wallet", demo.create_wallet()).await?;
    stage.step("push", demo.push_credentials(&one)).await?;
    let killed = stage.step("failover", demo.kill_leader_while_pushing(&one)).await?;
    let two = stage.step("recovery", demo.recover_on_device_two(&code)).await?;
    stage.step("revocation", demo.revoke_device_one(&one, &two)).await?;
    stage.step("catch-up", demo.restart_killed_node(killed)).await?;
    stage.step("revoked there too", demo.ask_restarted_node(killed, &one)).await?;
    stage.step("outage", demo.kill_all_and_restart()).await?;
    stage.step("comparison", demo.compare_again(&two, &code)).await?;
    let tablet = stage.step("approval", demo.pair_tablet(&two)).await?;
    stage.step("lost phone", demo.lose_phone(two, &tablet)).await?;
    stage.step("passphrase", demo.recover_by_passphrase(tablet, &code)).await?;
    let parties = stage.step("issuance", demo.receive_on_phone()).await?;
    stage.step("presentation", demo.present_from_tablet(&parties)).await?;
    stage.step("update", demo.update_on_both(&parties)).await?;
    stage.step("new phone", demo.present_from_new_phone(parties)).await?;
    Ok(demo)
}
