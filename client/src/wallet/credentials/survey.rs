//! The received credentials of a wallet at one moment: the status of each, its next copy, and when it is due.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use credentials::status::{Check, Status};
use serde::{Deserialize, Serialize};
use types::{MemberState, Membership, Right};

use crate::credential::access::Loss;
use crate::credential::batch::{Batch, Holders, Issue, Reading, Readings};
use crate::credential::shares::{self, CopyUse};
use crate::openid::Grant;

/// A credential is renewed in the last fifth of its lifetime, and at most so long before its end.
const LEAD_MAX_S: i64 = 30 * 86_400;

pub(crate) struct Survey {
    pub(crate) held: Vec<Held>,
    /// Issues, with the index of the copy in each known presentation. An issue may occur several times.
    pub(super) uses: Vec<(String, Vec<usize>)>,
    /// Records of the transaction log that wait for a push.
    pub(crate) unsent_log: Vec<String>,
    pub(crate) membership: Membership,
    pub(crate) device: String,
    pub(crate) now_s: u64,
    /// Only the holder looks for these.
    pub(crate) kept_tokens: Option<KeptTokens>,
}

/// Credentials that the wallet only keeps as replaced values, and whose refresh tokens a revoked device has.
#[derive(Clone)]
pub(crate) struct KeptTokens {
    /// Each with the tokens to revoke as its `loss`.
    pub(crate) held: Vec<Held>,
    pub(super) searched: Searched,
}

/// How far a device has searched its kept values for such tokens.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Searched {
    /// The link of the last revocation.
    pub(super) link: u32,
    /// The number of the last value.
    pub(super) number: u64,
}

/// A batch with the newest parts that this device knows.
#[derive(Clone)]
pub(crate) struct Held {
    pub(crate) name: String,
    pub(crate) batch: Batch,
    /// Whether other devices get the batch.
    pub(crate) is_shared: bool,
    /// Whether the record waits for a push.
    pub(crate) is_changed: bool,
    /// Whether the cluster has no version of the batch yet.
    pub(crate) is_new: bool,
    /// Whether the record lacks a part of `batch` that no lease record has for it.
    pub(crate) is_behind: bool,
    /// Whether it lacks more than a change of the tokens.
    pub(crate) lacks_content: bool,
    /// Whether this device stores every record with the batch's tokens. Otherwise a refresh would leave a spent one there.
    pub(crate) has_all_records: bool,
    /// This device's own readings of the status lists.
    pub(crate) readings: Readings,
}

/// Why a credential needs new copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Waiting,
    DeviceLost,
    Revoked,
    Outdated,
    Expired,
    /// With the seconds that are left.
    Expiring(u64),
    FewCopies,
}

impl fmt::Display for Due {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Waiting => "the issuer has not delivered it",
            Self::DeviceLost => "a revoked device has its keys",
            Self::Revoked => "the issuer has revoked it",
            Self::Outdated => "the issuer has changed it",
            Self::Expired => "it has expired",
            Self::Expiring(_) => "it expires soon",
            Self::FewCopies => "a device has few copies left, or none",
        })
    }
}

impl Held {
    /// Whether changes of the tokens go into a lease record.
    pub(crate) fn has_shared_lease(&self) -> bool {
        self.is_shared && self.batch.access.lease.is_some()
    }

    fn reading(&self, uri: &str) -> Option<&Reading> {
        let shared = self.batch.content.issue.as_ref()?.status.get(uri);
        shared.into_iter().chain(self.readings.get(uri)).max_by_key(|reading| reading.rank())
    }

    /// The status by the lists alone. `None` if the copies name no list.
    pub(crate) fn listed_status(&self) -> Option<Check> {
        let check = |uri: &String| match self.reading(uri) {
            Some(reading) => reading.check.clone(),
            None => Check::unknown("not checked yet"),
        };
        self.batch.content.issue.as_ref()?.lists.iter().map(check).max_by_key(Reading::severity)
    }

    /// The lists that this device has not read within their `ttl`.
    pub(crate) fn stale_lists(&self, now_s: u64) -> impl Iterator<Item = &String> {
        let is_fresh = move |own: &Reading| {
            (own.check.time_s.unwrap_or(0)..own.fresh_until_s).contains(&now_s)
        };
        let lists = self.batch.content.issue.iter().flat_map(|issue| &issue.lists);
        lists.filter(move |uri| !self.readings.get(*uri).is_some_and(is_fresh))
    }

