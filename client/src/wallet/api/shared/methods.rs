//! The flat methods of a wallet, with the names that they have in every language. The layers below have their
//! code.

use std::collections::BTreeSet;
use std::ops::Deref;
#[cfg(all(feature = "credentials", feature = "directory"))]
use std::path::Path;

#[cfg(feature = "credentials")]
use {
    crate::credential::status::{Check, TrustAnchors},
    crate::credential::{Filed, Filing, Item, Prospect, Refiled},
    crate::wallet::credentials::{batches::BatchInfo, export, export::Imported, status},
    crate::{LogEntry, Password, Secret},
    serde_json::Value,
};

use futures::{FutureExt, TryFutureExt};

use super::SharedWallet;
use crate::deadline::Deadline;
use crate::error::{AccessError, ClientError, Result};
use crate::span::traced;
use crate::wallet::api::snapshot::Snapshot;
use crate::wallet::audit::compare::{self, Comparison};
use crate::wallet::audit::history::{self, Action};
use crate::wallet::audit::residency::{self, Residency};
use crate::wallet::core::{Core, edit};
use crate::wallet::heal::{self, Healed};
use crate::wallet::history::device_changes::{self, DeviceChanges};
use crate::wallet::history::purge::{self, Purged};
use crate::wallet::history::undo::{self, Replaced};
use crate::wallet::history::unreadable::{self, Unreadable};
use crate::wallet::lifecycle::reader;
use crate::wallet::lifecycle::saved::{self, SavedState};
use crate::wallet::members::devices::{self, Device};
use crate::wallet::members::lost::{self, Exposure};
use crate::wallet::members::pairing::{self, PairingRequest};
use crate::wallet::members::{ownership, revocation};
use crate::wallet::records::Summary;
use crate::wallet::records::store::PullReport;
use crate::wallet::recovery::codes::{self, Authority};
use crate::wallet::recovery::keep::Keep;
use crate::{
    Account, Deadlines, ExportedSession, MemberId, MergeReport, Protection, Record, RecordId,
    RecordInfo, RecoveryCode, Scope, Settings, Sharing,
};
#[cfg(feature = "passphrase")]
use crate::{Handle, wallet::recovery::passphrase::set_passphrase};

/// The local copy during [`SharedWallet::batch`].
pub struct Batch(Snapshot);

impl Deref for Batch {
    type Target = Snapshot;

    fn deref(&self) -> &Snapshot {
        &self.0
    }
}

/// The time in which the user writes a code down does not count towards the deadline.
fn paused<C, T>(announce: impl FnOnce(&C) -> T) -> impl FnOnce(&C) -> T {
    move |code: &C| Deadline::pause(|| announce(code))
}

/// Turns an announcement that cannot fail into one that can.
pub(crate) fn infallible<C, E>(announce: impl FnOnce(&C)) -> impl FnOnce(&C) -> Result<(), E> {
    move |code: &C| {
        announce(code);
        Ok(())
    }
}

