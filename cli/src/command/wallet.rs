//! `holdfast wallet`: commands for the wallet on this device.

mod access;
mod account;
mod add_reader;
mod attester;
mod batches;
pub(super) mod create;
mod devices;
mod edit;
mod erase;
mod export;
pub(super) mod files;
mod history;
mod import;
mod info;
mod list;
mod migration;
mod new_code;
pub(super) mod new_secret_file;
mod pairing;
mod present;
mod progress;
mod receive;
mod records;
pub(super) mod recover;
mod region;
mod renew;
mod restore;
mod session;
mod set_passphrase;
mod sync;
mod transactions;
mod undo;
mod unreadable;

use crate::{failure::Failure, output::Output};
pub(crate) use access::ProfileArgs;
use clap::Subcommand;
pub(crate) use create::{recovery_code, registration_token};
pub(crate) use list::portability_text;

/// Arguments of `holdfast wallet`.
#[derive(Debug, clap::Args)]
pub(crate) struct WalletArgs {
    #[command(flatten)]
    profile: ProfileArgs,
    #[command(subcommand)]
    command: WalletCommand,
}

#[derive(Debug, Subcommand)]
enum WalletCommand {
    /// Create a wallet with this device as its first.
    Create(create::CreateArgs),
    /// Show the wallet's id, its region, and the data centres that hold it.
    Info(info::InfoArgs),
    /// Receive credentials from an issuer, by its offer or by a new login.
    Receive(receive::ReceiveArgs),
    /// Show claims to a verifier, after your consent. Works without the cluster.
    Present(present::PresentArgs),
    /// Check the status of received credentials at their issuers, and renew those that are due.
    Renew {
        /// Renew this credential now, even if it is not due.
        name: Option<String>,
        #[command(flatten)]
        holder: renew::HolderArgs,
    },
    /// Show the log of presentations: when, to whom, and which claims. Or delete entries.
    Transactions(transactions::TransactionsArgs),
    /// Store an opaque file under a name. `push` sends it.
    Put(records::PutArgs),
    /// Write a stored file to standard output.
    Get(records::GetArgs),
    /// List the records: type, issuer, status, and whether a new phone will have them.
    List,
    /// Ask whether credentials are suspended or revoked, and list the records. Issuers do not see who asks.
    Status {
        /// Certificates of the issuers' authorities, in PEM. They replace those that this device has kept.
        #[arg(long, value_name = "FILE")]
        trust_anchors: Option<std::path::PathBuf>,
    },
    /// Change fields of a record. Changes of different fields on different devices merge.
    Set(edit::SetArgs),
    /// Choose where a record is stored: on all devices, as a backup only, or on this device only.
    Policy(edit::PolicyArgs),
    /// Choose which records this device stores.
    Scope(edit::ScopeArgs),
    /// Delete a record. `push` sends the deletion.
    Delete(records::NameArgs),
    /// Resolve the conflicts of a record: keep its value, or take one that was set aside.
    Settle(records::SettleArgs),
    /// List, restore or purge the values that were replaced or deleted in the last 30 days.
    Undo(undo::UndoArgs),
    /// List or restore deleted and overwritten records, from an extract of the operator's backup.
    Restore(restore::RestoreArgs),
    /// Send the changes of this device.
    Push {
        /// Write the cluster's signed receipt for the last commit to this new file.
        #[arg(long, value_name = "FILE")]
        receipt: Option<std::path::PathBuf>,
    },
    /// Fetch and verify the changes of other devices.
    Pull,
    /// Follow the changes of other devices, and keep received credentials current, until Ctrl-C.
    Watch(sync::WatchArgs),
    /// List all active and revoked members of the wallet.
    Devices,
    /// Lock a lost device out, change the wallet key, renew credentials, and show what the device could read and has changed.
    #[command(visible_alias = "lost")]
    Revoke(devices::RevokeArgs),
    /// Encrypt all records with the current wallet key.
    #[command(visible_alias = "reseal")]
    Reencrypt,
    /// On a new device: show a code, and wait until one of your devices pairs with it.
    Join(pairing::JoinArgs),
    /// Add the device that shows a code after `join`.
    #[command(visible_alias = "approve")]
    Pair(pairing::PairArgs),
    /// Set a recovery passphrase, with which `recover --handle` gets the wallet back.
    SetPassphrase(set_passphrase::SetPassphraseArgs),
    /// Replace the recovery code, with the old one or the recovery passphrase. Ends the access that the old one granted.
    NewCode(new_code::NewCodeArgs),
    /// Show who did what to the wallet.
    History,
    /// Bind the wallet to your account at an identity provider, or use that account without a device.
    Account(account::AccountArgs),
    /// Erase the wallet on the servers, with the recovery code. This cannot be undone.
    Erase(erase::EraseArgs),
    /// Write the certificate of an erased wallet to standard output.
    Certificate(erase::CertificateArgs),
    /// Check that two devices see the same wallet.
    Compare(history::CompareArgs),
    /// Return the changes that the servers have lost, after their operator restored an old backup.
    Heal(history::HealArgs),
    /// List the records and key grants that this device cannot decrypt, and who signed them.
    Unreadable(unreadable::UnreadableArgs),
    /// Add this device, or a new secret file, to a wallet with the recovery code. No other device is revoked.
    AddDevice(recover::AddDeviceArgs),
    /// Write a secret file that can read the wallet, and can change nothing.
    AddReader(add_reader::AddReaderArgs),
    /// Get a wallet back after a loss, with the recovery code or the recovery passphrase. The other devices are revoked.
    Recover(recover::RecoverArgs),
    /// Open a session for other tools, such as curl.
    Session(session::SessionArgs),
    /// Verify and store credentials. Other files are stored as opaque files.
    Import(import::ImportArgs),
    /// Write the stored files to a directory, byte for byte.
    Export(export::ExportArgs),
    /// Write the whole wallet, or a Migration Object for another wallet app, to one encrypted file.
    ExportWallet(migration::ExportArgs),
    /// Fill an empty wallet from such a file.
    ImportWallet(migration::ImportArgs),
}