    /// Copies this device's verified changes of the status into the batch. Returns whether there were any.
    pub(crate) fn pass_status_on(&mut self) -> bool {
        // The end of a lease writes the record anyway.
        let is_due = self.is_shared && !self.has_shared_lease();
        let Some(issue) = self.batch.content.issue.as_mut().filter(|_| is_due) else {
            return false;
        };
        let mut has_news = false;
        for (uri, own) in &self.readings {
            let (shared, severity) = (issue.status.get(uri), Reading::severity(&own.check));
            if (own.check.status != Status::Unknown || own.check.is_outdated)
                && severity != shared.map_or(0, |shared| Reading::severity(&shared.check))
                && shared.is_none_or(|shared| own.rank() > shared.rank())
            {
                issue.status.insert(uri.clone(), own.clone());
                has_news = true;
            }
        }
        has_news
    }
}

impl Survey {
    pub(crate) fn without_credentials(&self) -> Self {
        let (membership, device) = (self.membership.clone(), self.device.clone());
        Self {
            held: Vec::new(),
            uses: Vec::new(),
            unsent_log: Vec::new(),
            membership,
            device,
            kept_tokens: None,
            ..*self
        }
    }

    /// Whether any copy of an issue was presented.
    pub(crate) fn is_used(&self, issue_id: &str) -> bool {
        self.uses.iter().any(|(id, _)| id == issue_id)
    }

    pub(crate) fn find(&self, name: &str) -> Option<&Held> {
        let name = crypto::typed::composed(name);
        self.held.iter().find(|held| crypto::typed::composed(&held.name) == name)
    }

    /// Each device that may have got the copies, in the order of their shares, and whether it is active. That is `None`
    /// for a device of the wallet from which the credential was imported.
    fn devices(&self, held: &Held, holders: &Holders) -> Vec<(String, Option<bool>)> {
        if held.batch.is_device_bound {
            return vec![(self.device.clone(), Some(true))];
        }
        let mut devices = Vec::from_iter(holders.devices.iter().map(|id| (id.clone(), None)));
        for state in self.membership.members() {
            let id = state.id.to_string();
            let is_holder =
                state.member.may(Right::ChangeRecords) && self.could_read(state, holders);
            match devices.iter_mut().find(|(known, _)| *known == id) {
                Some((_, is_active)) => *is_active = Some(state.is_active()),
                None if is_holder => devices.push((id, Some(state.is_active()))),
                None => {}
            }
        }
        devices
    }

    /// Whether a member was not yet revoked when this wallet got the copies.
    fn could_read(&self, state: &MemberState, holders: &Holders) -> bool {
        let links = if self.has_received(holders) { holders.links } else { 0 };
        state.revoked.is_none_or(|link| link >= links)
    }

    /// The number of known uses of each copy.
    pub(crate) fn uses(&self, issue: &Issue) -> Vec<usize> {
        let mut counts = BTreeMap::<usize, usize>::new();
        for index in self.uses.iter().filter(|(id, _)| *id == issue.id).flat_map(|(_, used)| used) {
            *counts.entry(*index).or_default() += 1;
        }
        (0..issue.copies.len()).map(|index| counts.get(&index).copied().unwrap_or(0)).collect()
    }

    /// The copies of each device, and then the reserve.
    fn shares(&self, held: &Held, issue: &Issue, devices: usize) -> Vec<Range<usize>> {
        let (copies, founders) = (issue.copies.len(), issue.holders.devices.len());
        if held.batch.is_device_bound {
            let is_own = self.has_received(&issue.holders)
                && issue.holders.devices.first() == Some(&self.device);
            let share = if is_own { copies } else { 0 };
            return vec![0..share, share..copies];
        } else if self.has_received(&issue.holders) {
            return shares::divide(copies, founders, devices);
        }
        // The reserve of an imported credential belongs to the new devices of its old wallet.
        let mut shares = shares::divide(copies, founders, founders);
        shares.splice(founders..founders, (founders..devices).map(|_| 0..0));
        shares
    }

    /// Whether this wallet got the copies from the issuer, and not by an import.
    fn has_received(&self, holders: &Holders) -> bool {
        holders.wallet == self.membership.wallet().to_string()
    }

    /// The copy that this device presents next.
    pub(crate) fn next_copy(&self, held: &Held) -> Option<(usize, CopyUse)> {
        let issue = held.batch.content.issue.as_ref()?;
        let devices = self.devices(held, &issue.holders);
        let own = devices.iter().position(|(id, _)| *id == self.device)?;
        let is_active =
            Vec::from_iter(devices.iter().map(|(_, is_active)| *is_active == Some(true)));
        shares::choose(own, &self.shares(held, issue, devices.len()), &is_active, &self.uses(issue))
    }

