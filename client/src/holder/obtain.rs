//! Asks an issuer for the copies of one batch, and takes them only if they are about its subject.

use super::handle::{Holder, Result};
use crate::clock;
use crate::credential::batch::{Batch, Holders, Issue};
use crate::credential::subject;
use crate::openid::{HolderError, Issued, Metadata, Order, Remedy};

/// The most data sets that one renewal tries.
const GUESSES_MAX: usize = 8;

impl Holder {
    /// Asks for new copies, or for those that the issuer has deferred. After an error, the batch is unchanged.
    pub(super) async fn obtain(
        &self,
        metadata: &Metadata,
        batch: &mut Batch,
        holders: &Holders,
    ) -> Result<()> {
        if batch.content.deferred.is_none() {
            check_offered(metadata, batch)?;
        }
        let (grant, configuration) = (&batch.access.grant, &batch.source.configuration);
        let survey = self.survey().await?;
        let mut siblings =
            Vec::from_iter(survey.group(&batch.access.id).into_iter().map(|held| &held.batch));
        siblings.retain(|it| {
            it.id != batch.id && it.source == batch.source && it.content.issue.is_some()
        });
        let (data_sets, is_guess) = data_sets(batch);
        let attempts = if batch.content.deferred.is_some() { 1 } else { GUESSES_MAX };
        let mut order = Order {
            configuration,
            data_set: None,
            copies_max: batch.copies_max(),
            uses_kid: batch.uses_kid,
        };
        for data_set in data_sets.iter().take(attempts) {
            order.data_set = data_set.as_ref();
            let issued = match &batch.content.deferred {
                Some(deferred) => {
                    self.agent
                        .collect(
                            metadata,
                            grant,
                            (batch.format(), &batch.credential_type),
                            deferred,
                        )
                        .await?
                }
                None => self.agent.request(metadata, grant, &mut order).await?,
            };
            batch.uses_kid = order.uses_kid;
            let copies = match issued {
                Issued::Copies(copies) => copies,
                Issued::Deferred(deferred) => {
                    batch.defer(deferred, holders.clone());
                    return Ok(());
                }
            };
            let policy = metadata.reuse_policy(configuration).unwrap_or_default();
            let issue = batch.issue_of(copies, policy, holders.clone(), clock::now_s());
            if is_about(batch, &issue, &siblings, is_guess, data_sets.len()) {
                let time_s = self.agent.issuer_time(metadata).await;
                return batch.set_issue(issue, time_s).map_err(invalid);
            }
        }
        batch.refuse("the issuer now sends copies that may be about another subject".into());
        Ok(())
    }
}

fn invalid(text: &str) -> HolderError {
    HolderError::Invalid(text.into())
}

fn check_offered(metadata: &Metadata, batch: &Batch) -> Result<()> {
    let offered = metadata.offered(&batch.source.configuration)?;
    if offered.credential_type != batch.credential_type || offered.format != batch.format() {
        Err(invalid("the issuer now gives another type of credential"))
    } else if offered.needs_attested_keys && !batch.is_device_bound {
        Err(invalid("the issuer now demands keys that stay on one device"))
    } else {
        Ok(())
    }
}

/// Whether new copies are about the subject of a batch. `siblings` have the other data sets of its configuration, and
/// the wallet had so many `choices` of an identifier.
fn is_about(
    batch: &Batch,
    new: &Issue,
    siblings: &[&Batch],
    is_guess: bool,
    choices: usize,
) -> bool {
    let is_same_person = !subject::is_other_person(&new.changed_claims);
    if !is_guess {
        return batch.data_set.is_none() || is_same_person;
    }
    let copy = batch.copy_of(new, 0);
    let mut differences = siblings.iter().map(|sibling| sibling.changed_claims(copy.as_ref()));
    if batch.content.issue.is_none() {
        return !differences.any(|changed| subject::is_same(&changed));
    }
    let has_one_set_per_person = match batch.data_set {
        None => {
            choices == 1
                && copy.as_ref().and_then(|it| it.details()).is_some_and(subject::names_person)
        }
        Some(_) => {
            choices == siblings.len() + 1
                && choices > 1
                && differences.all(|changed| subject::is_other_person(&changed))
        }
    };
    subject::is_same(&new.changed_claims) || is_same_person && has_one_set_per_person
}

/// The credential identifiers to ask for, the most likely one first, and whether they are guesses. An issuer may give
/// its data sets new identifiers with each token.
fn data_sets(batch: &Batch) -> (Vec<Option<String>>, bool) {
    let (grant, configuration) = (&batch.access.grant, &batch.source.configuration);
    let own = batch.data_set.as_ref().map(|it| &it.identifier).or(grant.identifier(configuration));
    let mut listed = grant.data_sets(configuration);
    if listed.is_empty() || own.is_some_and(|own| listed.contains(&own)) {
        return (vec![own.cloned()], false);
    }
    let position = batch.data_set.as_ref().map_or(0, |it| it.position % listed.len());
    listed.rotate_left(position);
    (listed.into_iter().cloned().map(Some).collect(), true)
}

/// Whether the issuer will never answer this request of the batch with copies.
pub(super) fn is_final(batch: &Batch, error: &HolderError) -> bool {
    match Remedy::of(error) {
        Remedy::NewIssuance => true,
        Remedy::OtherGrant => batch.content.deferred.is_none(),
        _ => false,
    }
}
