//! Renewal by refresh token. Many issuers end a grant if a token is used twice, so one attempt of one device uses it.
//!
//! 1. A transaction writes a lease record with the tokens. Transactions are linearizable, so one attempt gets it.
//! 2. That attempt uses the token. It stores the successor on the device, and then in the lease record.
//! 3. It asks for copies, and stores them on the device. One transaction writes them and the tokens into the
//!    credential's record, and so ends the lease.
//!
//! The old copies stay until then. A device that dies between sending the token and storing the answer loses the
//! successor. A later attempt takes the lease over and sends the spent token, and the user must log in.

use credentials::status::Status;
use parking_lot::Mutex;

use super::handle::{Holder, Result, Update, detached};
use super::obtain::is_final;
use super::receive::not_received;
use crate::clock;
use crate::credential::access::{Access, Lease, new_id};
use crate::credential::batch::{Batch, Holders};
use crate::openid::{HolderError, Metadata, Remedy};
use crate::runtime::Instant;
use crate::wallet::CredentialStore;
use crate::wallet::{Held, Survey};

/// An attempt that has paused for so long, as on a sleeping phone, does not use the token.
const START_MAX_S: u64 = 45;
/// A lease is taken over so long after a device first saw it. By then its attempt has ended.
const TAKEOVER_S: u64 = 120;
/// The same, if another active device may have the successor of the token.
const TAKEOVER_FROM_OTHER_S: u64 = 3600;

/// A renewal needs room for so many versions of its batches: two notes, the new record, and one to spare.
const VERSIONS_STORED: usize = 4;

enum Leased {
    /// With the batches that are still to renew, and the time of the lease by both clocks.
    Yes(Vec<Batch>, (u64, Instant)),
    Busy,
    /// Another attempt has finished meanwhile.
    Needless,
}

impl Holder {
    /// Renews a received credential now, whether it is due or not, or asks for its deferred copies.
    ///
    /// Fails if it cannot be renewed from here, or if the cluster or the issuer cannot be reached. Nothing is lost then.
    pub async fn renew(&self, name: &str) -> Result<Update> {
        let survey = self.survey().await?;
        let Some(held) = survey.find(name) else {
            let record = self.locally(|wallet| Ok(wallet.records.get(name)?)).await?;
            Batch::source_of(&record).ok_or_else(|| not_received(name))?;
            return Ok(Update::NeedsLogin {
                name: record.name,
                reason: "it is bound to another device".into(),
            });
        };
        if survey.is_renewable(held) && !survey.renews_here(held) {
            return Err(only_elsewhere(held));
        }
        let mut updates = self.renew_all(vec![held.clone()]).await?;
        // The renewal has pulled, and may have changed the records that this device stores.
        if let Some(held) = self.survey().await?.find(name).filter(|held| !held.has_all_records) {
            return Err(only_elsewhere(held));
        }
        updates.pop().ok_or_else(|| {
            HolderError::NoCredential(format!("another device has deleted or replaced {name:?}"))
        })
    }

