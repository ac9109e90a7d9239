//! `wallet set`, `policy` and `scope`: the fields of a record, and the devices that store it.

use super::{
    devices,
    records::{change_record, count, stored},
};
use crate::{failure::Failure, output::Output};
use client::{
    Batch, Scope, SharedWallet, Sharing, SyncPolicy,
    credential::{composed, filing},
};
use serde_json::json;

/// Fields that are read from a credential.
const DERIVED: [&str; 6] = [
    filing::FIELD_TYPE,
    filing::FIELD_ISSUER,
    filing::FIELD_VALID_FROM,
    filing::FIELD_VALID_UNTIL,
    filing::FIELD_HOLDER_KEY,
    filing::FIELD_SIGNATURE,
];

/// Arguments of `holdfast wallet set`.
#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    /// The record's name.
    name: String,
    /// The fields. An empty value removes one.
    #[arg(required = true, value_name = "FIELD=VALUE", value_parser = parse_field)]
    fields: Vec<(String, String)>,
}

/// Arguments of `holdfast wallet policy`.
#[derive(Debug, clap::Args)]
pub(super) struct PolicyArgs {
    /// The record's name.
    name: String,
    /// `synced`: on all devices. `backup-only`: here, and on a device that recovers the wallet. `device-only`: here,
    /// and lost with this device.
    #[arg(value_parser = parse_policy)]
    policy: SyncPolicy,
    /// Mark the record for these devices, such as a smartwatch. Earlier marks are removed.
    #[arg(long = "for", value_name = "DEVICE", value_delimiter = ',')]
    devices: Vec<String>,
}

/// Arguments of `holdfast wallet scope`.
#[derive(Debug, clap::Args)]
pub(super) struct ScopeArgs {
    /// `synced`, `all` with the records that are backup only, or those `marked` for this device. Default: show it.
    #[arg(value_parser = parse_scope)]
    scope: Option<Scope>,
}

pub(super) async fn set(
    wallet: &SharedWallet,
    args: &SetArgs,
    output: &Output,
) -> Result<(), Failure> {
    wallet.batch(|batch| set_fields(batch, args)).await?;
    stored(wallet, &args.name, "changed", output)
}

fn set_fields(batch: &mut Batch, args: &SetArgs) -> Result<(), Failure> {
    let mut record = batch.get(&args.name)?;
    for (field, value) in &args.fields {
        if !record.policy.is_empty() && DERIVED.contains(&field.as_str()) {
            return Err(Failure::usage(format!(
                "the field {field:?} comes from the credential; choose another name"
            )));
        }
        let same = record.fields.keys().find(|known| composed(known) == composed(field));
        let field = same.unwrap_or(field).clone();
        match value.is_empty() {
            true => record.fields.remove(&field),
            false => record.fields.insert(field, value.clone()),
        };
    }
    Ok(batch.put(record)?)
}

pub(super) async fn policy(
    wallet: &SharedWallet,
    args: &PolicyArgs,
    output: &Output,
) -> Result<(), Failure> {
    if args.policy == SyncPolicy::DeviceOnly && !args.devices.is_empty() {
        return Err(Failure::usage(
            "a record for this device only cannot be marked for others; leave out --for",
        ));
    }
    let all = wallet.devices()?;
    let devices =
        args.devices.iter().map(|name| devices::find(&all, name)).collect::<Result<_, _>>()?;
    let sharing = Sharing { policy: args.policy, devices };
    change_record(wallet, &args.name, output, |batch| batch.share(&args.name, sharing)).await?;
    if args.policy != SyncPolicy::DeviceOnly && wallet.get(&args.name)?.policy == filing::REISSUE {
        output.warning("the credential stays on the device that it is bound to; the cluster keeps only its description");
    }
    stored(wallet, &args.name, &format!("is {}", args.policy.name()), output)
}

pub(super) async fn scope(
    wallet: &SharedWallet,
    args: &ScopeArgs,
    output: &Output,
) -> Result<(), Failure> {
    if let Some(scope) = args.scope {
        wallet.set_scope(scope).await?;
    }
    let scope = wallet.scope()?.name();
    let records = count(wallet)?;
    output.result(
        format!("this device stores {scope} records: {records}"),
        &json!({ "scope": scope, "records": records }),
    );
    Ok(())
}

fn parse_field(text: &str) -> Result<(String, String), &'static str> {
    let (field, value) =
        text.split_once('=').filter(|(field, _)| !field.is_empty()).ok_or("write FIELD=VALUE")?;
    Ok((field.to_owned(), value.to_owned()))
}

fn parse_policy(text: &str) -> Result<SyncPolicy, &'static str> {
    SyncPolicy::named(text).ok_or("choose synced, backup-only or device-only")
}

pub(super) fn parse_scope(text: &str) -> Result<Scope, &'static str> {
    Scope::named(text).ok_or("choose synced, all or marked")
}
