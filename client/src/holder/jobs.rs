//! The work that keeps received credentials current, and one round of it on request.

use std::collections::BTreeMap;

use credentials::status::Status;

use super::handle::{Holder, Result, Update};
use crate::HolderError;
use crate::credential::batch::Reading;
use crate::wallet::{Due, Held, KeptTokens, Survey};

/// The key of the job that pushes the transaction log. The other jobs have the id of their tokens.
const LOG: &str = "log";
/// The key of the job that revokes the tokens of kept values. It sorts after all ids, so renewals go first.
const KEPT: &str = "~kept";

impl Holder {
    /// Pulls, reads all status lists, and renews the credentials that are due, without delay. That includes all whose
    /// keys a revoked device has, so call it after a revocation. Also pushes the transaction log.
    ///
    /// Fails if the cluster cannot be reached. The failures of single credentials are among the updates.
    pub async fn update(&self) -> Result<Vec<Update>> {
        let before = self.survey().await?;
        self.wallet.pull().await?;
        let mut failures = Vec::new();
        for (uri, group) in by_list(&self.survey().await?) {
            let checked = self.check_list(&group[0].batch.source.issuer, &uri).await;
            failures.extend(checked.err().into_iter().flat_map(|error| failed(&group, &error)));
        }
        let survey = self.survey().await?;
        let mut updates = differences(&before, &survey);
        updates.retain(|update| !matches!(update, Update::NeedsLogin { .. }));
        for (key, job) in jobs(&survey, |_, _| true) {
            updates.extend(
                self.run(&key, &job).await.unwrap_or_else(|error| failed(job.group(), &error)),
            );
        }
        self.delete_ended_leases().await;
        let after = self.survey().await?;
        for held in &after.held {
            let name = held.name.clone();
            let state = match after.needs_login(held) {
                Some(reason) => Some(Update::NeedsLogin { name, reason }),
                None => held.batch.is_waiting().then_some(Update::Deferred { name }),
            };
            updates.extend(state.filter(|state| !updates.contains(state)));
        }
        Ok([updates, failures].concat())
    }

    pub(super) async fn run(&self, key: &str, job: &Job) -> Result<Vec<Update>> {
        match job {
            Job::Renew(group) => self.renew_all(group.clone()).await,
            Job::Revoke(_) => self.revoke_exposed(key, false).await.map(|()| Vec::new()),
            Job::RevokeKept(tokens) => self.revoke_kept(tokens).await.map(|()| Vec::new()),
            Job::Share(_) => self.share(key).await.map(|()| Vec::new()),
            Job::PushLog(names) => self.push(names.clone()).await.map(|()| Vec::new()),
        }
    }
}

pub(super) enum Job {
    Renew(Vec<Held>),
    /// Revokes the tokens that a revoked device has.
    Revoke(Vec<Held>),
    /// The same for credentials that were deleted or overwritten.
    RevokeKept(KeptTokens),
    /// Brings the records up to date: with a renewal that waits for the cluster, or a change of the status.
    Share(Vec<Held>),
    PushLog(Vec<String>),
}

impl Job {
    /// The credentials that it concerns.
    pub(super) fn group(&self) -> &[Held] {
        match self {
            Self::Renew(group) | Self::Revoke(group) | Self::Share(group) => group,
            Self::RevokeKept(tokens) => &tokens.held,
            Self::PushLog(_) => &[],
        }
    }

    pub(super) fn needs_cluster(&self) -> bool {
        matches!(self, Self::PushLog(_)) || self.group().iter().any(|held| held.is_shared)
    }
}

/// The work to do now. `is_time` is asked about work that can wait, with its key and the seconds that it can.
pub(super) fn jobs(
    survey: &Survey,
    mut is_time: impl FnMut(String, u64) -> bool,
) -> BTreeMap<String, Job> {
    let mut jobs = BTreeMap::new();
    for held in &survey.held {
        let due = survey
            .due(held)
            .filter(|_| survey.renews_here(held) && held.batch.content.refusal.is_none());
        let key = format!("{}/{}", held.batch.id, held.batch.content.version);
        let is_due = due.is_some_and(|due| match due {
            Due::Expiring(left_s) => is_time(key, left_s / 2),
            Due::FewCopies => is_time(key, u64::MAX),
            _ => true,
        });
        let has_news = held.is_behind || held.clone().pass_status_on();
        let job = jobs.remove(&held.batch.access.id);
        let job = match job {
            Some(Job::Renew(group)) if is_due => {
                Some(Job::Renew([group, vec![held.clone()]].concat()))
            }
            _ if is_due => Some(Job::Renew(vec![held.clone()])),
            None if has_news || held.is_shared && held.is_new => {
                Some(Job::Share(vec![held.clone()]))
            }
            None if survey.must_revoke(held, false) => Some(Job::Revoke(vec![held.clone()])),
            job => job,
        };
        jobs.extend(job.map(|job| (held.batch.access.id.clone(), job)));
    }
    if let Some(tokens) = &survey.kept_tokens {
        jobs.insert(KEPT.into(), Job::RevokeKept(tokens.clone()));
    }
    if !survey.unsent_log.is_empty() && is_time(LOG.into(), u64::MAX) {
        jobs.insert(LOG.into(), Job::PushLog(survey.unsent_log.clone()));
    }
    jobs
}

pub(super) fn by_list(survey: &Survey) -> BTreeMap<String, Vec<Held>> {
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    for held in &survey.held {
        for uri in held.batch.content.issue.iter().flat_map(|issue| &issue.lists) {
            lists.entry(uri.clone()).or_default().push(held.clone());
        }
    }
    lists
}

pub(super) fn failed(group: &[Held], error: &HolderError) -> Vec<Update> {
    group
        .iter()
        .map(|held| Update::Failed { name: held.name.clone(), reason: error.to_string() })
        .collect()
}

/// The news between two surveys. A credential that is new, and valid or not checked, is none.
pub(super) fn differences(before: &Survey, after: &Survey) -> Vec<Update> {
    let issue_id = |held: &Held| held.batch.content.issue.as_ref().map(|issue| issue.id.clone());
    let withdrawal =
        |held: &Held| held.listed_status().filter(|check| Reading::severity(check) > 1);
    let mut updates = Vec::new();
    for held in &after.held {
        let (old, name) =
            (before.held.iter().find(|old| old.batch.id == held.batch.id), || held.name.clone());
        let same = old.filter(|old| issue_id(old) == issue_id(held));
        if let (Some(_), None, Some(issue)) = (old, same, &held.batch.content.issue) {
            updates.push(Update::Renewed {
                name: name(),
                changed_claims: issue.changed_claims.clone(),
            });
        }
        let was = same.and_then(withdrawal).map_or(0, |check| Reading::severity(&check));
        let check =
            withdrawal(held).or(held.listed_status().filter(|check| check.status == Status::Valid));
        updates.extend(
            check
                .filter(|check| Reading::severity(check) != was)
                .map(|check| Update::Status { name: name(), check }),
        );
        let reason = after
            .needs_login(held)
            .filter(|_| same.is_none_or(|old| before.needs_login(old).is_none()));
        updates.extend(reason.map(|reason| Update::NeedsLogin { name: name(), reason }));
    }
    updates
}