    /// Renews credentials that share their tokens, and reports on each that still exists.
    pub(super) async fn renew_all(&self, wanted: Vec<Held>) -> Result<Vec<Update>> {
        let holder = self.clone();
        detached(async move {
            let attempt = Box::pin(holder.attempt(&wanted)).await;
            let revoked = match &attempt {
                // The next attempt may still bring new copies.
                Err(HolderError::Unreachable { .. } | HolderError::Wallet(_)) => Ok(()),
                _ => {
                    Box::pin(holder.revoke_exposed(&wanted[0].batch.access.id, attempt.is_err()))
                        .await
                }
            };
            for first in wanted.iter().filter(|held| held.batch.content.issue.is_none()) {
                let time_s = holder.check_successor(&first.batch.id).await?;
                let names = holder
                    .locally(|wallet| Ok(wallet.replace_predecessor(&first.batch.id, time_s)?))
                    .await?;
                if !names.is_empty() {
                    holder.push(names).await?;
                }
            }
            let is_busy = attempt.map_err(|error| error.with_outcome("no stored copy is lost"))?;
            let survey = holder.survey().await?;
            let report = |before: &Held| {
                let same = survey.held.iter().filter(|held| held.batch.covers(&before.batch));
                let held = same.max_by_key(|held| held.name == before.name)?;
                let (name, issue_id) = (held.name.clone(), |held: &Held| {
                    Some(held.batch.content.issue.as_ref()?.id.clone())
                });
                Some(match (&held.batch.content.issue, survey.needs_login(held)) {
                    (Some(issue), _) if issue_id(held) != issue_id(before) => {
                        Update::Renewed { name, changed_claims: issue.changed_claims.clone() }
                    }
                    _ if is_busy => Update::Busy { name },
                    (_, Some(reason)) => Update::NeedsLogin { name, reason },
                    _ if held.batch.is_waiting() || held.batch.content.upcoming.is_some() => {
                        Update::Deferred { name }
                    }
                    _ => Update::NeedsLogin {
                        name,
                        reason: "the wallet has no token that renews it".into(),
                    },
                })
            };
            let name = wanted[0].name.clone();
            let failure =
                revoked.err().map(|error| Update::Failed { name, reason: error.to_string() });
            Ok(failure.into_iter().chain(wanted.iter().filter_map(report)).collect())
        })
        .await
    }

    /// Returns whether another attempt has the lease.
    async fn attempt(&self, wanted: &[Held]) -> Result<bool> {
        let survey = self.survey().await?;
        let Some(first) = wanted.iter().find(|held| survey.renews_here(held)) else {
            return Ok(false);
        };
        // A device that cannot reach the issuer leaves the lease to the others.
        let metadata = self.agent.metadata(&first.batch.source).await?;
        let access_id = &first.batch.access.id;
        let bytes: usize = wanted.iter().map(|held| held.batch.encode().len()).sum();
        let lease = Lease { id: new_id(), device: survey.device, may_spend: true };
        let leased =
            self.with_room(VERSIONS_STORED * bytes, Box::pin(self.take_lease(wanted, &lease)));
        let (mut batches, started) = match leased.await {
            Ok(Leased::Yes(batches, started)) => (batches, started),
            Ok(leased) => return Ok(matches!(leased, Leased::Busy)),
            Err(error) => {
                self.abandon(access_id, &lease).await?;
                return Err(error);
            }
        };
        let mut access = batches[0].access.clone();
        let is_late =
            clock::now_s() > started.0 + START_MAX_S || started.1.elapsed().as_secs() > START_MAX_S;
        let result = match is_late {
            true => {
                Err(HolderError::Usage("the device paused during the renewal: try again".into()))
            }
            false => self.use_lease(&metadata, &mut access, &mut batches).await,
        };
        let may_be_spent = access.lease.as_ref().is_some_and(|lease| lease.may_spend);
        if is_late || may_be_spent && matches!(result, Err(HolderError::Unreachable { .. })) {
            // The lease stays, so that only this device sends that token again.
            self.abandon(access_id, &lease).await?;
            return result.map(|()| false);
        }
        access.set_lease(None);
        self.note(&access, &batches).await?;
        let shared = self.share(access_id).await;
        if shared.is_err() {
            let access_id = access_id.clone();
            let share = move |holder: Holder| {
                let access_id = access_id.clone();
                async move { holder.share(&access_id).await }
            };
            self.resend(share).await;
        } else {
            self.delete_ended_leases().await;
        }
        result.and(shared).map(|()| false)
    }

    /// A transaction with a large credential has no room for a second change, so this is one of its own. After a
    /// failure, the next update repeats it.
    pub(super) async fn delete_ended_leases(&self) {
        let ended = self.locally(|wallet| Ok(wallet.ended_leases()?)).await;
        if ended.is_ok_and(|ended| !ended.is_empty()) {
            let _ = Box::pin(self.transact(|wallet| Ok(wallet.delete_ended_leases()?))).await;
        }
    }