/// Defines methods that read the local copy.
macro_rules! reads {
    ($core:ident: $($(#[$meta:meta])* pub fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty => $body:expr;)*) => {
        /// Reads of the local copy, which may be behind the cluster.
        impl SharedWallet {
            $($(#[$meta])* pub fn $name(&self $(, $arg: $type)*) -> $result {
                self.inspect_core(|$core| $body)
            })*
        }

        impl Snapshot {
            $($(#[$meta])* pub fn $name(&self $(, $arg: $type)*) -> $result {
                let $core = self.core();
                $body
            })*
        }
    };
}

/// Defines methods that change the local copy.
macro_rules! changes {
    ($core:ident: $($(#[$meta:meta])* pub fn $name:ident($($arg:ident: $type:ty),*) -> $result:ty => $body:expr;)*) => {
        /// Changes of the local copy. They wait for the storage, and not for the cluster.
        impl SharedWallet {
            $($(#[$meta])* pub async fn $name(&self $(, $arg: $type)*) -> $result {
                self.edit(|$core| $body).await
            })*
        }

        impl Batch {
            $($(#[$meta])* pub fn $name(&mut self $(, $arg: $type)*) -> $result {
                let $core = self.0.core();
                $body
            })*
        }
    };
}

/// Defines methods that call the cluster.
macro_rules! calls {
    ($core:ident:
     $($(#[$meta:meta])* pub fn $name:ident $(<$error:ident>)? ($($arg:ident: $type:ty),*) -> $result:ty => $body:expr;)*) => {
        /// Calls of the cluster. Each ends within the overall deadline, and can fail like [`SharedWallet::push`].
        impl SharedWallet {
            $($(#[$meta])* pub async fn $name $(<$error>)? (&self $(, $arg: $type)*) -> $result {
                let (call, mut $core) = self.begin()?;
                let work = call.run(async move {
                    $core.resume_online().await?;
                    $body.await
                });
                traced(stringify!($name), self.deadline().scope(work), |error| error.code()).await
            })*
        }
    };
}

reads! { core:
    /// Returns the record with this name, in any Unicode spelling. Fails with [`crate::Refusal::NoSuchRecord`].
    pub fn get(name: &str) -> Result<Record> => core.records().get(name);
    /// Like [`get`](Self::get), with the record's version and whether it waits for a push.
    pub fn info(name: &str) -> Result<RecordInfo> => core.records().info(name);
    /// Lists the user's records, sorted by name.
    pub fn list() -> Result<Vec<RecordInfo>> => core.records().list();
    /// Summarizes the latest head.
    pub fn summary() -> Result<Summary> => core.records().summary();
    /// Returns the state from which [`crate::Client::load`] opens this wallet. It has no records, so push changes
    /// first.
    pub fn save() -> Result<SavedState> => saved::save(core);
    /// The records that this device stores.
    pub fn scope() -> Result<Scope> => core.records().scope();
    /// Ids of the records outside the scope. This device knows neither their names nor their content.
    pub fn omitted() -> Result<BTreeSet<RecordId>> => core.records().omitted();
    /// The records and the key grant that are set aside, because a member has signed them and they do not open here.
    pub fn unreadable() -> Result<Vec<Unreadable>> => unreadable::list(core.records());
    /// The values that were replaced or deleted on this device within 30 days, newest first.
    pub fn replaced() -> Result<Vec<Replaced>> => undo::replaced(core.records());
    /// One of those values. Fails with [`crate::Refusal::NoSuchRecord`].
    pub fn replaced_value(number: u64) -> Result<Record> => undo::replaced_value(core.records(), number);
    /// Where the wallet is stored.
    pub fn residency() -> Result<Residency> => residency::residency(core.records());
    /// A code for the head of this device: its number, the beginning of its hash, and check digits.
    pub fn comparison_code() -> Result<String> => compare::comparison_code(core.records());
    /// Compares the code of another device with this one's history.
    pub fn compare(code: &str) -> Result<Comparison> => compare::compare(core.records(), code);
    /// Lists all current and former members, in the order in which they were added.
    pub fn devices() -> Result<Vec<Device>> => devices::list(core.records());
    /// The ids of those [`devices`](Self::devices) that are readers.
    pub fn readers() -> Result<Vec<MemberId>> => devices::readers(core.records());
    /// The other active devices that the present recovery code or passphrase has added, and those that they have
    /// paired.
    pub fn admitted_by_code() -> Result<Vec<Device>> => devices::admitted_by_code(core.records());
    /// The member that has revoked a device, if this device knows of that.
    pub fn revoked_by(device: MemberId) -> Result<Option<MemberId>> => devices::revoked_by(core.records(), device);
    /// Reports the data that a device can read. Call it right after [`SharedWallet::revoke`].
    pub fn exposure(device: MemberId) -> Result<Exposure> => lost::exposure(core.records(), device);
}

#[cfg(feature = "credentials")]
reads! { core:
    /// The file of a record or of a conflicting value. `None` if the issuer must issue it again for this device.
    pub fn content(record: &Record) -> Result<Option<Secret>> => core.records().content(record);
    /// The device-bound file of a record. `None` on all devices except the one that imported it.
    pub fn kept_here(name: &str) -> Result<Option<Secret>> => core.credentials().kept_here(name);
    /// Whether the content exists only on this device: it was never pushed, or it is device-bound.
    pub fn is_only_here(name: &str) -> Result<bool> => core.credentials().is_only_here(name);
    /// The device-bound files whose records another device has deleted or replaced, each under a free name.
    pub fn stray_files() -> Result<Vec<Filing>> => core.credentials().stray_files();
    /// Thumbprints of the holders' private keys in this wallet. Credentials bound to one of them are portable.
    pub fn holder_keys() -> Result<BTreeSet<String>> => core.credentials().holder_keys();
    /// The fate of a record if this device is lost. [`Snapshot::prospects`] is faster for many.
    pub fn prospect(info: &RecordInfo) -> Result<Prospect> => core.credentials().prospects()?(info);
    /// Parses the credential of a record, if this device has it.
    pub fn credential(record: &Record) -> Result<Option<Item>> => core.credentials().parse(record);
    /// The status of a credential by its dates and the last refresh. `None` for other records.
    pub fn status(record: &Record) -> Result<Option<Check>> => core.credentials().status(record);
    /// The state of a received credential. `None` for other records, and for a credential of another device.
    pub fn batch_info(record: &Record) -> Result<Option<BatchInfo>> => core.credentials().batch_info(record);
    /// The presentations of all devices, oldest first.
    pub fn transactions() -> Result<Vec<LogEntry>> => core.credentials().transactions();
    /// The number of presentations that any device has deleted from the log. Show it after the loss of a device.
    pub fn deleted_transactions() -> Result<usize> => core.credentials().count_deleted_log_entries();
    /// The Migration Object for the credentials that this device stores, and its new password.
    pub fn migration_object() -> Result<(String, Password)> => core.credentials().migration_object();
    /// A sentence about each credential that the Migration Object lacks, and each record that may be one.
    pub fn missing_from_migration() -> Result<Vec<String>> => core.credentials().missing_from_migration();
    /// The transactions of TS10, section 3.1, that were imported or set.
    pub fn transaction_log() -> Result<Vec<Value>> => core.credentials().transaction_log();
}

changes! { core:
    /// Stores a record in place of any with the same name. Keeps the old one's conflicts, and its sharing unless the
    /// new one has its own. Fails with [`crate::Usage`] if the record is invalid. To save a form, use
    /// [`put_edited`](Self::put_edited).
    pub fn put(record: Record) -> Result<()> => core.records().put(record);
    /// Saves a record that the user has edited since the app has `read` it; `None` if it is new. Replaces only the parts
    /// that differ from `read`. A change of the same part that has arrived meanwhile becomes a conflict, as in a pull.
    pub fn put_edited(edited: Record, read: Option<&Record>) -> Result<MergeReport>
        => core.records().put_edited(edited, read);
    /// Deletes a record with its conflicts and its device-bound file. Fails with [`crate::Refusal::NoSuchRecord`].
    pub fn delete(name: &str) -> Result<()> => edit::delete(core.records(), name);
    /// Deletes a record that this device cannot read. Fails with [`crate::Refusal::NoSuchRecord`] for any other.
    pub fn delete_unreadable(id: RecordId) -> Result<()> => core.records().delete_unreadable(id);
    /// Drops the conflicts of a record. `None` keeps its value; `Some(n)` takes the `n`th conflicting one, from 1.
    pub fn settle(name: &str, take: Option<usize>) -> Result<()> => edit::settle(core.records(), name, take);
    /// Writes a [replaced](SharedWallet::replaced) value again, and returns the name of its record. The present value
    /// is kept in turn.
    pub fn undo(number: u64) -> Result<String> => undo::undo(core.records(), number);
    /// Removes the replaced values of one record from this device, or all of them. Returns their number.
    pub fn purge(name: Option<&str>) -> Result<usize> => core.records().purge(name);
    /// Like [`purge`](Self::purge), and names the records whose conflicts still hold such a value.
    pub fn purge_and_report(name: Option<&str>) -> Result<Purged> => purge::purge_and_report(core.records(), name);
    /// Sets where a record is stored. This device keeps it in any case.
    pub fn share(name: &str, sharing: Sharing) -> Result<()> => core.records().share(name, sharing);
    /// Drops all changes that were not pushed, except the transaction log. A push that was sent may still take effect.
    pub fn discard() -> Result<()> => core.records().discard();
    /// Names this device. The name is encrypted like a record.
    pub fn name_this_device(name: &str) -> Result<()> => devices::name_this_device(core.records(), name);
    /// Encrypts the device's keys with another passphrase or key, or stores them in clear. Earlier copies of the
    /// profile and earlier saved states still open with the old protection. Fails for outside keys.
    pub fn set_protection(protection: &Protection) -> Result<()> => saved::set_protection(core, protection);
}

#[cfg(feature = "credentials")]
changes! { core:
    /// Stores a parsed file in place of any record with the same name.
    pub fn put_file(filing: Filing) -> Result<()> => core.credentials().put(filing);
    /// Stores a parsed file once. If other content has its name, `card.txt` becomes `card (2).txt`.
    pub fn add_file(filing: Filing) -> Result<Filed> => core.credentials().add(filing);
    /// Makes a credential portable if its key is now in the wallet, and gives stray files new records.
    pub fn refile_kept() -> Result<Vec<Refiled>> => core.credentials().refile_kept();
    /// Replaces the trust anchors with which this device verifies status lists.
    pub fn set_trust_anchors(anchors: &TrustAnchors) -> Result<()>
        => core.credentials().set_trust_anchors(anchors);
    /// Replaces the authorities under which this device trusts the certificates of verifiers.
    pub fn set_verifier_anchors(anchors: &TrustAnchors) -> Result<()>
        => core.credentials().set_verifier_anchors(anchors);
    /// Replaces the verifiers that this device trusts by their client ids.
    pub fn set_registered_verifiers(verifiers: &[credentials::openid4vp::RegisteredVerifier]) -> Result<()>
        => core.credentials().set_registered_verifiers(verifiers);
    /// Imports an export or a Migration Object into an empty wallet. A file with a bad item changes nothing.
    pub fn import_wallet(file: &[u8], password: &str) -> Result<Imported, AccessError>
        => core.credentials().import(file, password);
    /// Imports the intact items of a damaged file. [`Imported::skipped`] names the others.
    pub fn import_available(file: &[u8], password: &str) -> Result<Imported, AccessError>
        => core.credentials().import_available(file, password);
    /// Deletes the [presentations](SharedWallet::transactions) with these ids from the log, and returns how many it has
    /// found. Their copies stay used. The next push deletes them for all devices. This cannot be undone.
    pub fn delete_transactions(ids: &[String]) -> Result<usize> => core.records().delete_log_entries(ids);
    /// Replaces the transaction log. It is synchronized like a record.
    pub fn set_transaction_log(transactions: &[Value]) -> Result<()>
        => core.credentials().set_transaction_log(transactions);
}

#[cfg(all(feature = "credentials", feature = "directory"))]
changes! { core:
    /// Keeps the Migration Object in a file, which every push and pull replaces if the credentials have changed.
    pub fn keep_migration_file(path: &Path, password: &Password) -> Result<()>
        => core.credentials().keep_migration_file(Some((path, password)));
    /// Stops updating that file.
    pub fn end_migration_file() -> Result<()> => core.credentials().keep_migration_file(None);
    /// Brings that file up to date now, and reports a failure. Another file that has taken its place stays.
    pub fn update_migration_file() -> Result<()> => core.credentials().update_migration_file();
}

calls! { core:
    /// Pulls, and reports the changes of a device that the cluster has accepted since this Unix time.
    pub fn changes_by(device: MemberId, since_s: u64) -> Result<DeviceChanges>
        => device_changes::changes_by(core.healed().await?, device, since_s);
    /// Pulls from one node, which may be up to a second behind the cluster. Suitable for display.
    pub fn pull_at_least() -> Result<PullReport> => core.pull_at_least();
    /// Fetches the records within a scope, and drops the others unless they have local changes.
    pub fn set_scope(scope: Scope) -> Result<()> => core.healed().await?.set_scope(scope);
    /// Tries the [`unreadable`](Self::unreadable) records again, and adds missing signers by the word of the cluster.
    pub fn examine_unreadable() -> Result<Vec<Unreadable>> => unreadable::examine(core.healed().await?);
    /// Asks where the wallet is stored. An older cluster names no data centres.
    pub fn refresh_residency() -> Result<Residency> => residency::refresh_residency(&mut core.exchange);
    /// Opens a session for other tools, such as curl. It contains the token and its key.
    pub fn session() -> Result<ExportedSession> => core.exchange.session();
    /// Lists the members as the cluster has them now. Resolve names on this list before a revocation.
    pub fn present_devices() -> Result<Vec<Device>> => devices::present(core.healed().await?);
    /// Like [`present_devices`](Self::present_devices), but downloads no large records. The names are then those of
    /// the last pull, and newer devices have none.
    pub fn revocable_devices() -> Result<Vec<Device>> => devices::revocable(&mut core.exchange);
    /// Revokes another device and changes the wallet key in one commit. Once this returns, every node refuses the
    /// device. Fails with [`crate::Refusal::NotActive`] if it was already known to be inactive.
    pub fn revoke(device: MemberId) -> Result<()> => revocation::revoke(&mut core.exchange, device).map_ok(drop);
    /// Like [`revoke`](Self::revoke). Returns `false` if the revocation of another call or member came first.
    pub fn revoke_and_report(device: MemberId) -> Result<bool> => revocation::revoke(&mut core.exchange, device);
    /// Calls `announce` with a new recovery code. One commit then adds it, and revokes the old code, the passphrase,
    /// the binding to an account, and the devices of [`admitted_by_code`](Self::admitted_by_code) that `keep` does not
    /// name.
    pub fn renew_code(authority: Authority<'_>, keep: &Keep, announce: impl FnOnce(&RecoveryCode)) -> Result<()>
        => codes::renew_code(core.healed().await?, authority, keep, paused(infallible(announce))).map(Result::flatten);
    /// Like [`renew_code`](Self::renew_code), but changes nothing if `announce` fails, whose result is the inner one.
    pub fn try_renew_code<E>(
        authority: Authority<'_>, keep: &Keep, announce: impl FnOnce(&RecoveryCode) -> Result<(), E>
    ) -> Result<Result<(), E>> => codes::renew_code(core.healed().await?, authority, keep, paused(announce));
    /// Replaces the recovery passphrase. `announce` first gets the handle, which the user must keep.
    #[cfg(feature = "passphrase")]
    pub fn set_passphrase(code: &RecoveryCode, passphrase: &str, announce: impl FnOnce(&Handle))
        -> Result<(), AccessError>
        => set_passphrase(core.healed().await?, code, passphrase, paused(infallible(announce))).map(Result::flatten);
    /// Like [`set_passphrase`](Self::set_passphrase), but sets none if `announce` fails, whose result is the inner one.
    #[cfg(feature = "passphrase")]
    pub fn try_set_passphrase<E>(code: &RecoveryCode, passphrase: &str, announce: impl FnOnce(&Handle) -> Result<(), E>)
        -> Result<Result<(), E>, AccessError>
        => set_passphrase(core.healed().await?, code, passphrase, paused(announce));
    /// Lets an account revoke the devices of this wallet and erase it, in place of an earlier account.
    pub fn bind(code: &RecoveryCode, account: &Account) -> Result<()>
        => ownership::bind(core.healed().await?, code, account);
    /// Ends the binding to an account, if there is one.
    pub fn unbind(code: &RecoveryCode) -> Result<()> => ownership::unbind(core.healed().await?, code);
    /// Erases the wallet on the servers. This cannot be undone. See [`crate::erasure_certificate`].
    pub fn erase(code: &RecoveryCode) -> Result<()> => ownership::erase(&mut core.exchange, code);
    /// Lists all actions on this wallet, oldest first.
    pub fn history() -> Result<Vec<Action>> => history::history(core.healed().await?);
    /// Returns the proof that an action is in the audit log. It reveals this action and no other.
    pub fn prove(action: &Action) -> Result<String> => history::prove(&mut core.exchange, action);
    /// Encrypts all records with a new password. Needs the cluster only for records that this device does not store.
    #[cfg(feature = "credentials")]
    pub fn export_wallet() -> Result<(Vec<u8>, Password)> => export::export(&mut core.exchange);
    /// Also exports offline, on a revoked device and after a fork. Returns a sentence about each missing record.
    #[cfg(feature = "credentials")]
    pub fn export_available() -> Result<(Vec<u8>, Password, Vec<String>)>
        => export::export_available(&mut core.exchange);
    /// Connects to the device that shows this [invitation](crate::Joining::invitation), which is then used up.
    pub fn pairing_request(invitation: &str) -> Result<PairingRequest, AccessError>
        => pairing::pairing_request(&mut core.exchange, invitation);
    /// Adds the device after the user has confirmed it, and returns its id.
    pub fn pair(request: PairingRequest) -> Result<MemberId, AccessError>
        => pairing::pair(core.healed().await?, request);
    /// Adds a device that can decrypt the wallet, and can change nothing. Returns its state, with the keys in clear, for
    /// [`crate::SecretFile::new`] or [`crate::Client::load`]. From then on, clients before version 0.1.5 cannot open or
    /// sync this wallet, even after the reader's revocation.
    pub fn add_reader(name: &str) -> Result<SavedState> => reader::add(core.healed().await?, name).boxed();
    /// Fetches the status lists of all credentials. If a list does not arrive, the last result stays, with a note.
    #[cfg(feature = "credentials")]
    pub fn refresh_status() -> Result<()> => status::refresh_status(&core.exchange);
    /// Encrypts all records with the current wallet key, so that the keys of revoked devices open none of them. Returns
    /// how many had an older key. After an interruption, call it again.
    pub fn reencrypt() -> Result<usize> => lost::reencrypt(core.healed().await?);
    /// Returns lost changes to a restored cluster, which may need a registration token if it has lost the whole wallet.
    /// Fails with a fork if another member has continued an older state; `merges_fork` keeps both histories' changes.
    pub fn heal(registration_token: &str, merges_fork: bool) -> Result<Healed>
        => heal::heal(&mut core.exchange, registration_token, merges_fork);
}

impl SharedWallet {
    /// How many bytes [`check_import`](Self::check_import) reads.
    #[cfg(feature = "credentials")]
    pub const IMPORT_START: usize = export::IMPORT_START;

    /// Checks the beginning and the size of a file, so that a wrong one need not be read.
    #[cfg(feature = "credentials")]
    pub fn check_import(start: &[u8], size: u64) -> Result<(), AccessError> {
        export::check_import(start, size)
    }

    /// Reads one state of the local copy. Other calls wait meanwhile, so `read` must not use another wallet.
    pub fn inspect<T, E: From<ClientError>>(
        &self,
        read: impl FnOnce(&Snapshot) -> Result<T, E>,
    ) -> Result<T, E> {
        self.inspect_core(|core| read(&Snapshot::new(core.view())))
    }

    /// Makes several local changes, which reach the disk together, also if `change` fails after them. Other calls wait
    /// meanwhile, so `change` must not use another wallet.
    pub async fn batch<T, E: From<ClientError>>(
        &self,
        change: impl FnOnce(&mut Batch) -> Result<T, E>,
    ) -> Result<T, E> {
        let in_batch = |core: &Core| {
            let result = core.records().batch(|records| {
                let mut view = core.view();
                view.exchange.records = records.clone();
                Ok::<_, ClientError>(change(&mut Batch(Snapshot::new(view))))
            });
            result?
        };
        self.edit(in_batch).await
    }

    /// Whether the recovery that returned this wallet found it restored from a backup. Devices that were in use since
    /// may have later changes, which [`heal`](Self::heal) returns.
    pub fn was_restored(&self) -> Result<bool> {
        Ok(self.begin()?.1.was_restored)
    }

    /// The current endpoints and CA.
    pub fn settings(&self) -> Result<Settings> {
        Ok(self.begin()?.1.exchange.settings().clone())
    }

    /// Gives this wallet and its watches connections of their own, and stores the settings in its profile.
    /// [`crate::Client::set_settings`] changes those of all wallets of a client.
    pub fn reconnect(&self, settings: Settings) -> Result<()> {
        self.in_step(|core| core.exchange.reconnect(settings))
    }

    /// Like [`reconnect`](Self::reconnect), but stores the settings only once they have reached the wallet's cluster.
    pub fn try_settings(&self, settings: Settings) -> Result<()> {
        self.begin()?.1.exchange.try_settings(settings)
    }

    /// Sets the deadlines of all further calls. Another limit for connecting needs connections of its own.
    pub fn set_deadlines(&self, deadlines: Deadlines) -> Result<()> {
        self.begin()?.1.exchange.set_deadlines(deadlines)
    }

    /// Lets pulls, pushes, transactions and watches of this handle [`heal`](Self::heal) a restored cluster, and then
    /// continue. They never merge, so they can still fail with a fork. Watches report [`Event::Healed`](crate::Event).
    pub fn heal_automatically(&self, registration_token: &str) {
        self.0.healing.allow(registration_token);
    }

    /// How often the cluster had lost changes and has got them back, since [`Self::heal_automatically`].
    pub fn healings(&self) -> u64 {
        self.0.healing.count()
    }

    /// Asks for a signed receipt with every further commit.
    pub fn request_receipts(&self) -> Result<()> {
        self.begin().map(|_| self.0.connection.request_receipts())
    }

    /// Returns the receipts since the last call, oldest first.
    pub fn take_receipts(&self) -> Result<Vec<String>> {
        self.begin().map(|_| self.0.connection.take_receipts())
    }
}
