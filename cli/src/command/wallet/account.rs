//! `wallet account`: the owner at the cluster's identity provider.

use super::{
    ProfileArgs,
    devices::has_prefix,
    erase::{self, CodeArgs},
};
use crate::{
    failure::Failure,
    login::{self, LoginArgs},
    output::Output,
};
use clap::Subcommand;
use client::{Account, BoundWallet, identity_provider};
use serde_json::json;
use std::path::PathBuf;
use types::{MemberId, WalletId};

#[derive(Debug, clap::Args)]
pub(super) struct AccountArgs {
    /// File of `wallet account login`. Default: ~/.holdfast-account.
    #[arg(long, global = true, value_name = "FILE")]
    login: Option<PathBuf>,
    #[command(subcommand)]
    command: AccountCommand,
}

#[derive(Debug, Subcommand)]
enum AccountCommand {
    /// Log in. All changes to wallets need --mfa.
    Login(LoginArgs),
    /// Get a registration token for `wallet create`.
    Register,
    /// Let the account revoke the devices of this wallet and erase it. It can never read the wallet.
    Bind(CodeArgs),
    /// End that.
    Unbind(CodeArgs),
    /// List the bound wallets and their active devices.
    List,
    /// Lock devices out. The recovery code then gets the wallet back.
    Revoke {
        /// The wallet's id.
        wallet: WalletId,
        /// Ids of the devices, or their beginnings. Default: all.
        devices: Vec<String>,
    },
    /// Erase a wallet. This cannot be undone.
    Erase {
        /// The wallet's id.
        wallet: WalletId,
        /// Do not ask again.
        #[arg(long)]
        yes: bool,
    },
}

pub(super) async fn run(
    profile: &ProfileArgs,
    args: AccountArgs,
    output: &Output,
) -> Result<(), Failure> {
    let file = login::file_or(args.login, ".holdfast-account");
    let account =
        || Ok::<_, Failure>(Account::new(&erase::cluster(profile)?, login::load(&file)?)?);
    match args.command {
        AccountCommand::Login(args) => {
            login::run(args, &identity_provider(&erase::cluster(profile)?).await?, &file, output)
                .await?;
            output.result("logged in", &json!({ "login": file }));
        }
        AccountCommand::Register => {
            let token = account()?.registration_token().await?;
            output.result(&token, &json!({ "token": token }));
        }
        AccountCommand::Bind(code) => {
            let wallet = profile.open()?;
            let account = Account::new(&wallet.settings()?, login::load(&file)?)?;
            wallet.bind(&code.read()?, &account).await?;
            output.result("the wallet is bound to the account", &json!({ "bound": true }));
        }
        AccountCommand::Unbind(code) => {
            profile.open()?.unbind(&code.read()?).await?;
            output.result("the wallet is bound to no account", &json!({ "bound": false }));
        }
        AccountCommand::List => {
            let wallets = account()?.wallets().await?;
            if wallets.is_empty() {
                output.text("no wallet is bound to this account");
            }
            for BoundWallet { wallet, devices, erased, .. } in wallets {
                let devices = Vec::from_iter(devices.iter().map(MemberId::to_string));
                let lines: String =
                    devices.iter().map(|device| format!("\n  device {device}")).collect();
                output.result(
                    format!("wallet {wallet}{}{lines}", if erased { ", erased" } else { "" }),
                    &json!({ "wallet": wallet.to_string(), "devices": devices, "erased": erased }),
                );
            }
        }
        AccountCommand::Revoke { wallet, devices } => {
            revoke(&account()?, wallet, &devices, output).await?;
        }
        AccountCommand::Erase { wallet, yes } => {
            let account = account()?;
            erase::confirm(wallet, yes)?;
            account.erase(wallet).await?;
            erase::show_erased(wallet, output);
        }
    }
    Ok(())
}

async fn revoke(
    account: &Account,
    wallet: WalletId,
    devices: &[String],
    output: &Output,
) -> Result<(), Failure> {
    let bound = account.wallets().await?.into_iter().find(|bound| bound.wallet == wallet);
    let active = bound.map_or_else(Vec::new, |bound| bound.devices);
    let chosen = resolve(&active, devices)?;
    account.revoke(wallet, &chosen).await?;
    let devices: Vec<String> = locked_out(&active, &chosen).map(MemberId::to_string).collect();
    let changed = !devices.is_empty();
    let text = match changed {
        true => format!("the devices are revoked: {}", devices.join(", ")),
        false => "nothing changed: none of the devices was active".to_owned(),
    };
    let result = json!({ "revoked": wallet.to_string(), "changed": changed, "devices": devices });
    output.result(text, &result);
    Ok(())
}

/// The active devices that a revocation meets. An empty choice means all devices.
fn locked_out<'a>(
    active: &'a [MemberId],
    chosen: &[MemberId],
) -> impl Iterator<Item = &'a MemberId> {
    active.iter().filter(move |id| chosen.is_empty() || chosen.contains(id))
}

/// Completes the beginnings of ids with the wallet's active devices. The cluster checks whole ids.
fn resolve(active: &[MemberId], devices: &[String]) -> Result<Vec<MemberId>, Failure> {
    if let Ok(ids) = devices.iter().map(|text| text.parse()).collect() {
        return Ok(ids);
    }
    let find = |text: &String| match Vec::from_iter(active.iter().filter(|id| has_prefix(id, text)))
        [..]
    {
        [id] => Ok(*id),
        _ => Err(Failure::usage(format!(
            "{text:?} does not begin the id of exactly one active device; `account list` shows them"
        ))),
    };
    devices.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_changes_something_only_if_it_meets_an_active_device() {
        let [active, former] = [1, 2].map(|byte| MemberId::from_bytes([byte; MemberId::LEN]));

        let names_active = |chosen: &[MemberId]| locked_out(&[active], chosen).eq([&active]);

        assert!(names_active(&[]) && names_active(&[former, active]));
        assert_eq!(locked_out(&[], &[]).chain(locked_out(&[active], &[former])).next(), None);
    }
}