    async fn take_lease(&self, wanted: &[Held], lease: &Lease) -> Result<Leased> {
        let access_id = &wanted[0].batch.access.id;
        let is_wanted = |held: &&Held| {
            let is_same = |before: &Held| {
                before.batch.id == held.batch.id
                    && before.batch.content.version == held.batch.content.version
            };
            wanted.iter().any(is_same)
        };
        let now = || (clock::now_s(), Instant::now());
        let started = Mutex::new(now());
        let take = |wallet: CredentialStore<'_>, survey: &Survey, group: &mut [Held]| {
            let is_done = |before: &Held| {
                group.iter().any(|held| {
                    held.batch.id == before.batch.id
                        && !(is_wanted(&held) && survey.renews_here(held))
                })
            };
            if group.is_empty() || wanted.iter().all(is_done) {
                return Ok(Some(Leased::Needless));
            } else if is_taken(wallet, survey, &group[0].batch.access)? {
                return Ok(Some(Leased::Busy));
            }
            // The transfers before the lease may take any time.
            *started.lock() = now();
            group.iter_mut().for_each(|held| held.batch.access.set_lease(Some(lease.clone())));
            Ok(None)
        };
        let refused = self.edit(access_id, take).await?;
        self.locally(|wallet| {
            let survey = wallet.survey()?;
            let group = survey.group(access_id);
            let present = group.first().and_then(|held| held.batch.access.lease.clone());
            wallet.note_renewals(|renewals| {
                let seen = renewals.leases.get(access_id);
                if let Some(present) = &present
                    && !seen
                        .is_some_and(|(id, time_s)| *id == present.id && *time_s <= survey.now_s)
                {
                    renewals.leases.insert(access_id.clone(), (present.id.clone(), survey.now_s));
                }
            })?;
            let batches =
                Vec::from_iter(group.into_iter().filter(is_wanted).map(|held| held.batch.clone()));
            let is_own =
                present.is_some_and(|present| present.id == lease.id) && !batches.is_empty();
            Ok(refused.unwrap_or(if is_own {
                Leased::Yes(batches, *started.lock())
            } else {
                Leased::Busy
            }))
        })
        .await
    }

    /// Lets the next attempt of this device take the lease at once.
    async fn abandon(&self, access_id: &str, lease: &Lease) -> Result<()> {
        let abandoned = (access_id.to_owned(), (lease.id.clone(), 0));
        self.locally(|wallet| {
            Ok(wallet.note_renewals(|renewals| renewals.leases.extend([abandoned]))?)
        })
        .await
    }

    async fn use_lease(
        &self,
        metadata: &Metadata,
        access: &mut Access,
        batches: &mut [Batch],
    ) -> Result<()> {
        let survey = self.survey().await?;
        let group = survey.group(&access.id);
        // The refresh replaces the token that a revoked device has.
        access.loss = group.first().and_then(|held| survey.loss(held));
        let can_collect = batches.iter().all(Batch::is_waiting) && access.can_collect();
        if !can_collect {
            match self.agent.refresh(metadata, &access.grant).await {
                Err(failed) if Remedy::of(&failed.error) == Remedy::NewGrant => {
                    access.end("the issuer no longer takes its refresh token".into());
                    return Ok(());
                }
                Err(failed) if failed.is_throttled => {
                    access.lease.iter_mut().for_each(|lease| lease.may_spend = false);
                    return Err(failed.error);
                }
                grant => access.set_grant(grant?),
            }
            self.note(access, batches).await?;
            // Without the cluster, the note has the token, and the lease keeps other devices away.
            let _ = self.share(&access.id).await;
        }
        access.lease.iter_mut().for_each(|lease| lease.may_spend = false);
        let (holders, mut failure) = (Holders::of(&survey.membership, &survey.device), None);
        for index in 0..batches.len() {
            let batch = &mut batches[index];
            batch.access = access.clone();
            let status = group
                .iter()
                .find(|held| held.batch.id == batch.id)
                .and_then(|held| held.listed_status());
            // A refusal ends with the suspension.
            let is_suspended = status.is_some_and(|check| check.status == Status::Suspended);
            match self.obtain(metadata, batch, &holders).await {
                Ok(()) => {}
                Err(error) if is_final(batch, &error) && !is_suspended => {
                    batch.refuse(error.to_string())
                }
                Err(error) => {
                    // Some servers refuse an old access token without a code.
                    access.needs_refresh |= Remedy::of(&error) == Remedy::NewAccessToken
                        || error.code() == "http_401"
                            && (access.grant.has_refresh_token() || !access.grant.has_access());
                    failure = Some(error);
                }
            }
            self.note(access, batches).await?;
        }
        failure.map_or(Ok(()), Err)
    }

    /// Stores the progress of an attempt on this device.
    pub(super) async fn note(&self, access: &Access, batches: &[Batch]) -> Result<()> {
        self.locally(|wallet| {
            Ok(wallet.note_renewals(|renewals| {
                renewals.unsent.retain(|noted| batches.iter().all(|batch| batch.id != noted.id));
                for mut batch in batches.iter().cloned() {
                    batch.access = access.clone();
                    renewals.unsent.push(batch);
                }
            })?)
        })
        .await
    }

    /// Tells the other devices all that this one knows about the credentials with these tokens.
    pub(super) async fn share(&self, access_id: &str) -> Result<()> {
        self.edit(access_id, |_, _, _| Ok(())).await
    }

    /// Changes the batches with these tokens in one step: in a transaction if other devices have one of them.
    pub(super) async fn edit<T>(
        &self,
        access_id: &str,
        change: impl Fn(CredentialStore<'_>, &Survey, &mut [Held]) -> Result<T>,
    ) -> Result<T> {
        let step = |wallet: CredentialStore<'_>, is_shared: bool| -> Result<T> {
            let survey = wallet.survey()?;
            let before = survey.group(access_id);
            let mut group = Vec::from_iter(before.iter().copied().cloned());
            // A transaction does not show a credential that has become device-only.
            let is_in_reach = group.iter().any(|held| held.is_shared) == is_shared;
            let value = change(wallet, &survey, if is_in_reach { &mut group } else { &mut [] })?;
            for (held, before) in
                group.iter_mut().zip(before).filter(|(held, _)| held.is_shared == is_shared)
            {
                let has_news =
                    held.is_behind || held.batch.access.version != before.batch.access.version;
                if has_news && held.has_shared_lease() && !held.lacks_content {
                    wallet.store_lease(held)?;
                } else if held.pass_status_on() || has_news {
                    wallet.store_batch(&held.name, &held.batch)?;
                }
            }
            Ok(value)
        };
        let group = async || {
            let held = self.survey().await?.held.into_iter();
            Result::Ok(Vec::from_iter(held.filter(|held| held.batch.access.id == access_id)))
        };
        // That includes the deletion of a record that has become device-only, which takes the token from the others.
        let is_unsent =
            |held: &Held| !held.batch.is_device_bound && (held.is_changed || !held.is_shared);
        let unsent =
            Vec::from_iter(group().await?.into_iter().filter(is_unsent).map(|held| held.name));
        if !unsent.is_empty() {
            self.push(unsent).await?;
        }
        let value = match group().await?.iter().any(|held| held.is_shared) {
            true => self.transact(|wallet| step(wallet, true)).await?,
            false => self.locally(|wallet| step(wallet, false)).await?,
        };
        self.locally(|wallet| Ok(wallet.settle_renewals()?)).await?;
        Ok(value)
    }
}

fn only_elsewhere(Held { name, has_all_records, .. }: &Held) -> HolderError {
    HolderError::Usage(match has_all_records {
        true => format!("the issuer renews {name:?} only on the device that received it"),
        false => format!(
            "{name:?} shares its token with a record that this device does not store: renew it on another"
        ),
    })
}

/// Whether another attempt has the lease, and this device has not waited long enough for it.
fn is_taken(wallet: CredentialStore<'_>, survey: &Survey, access: &Access) -> Result<bool> {
    let Some(lease) = &access.lease else { return Ok(false) };
    let is_active =
        survey.membership.active_members().any(|state| state.id.to_string() == lease.device);
    let wait_s = if lease.may_spend && lease.device != survey.device {
        TAKEOVER_FROM_OTHER_S
    } else {
        TAKEOVER_S
    };
    let seen = wallet.renewals()?.leases.remove(&access.id).filter(|(id, _)| *id == lease.id);
    Ok(is_active && seen.is_none_or(|(_, seen_s)| survey.now_s < seen_s.saturating_add(wait_s)))
}
