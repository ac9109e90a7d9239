//! `wallet info`: the wallet's id, its region, and the data centres that hold it.

use super::ProfileArgs;
use crate::{failure::Failure, output::Output};
use client::{Deadlines, Snapshot};
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};

/// How long the command waits for the cluster before it shows what the device knows.
const PATIENCE: Duration = Duration::from_secs(5);

/// Arguments of `holdfast wallet info`.
#[derive(Debug, clap::Args)]
pub(super) struct InfoArgs {
    /// Show what this device knows, and do not ask the cluster.
    #[arg(long)]
    offline: bool,
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: &InfoArgs,
    output: &Output,
) -> Result<(), Failure> {
    if args.offline {
        return show(profile, &profile.open_to_read()?, false, output);
    }
    let wallet = profile.open()?;
    wallet.set_deadlines(Deadlines { overall: PATIENCE, ..Deadlines::default() })?;
    let asked = wallet.refresh_residency().await.map_err(Failure::from);
    if let Err(failure) = &asked {
        output.warning(&format!("this is what the device knows: {}", failure.message()));
    }
    wallet.inspect(|state| show(profile, state, asked.is_ok(), output))
}

fn show(
    profile: &ProfileArgs,
    wallet: &Snapshot,
    is_current: bool,
    output: &Output,
) -> Result<(), Failure> {
    let (id, device, residency) = (wallet.id(), wallet.device(), wallet.residency()?);
    let region = profile.label(&id)?;
    let names = residency.data_centres.join(", ");
    let data_centres = match residency.time_s {
        None if is_current => "unknown; the cluster is too old to name them".to_owned(),
        None => "unknown; the cluster has not named them yet".to_owned(),
        Some(_) if is_current => names,
        Some(time_s) => {
            let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time_s));
            format!("{names} (as of {time})")
        }
    };
    let endpoints = &wallet.settings().endpoints;
    output.result(
        format!(
            "wallet:       {id}\ndevice:       {device}\nregion:       {region}\ndata centres: {data_centres}\nendpoints:    {}",
            endpoints.join(", ")
        ),
        &json!({
            "wallet": id.to_string(), "device": device.to_string(), "endpoints": endpoints,
            "region": region.id, "region_name": region.name,
            "data_centres": residency.time_s.map(|_| &residency.data_centres),
            "data_centres_time": residency.time_s, "current": is_current,
        }),
    );
    Ok(())
}