pub(crate) async fn run(args: WalletArgs, output: &Output) -> Result<(), Failure> {
    let command = Box::pin(run_command(args.command, &args.profile, output));
    args.profile.run(command, output).await
}

async fn run_command(
    command: WalletCommand,
    profile: &ProfileArgs,
    output: &Output,
) -> Result<(), Failure> {
    match command {
        WalletCommand::Create(args) => create::run(profile, args, output).await,
        WalletCommand::Info(args) => info::run(profile, &args, output).await,
        WalletCommand::Receive(args) => receive::run(profile, &args, output).await,
        WalletCommand::Present(args) => present::run(profile, &args, output).await,
        WalletCommand::Renew { name, holder } => {
            renew::run(profile, name.as_deref(), &holder, output).await
        }
        WalletCommand::Transactions(args) => transactions::run(profile, &args, output).await,
        WalletCommand::Put(args) => profile.change(records::put, &args, output).await,
        WalletCommand::Get(args) => records::get(profile, &args, output),
        WalletCommand::List => list::run(&profile.open_to_read()?, output),
        WalletCommand::Delete(args) => profile.change(records::delete, &args, output).await,
        WalletCommand::Settle(args) => profile.change(records::settle, &args, output).await,
        WalletCommand::Undo(args) => profile.change(undo::run, &args, output).await,
        WalletCommand::Restore(args) => profile.change(restore::run, &args, output).await,
        WalletCommand::Status { trust_anchors } => {
            list::refresh(&profile.open()?, trust_anchors.as_deref(), output).await
        }
        WalletCommand::Set(args) => profile.change(edit::set, &args, output).await,
        WalletCommand::Policy(args) => profile.change(edit::policy, &args, output).await,
        WalletCommand::Scope(args) => edit::scope(&profile.open()?, &args, output).await,
        WalletCommand::Reencrypt => devices::reencrypt(&profile.open_device().await?, output).await,
        WalletCommand::Join(args) => pairing::join(profile, args, output).await,
        WalletCommand::Pair(args) => {
            pairing::pair(&profile.open_device().await?, &args, output).await
        }
        WalletCommand::SetPassphrase(args) => set_passphrase::run(profile, &args, output).await,
        WalletCommand::NewCode(args) => new_code::run(profile, &args, output).await,
        WalletCommand::Compare(args) => history::compare(profile, &args, output).await,
        WalletCommand::Heal(args) => history::heal(&profile.open()?, args, output).await,
        WalletCommand::Unreadable(args) => profile.change(unreadable::run, &args, output).await,
        WalletCommand::ExportWallet(args) => {
            migration::export(&profile.open()?, &args, output).await
        }
        WalletCommand::ImportWallet(args) => profile.change(migration::import, &args, output).await,
        WalletCommand::Push { receipt } => {
            sync::push(&profile.open()?, receipt.as_deref(), output).await
        }
        WalletCommand::History => history::list(&profile.open_device().await?, output).await,
        WalletCommand::Account(args) => account::run(profile, args, output).await,
        WalletCommand::Erase(args) => erase::run(&profile.open()?, &args, output).await,
        WalletCommand::Certificate(args) => erase::certificate(profile, &args, output).await,
        WalletCommand::Pull => sync::pull(&profile.open()?, output).await,
        WalletCommand::Watch(args) => sync::watch(profile, args, output).await,
        WalletCommand::Devices => devices::list(profile, output).await,
        WalletCommand::Revoke(args) => devices::revoke(profile, args, output).await,
        WalletCommand::AddDevice(args) => recover::add_device(profile, args, output).await,
        WalletCommand::AddReader(args) => {
            add_reader::run(&profile.open_device().await?, args, output).await
        }
        WalletCommand::Recover(args) => recover::run(profile, args, output).await,
        WalletCommand::Session(args) => session::run(profile, args, output).await,
        WalletCommand::Import(args) => profile.change(import::run, &args, output).await,
        WalletCommand::Export(args) => export::run(&profile.open_to_read()?, &args, output),
    }
}