    /// Whether an active device has used most of its share, or was added too late to get one. A single copy is meant for
    /// repeated use.
    fn has_few_copies(&self, held: &Held, issue: &Issue) -> bool {
        let (devices, uses) = (self.devices(held, &issue.holders), self.uses(issue));
        let shares = self.shares(held, issue, devices.len());
        let is_low = |device: usize| {
            let share = &shares[device];
            let unused = share.clone().filter(|copy| uses[*copy] == 0).count();
            let named = issue.policy.reissue_unused.map(|all| all as usize / devices.len());
            let is_late = share.is_empty()
                && (held.batch.is_device_bound || device >= issue.holders.devices.len());
            is_late || unused < share.len() && unused <= named.unwrap_or(share.len() / 4)
        };
        let mut active = (0..devices.len()).filter(|device| devices[*device].1 == Some(true));
        (uses.len() > 1 || issue.policy.is_once_only) && (!uses.contains(&0) || active.any(is_low))
    }

    /// When the batch becomes due by the clock alone.
    pub(crate) fn due_s(&self, held: &Held) -> Option<u64> {
        let content = &held.batch.content;
        if let Some(deferred) = &content.deferred {
            // A time beyond the longest interval comes from a wrong clock.
            return Some(if deferred.due_s > self.now_s + 86_400 { 0 } else { deferred.due_s });
        }
        let issue = content.upcoming.as_ref().or(content.issue.as_ref())?;
        let until_s = issue.valid_until_s?;
        let received_s = Some(issue.received_s).filter(|time_s| *time_s <= self.now_s + 60);
        let from_s = received_s.map(|time_s| time_s as i64).max(issue.valid_from_s).unwrap_or(0);
        let lifetime_s = until_s.saturating_sub(from_s);
        let lead_s = match issue.policy.reissue_lifetime_left_s {
            Some(named_s) => i64::try_from(named_s).unwrap_or(i64::MAX).min(lifetime_s / 2),
            None => (lifetime_s / 5).min(LEAD_MAX_S),
        };
        // If the last renewal brought expired copies, so would the next.
        (lifetime_s > 0).then(|| (until_s - lead_s).max(0) as u64)
    }

    pub(crate) fn due(&self, held: &Held) -> Option<Due> {
        let is_time = self.due_s(held).is_some_and(|due_s| due_s <= self.now_s);
        let content = &held.batch.content;
        let Some(issue) = content.issue.as_ref().filter(|_| !held.batch.is_waiting()) else {
            return (content.deferred.is_none() || is_time).then_some(Due::Waiting);
        };
        let check = held.listed_status().unwrap_or(Check::new(Status::Valid));
        let left_s =
            issue.valid_until_s.map_or(0, |until_s| until_s.saturating_sub_unsigned(self.now_s));
        if self.is_exposed(held) {
            Some(Due::DeviceLost)
        } else if content.upcoming.is_some() {
            // Another renewal would bring the same dates.
            None
        } else if check.status == Status::Revoked {
            Some(Due::Revoked)
        } else if check.status == Status::Suspended {
            None
        } else if check.is_outdated {
            Some(Due::Outdated)
        } else if is_time {
            Some(if left_s > 0 { Due::Expiring(left_s as u64) } else { Due::Expired })
        } else {
            self.has_few_copies(held, issue).then_some(Due::FewCopies)
        }
    }

    /// Whether a device that may have the keys and tokens was revoked.
    pub(crate) fn is_exposed(&self, held: &Held) -> bool {
        let has_revoked = |holders| {
            // A reader has no share, but it can decrypt the keys.
            let is_lost_reader = |state: &MemberState| {
                state.member.is_reader() && !state.is_active() && self.could_read(state, holders)
            };
            self.devices(held, holders).iter().any(|(_, is_active)| *is_active == Some(false))
                || !held.batch.is_device_bound
                    && self.membership.members().iter().any(is_lost_reader)
        };
        let content = &held.batch.content;
        let issue = content.upcoming.as_ref().or(content.issue.as_ref());
        issue.map(|issue| &issue.holders).or(content.owed_to.as_ref()).is_some_and(has_revoked)
    }

    /// The credentials that share these tokens.
    pub(crate) fn group(&self, access_id: &str) -> Vec<&Held> {
        self.held.iter().filter(|held| held.batch.access.id == access_id).collect()
    }

    /// The stored loss, with all known refresh tokens if a device that may have them was revoked since.
    pub(crate) fn loss(&self, held: &Held) -> Option<Loss> {
        let (access, mut loss) = (&held.batch.access, held.batch.access.loss.clone());
        let link = self.membership.members().iter().filter_map(|state| state.revoked).max();
        if let Some(link) = link.filter(|link| loss.as_ref().is_none_or(|it| it.link != *link))
            && self.group(&access.id).iter().any(|held| self.is_exposed(held))
        {
            for grant in
                access.retired.iter().chain([&access.grant]).filter(|it| it.has_refresh_token())
            {
                let loss = loss.get_or_insert_default();
                loss.tokens.retain(|token| !token.has_refresh_token_of(grant));
                loss.tokens.push(grant.clone());
                loss.link = link;
            }
        }
        loss
    }

    /// Whether this device should now revoke the tokens of a revoked device. That can end the whole grant, so it comes
    /// after deferred copies, and after the renewal unless that `has_failed`.
    pub(crate) fn must_revoke(&self, held: &Held, has_failed: bool) -> bool {
        let access = &held.batch.access;
        let needs_grant = |held: &&Held| {
            let needs_copies = self.is_exposed(held) && held.batch.content.refusal.is_none();
            self.is_renewable(held) && (held.batch.is_waiting() || needs_copies && !has_failed)
        };
        self.loss(held).is_some_and(|loss| !loss.tokens.is_empty())
            && access.lease.is_none()
            && self.may_send_tokens(held)
            && !self.group(&access.id).iter().any(needs_grant)
    }

    /// The use that a revoked device can still make of a credential, as far as the wallet knows.
    pub(crate) fn exposure(&self, held: &Held) -> Option<String> {
        let token = match self.loss(held) {
            None if !self.is_exposed(held) => return None,
            None => "",
            Some(loss)
                if loss.tokens.iter().any(Grant::is_attested) && !self.is_renewable(held) =>
            {
                "; its refresh token may still work, because only the device that received it can revoke it"
            }
            Some(loss) if !loss.tokens.is_empty() => "; its refresh token is not revoked yet",
            Some(loss) if loss.is_revoked => {
                "; the issuer has confirmed the revocation of its last known refresh token, so the next renewal may need a login"
            }
            Some(_) => {
                "; its refresh token may still work, because the issuer does not let the wallet revoke it"
            }
        };
        let issuer = credentials::claim::one_line(&held.batch.source.issuer);
        Some(format!(
            "a revoked device can present its copies until they expire{token}; tell the issuer {issuer}"
        ))
    }

    /// Whether some device of the wallet can get further copies without the user.
    pub(crate) fn is_renewable(&self, held: &Held) -> bool {
        let access = &held.batch.access;
        let has_receiver =
            self.membership.active_members().any(|state| state.id.to_string() == access.receiver);
        let may_collect = held.batch.is_waiting() && access.can_collect();
        may_collect
            || access.grant.has_refresh_token() && (has_receiver || !access.grant.is_attested())
    }

    /// Whether this device can.
    pub(crate) fn renews_here(&self, held: &Held) -> bool {
        self.is_renewable(held) && self.may_send_tokens(held)
    }

    /// An issuer that knows the app by a wallet attestation takes the token only from there.
    fn may_send_tokens(&self, held: &Held) -> bool {
        let access = &held.batch.access;
        held.has_all_records && (access.receiver == self.device || !access.grant.is_attested())
    }

    /// Why only a login brings new copies, if the credential needs them or has lost its refresh token.
    pub(crate) fn needs_login(&self, held: &Held) -> Option<String> {
        let ended = held.batch.content.refusal.clone().or(held.batch.access.ended.clone());
        let due = self.due(held).filter(|_| !self.is_renewable(held));
        let reason = match (due, ended) {
            (Some(due), Some(ended)) => format!("{due}, and {ended}"),
            (Some(due), None) => format!("{due}, and the wallet has no token that renews it"),
            (None, ended) => ended?,
        };
        let newer = self
            .held
            .iter()
            .find(|it| it.batch.may_replace.contains(&held.batch.id) && !it.batch.is_waiting());
        Some(match newer {
            Some(newer) => {
                format!("{reason}; if {:?} is its successor, delete this one instead", newer.name)
            }
            None => reason,
        })
    }
}
