//! Verification of a wallet's response: from a `vp_token` to a [`Verdict`].
//!
//! Every presentation must have a trusted issuer, valid signatures and dates, and must match its query. Only then are
//! CRLs and status lists consulted, so a stranger cannot make the caller fetch one. One failed check makes the response
//! invalid. Otherwise, one check that could not be made makes it unknown. So a missing or stale list never gives valid.
//!
//! The caller prevents replay: it must accept each nonce once.

mod mdoc_signer;
mod reason;
mod revocation;
mod verdict;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

pub use reason::{Outcome, Reason};
pub use revocation::{CrlState, Crls};
pub use verdict::{Accepted, AnchorUse, ListKind, ListUse, Verdict};

use crate::dcql::{CredentialQuery, Mismatch, Query, Unsatisfied, VpToken};
use crate::format::Format;
use crate::moment::{CLOCK_SKEW_S, Moment};
use crate::present::{Challenge, Unverified, Verified, VerifyError};
use crate::status::{List, NoStatus, Reference, Status};
use crate::trust::{Issuer, Listed, PathError, Purpose, Role, Trust};

/// Presentations in one response.
pub const PRESENTATIONS_MAX: usize = 32;

/// A status list at hand.
#[derive(Clone, Debug)]
pub struct Held {
    /// The list.
    pub list: Arc<List>,
    /// When the issuer last delivered or confirmed it, in Unix seconds.
    pub fetched_s: u64,
}

/// The knowledge of a verifier at one time.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The anchors.
    pub trust: &'a Trust,
    /// Returns the status list with this URI. Called only for otherwise valid credentials of trusted issuers.
    pub status_lists: &'a dyn Fn(&str) -> Option<Held>,
    /// A status list is stale when it was last fetched longer ago, or when it expires.
    pub status_age_max_s: u64,
    /// A trusted list is stale when it was last fetched longer ago, or at its next update.
    pub trusted_list_age_max_s: u64,
    /// The time, in Unix seconds.
    pub now_s: u64,
}

impl fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("now_s", &self.now_s).finish_non_exhaustive()
    }
}

/// Verifies the response to a query, without CRLs.
pub fn verify(
    token: &VpToken,
    query: &Query,
    challenge: &Challenge<'_>,
    context: &Context<'_>,
) -> Verdict {
    verify_with_crls(token, query, challenge, context, &|_, _| CrlState::Unchecked)
}

/// Verifies the response to a query.
pub fn verify_with_crls(
    token: &VpToken,
    query: &Query,
    challenge: &Challenge<'_>,
    context: &Context<'_>,
    crls: Crls<'_>,
) -> Verdict {
    let (lists, unchecked_crls, wanted) = Default::default();
    let mut run = Run { context: *context, crls, challenge, lists, unchecked_crls, wanted };
    let mut verdict = match run.response(token, query) {
        Ok(credentials) => Verdict { credentials, ..Verdict::refusal(Reason::Ok, None) },
        Err(Failure(reason, detail)) => Verdict::refusal(reason, Some(&detail)),
    };
    verdict.lists = run.lists;
    verdict.unchecked_crls = Vec::from_iter(run.unchecked_crls);
    if verdict.result == Outcome::Unknown {
        verdict.wanted = run.wanted;
    }
    verdict
}

/// A reason with a detail that contains no claim.
struct Failure(Reason, String);

impl Failure {
    fn of(self, query_id: &str) -> Self {
        let separator = if self.1.is_empty() { "" } else { ": " };
        Self(self.0, format!("credential {query_id}{separator}{}", self.1))
    }
}

impl From<Reason> for Failure {
    fn from(reason: Reason) -> Self {
        Self(reason, String::new())
    }
}

impl From<VerifyError> for Failure {
    fn from(error: VerifyError) -> Self {
        match error {
            VerifyError::Malformed(error) => Self(Reason::Malformed, error.to_string()),
            VerifyError::Unsupported(error) => Self(Reason::Unsupported, error.to_string()),
            VerifyError::Digest(_) => Reason::ClaimAltered.into(),
            VerifyError::IssuerSignature => Reason::IssuerSignature.into(),
            VerifyError::BindingMissing => Reason::HolderBindingMissing.into(),
            VerifyError::BindingSignature => Reason::HolderSignature.into(),
            VerifyError::Audience => Reason::WrongAudience.into(),
            VerifyError::Nonce => Reason::WrongNonce.into(),
            VerifyError::BindingTime => Reason::PresentationTime.into(),
            VerifyError::SdHash => Reason::PresentationAltered.into(),
        }
    }
}

/// A presentation that has passed all checks but that of its status.
struct Candidate<'t> {
    accepted: Accepted,
    issuer: Issuer<'t>,
    status: Option<Reference>,
}

/// One verification.
struct Run<'a> {
    context: Context<'a>,
    challenge: &'a Challenge<'a>,
    crls: Crls<'a>,
    lists: Vec<ListUse>,
    unchecked_crls: BTreeSet<String>,
    wanted: Vec<String>,
}

impl<'a> Run<'a> {
    fn response(&mut self, token: &VpToken, query: &Query) -> Result<Vec<Accepted>, Failure> {
        if token.values().map(Vec::len).sum::<usize>() > PRESENTATIONS_MAX {
            let detail = format!("more than {PRESENTATIONS_MAX} presentations");
            return Err(Failure(Reason::Malformed, detail));
        }
        query.check_response(token).map_err(|error| match error {
            Unsatisfied::Missing(_) => Failure(Reason::CredentialMissing, error.to_string()),
            _ => Failure(Reason::CredentialNotRequested, error.to_string()),
        })?;
        let mut candidates = Vec::new();
        for query in query.credentials() {
            for presentation in token.get(query.id()).into_iter().flatten() {
                let candidate = self.presentation(presentation, query);
                candidates.push(candidate.map_err(|failure| failure.of(query.id()))?);
            }
        }
        let mut unknown = None;
        for candidate in &candidates {
            let Err(failure) = self.standing(candidate) else { continue };
            let failure = failure.of(&candidate.accepted.query_id);
            if failure.0.outcome() == Outcome::Invalid {
                return Err(failure);
            }
            unknown.get_or_insert(failure);
        }
        unknown.map_or_else(|| Ok(candidates.into_iter().map(|it| it.accepted).collect()), Err)
    }

    fn presentation(
        &mut self,
        token: &str,
        query: &CredentialQuery,
    ) -> Result<Candidate<'a>, Failure> {
        let format = query.format().ok_or(Reason::Unsupported)?;
        let (mut issuer, verified) = self.authenticate(token, format, query.requires_binding())?;
        let Verified { mut content, valid_from, valid_until, status, signed, .. } = verified;
        let broken_rule = |path: &_| mdoc_signer::broken_rule(&content, signed, path);
        let first = issuer.paths.first().and_then(broken_rule);
        issuer.paths.retain(|path| broken_rule(path).is_none());
        if let Some(rule) = first.filter(|_| issuer.paths.is_empty()) {
            return Err(Failure(Reason::SignerMismatch, rule.into()));
        }
        // The holder of an mdoc can add any certificate to the chain.
        if issuer.doubt.is_none() {
            let validated = issuer.paths.iter().flat_map(|path| &path.certificates);
            content.chain = validated.map(|certificate| certificate.der.clone()).collect();
        }
        let now_s = i128::from(self.context.now_s);
        let seconds = |moment: Moment| i128::from(moment.unix_s());
        // The dates stay out of the message, as claims do.
        if valid_until.is_some_and(|until| seconds(until) <= now_s) {
            return Err(Reason::Expired.into());
        }
        if valid_from.is_some_and(|from| seconds(from) > now_s + i128::from(CLOCK_SKEW_S)) {
            return Err(Reason::NotYetValid.into());
        }
        let matched = query.matches(&content).map_err(|mismatch| match mismatch {
            Mismatch::Binding => Reason::HolderBindingMissing.into(),
            _ => Failure(Reason::QueryMismatch, mismatch.to_string()),
        })?;
        let path = issuer.paths.first().map_or(&[][..], |path| &path.certificates);
        let accepted = Accepted {
            query_id: query.id().to_owned(),
            format: format.kind(),
            claims: matched.to_json(),
            credential_type: content.credential_type.clone(),
            issuer: issuer.name.clone(),
            issuer_country: path.first().and_then(|signer| signer.country.clone()),
            anchor: path.last().map(|anchor| AnchorUse {
                name: anchor.name.clone(),
                country: anchor.country.clone(),
                fingerprint: anchor.fingerprint.clone(),
            }),
            valid_from: valid_from.map(Moment::unix_s),
            valid_until: valid_until.map(Moment::unix_s),
            withheld: matched.withheld(),
        };
        Ok(Candidate { accepted, issuer, status })
    }

    /// Finds the issuer's key, and checks the signatures of issuer and holder.
    fn authenticate(
        &mut self,
        token: &str,
        format: Format,
        requires_binding: bool,
    ) -> Result<(Issuer<'a>, Verified), Failure> {
        let read = || Unverified::read(format, token);
        let unverified = read()?;
        let purpose = self.purpose(Role::Issuer, unverified.credential_type());
        let trust = self.context.trust;
        let issuers = trust.issuers(unverified.chain(), unverified.issuer(), purpose);
        let issuers = issuers.map_err(|error| match error {
            PathError::Barred => Failure(Reason::SignerRevoked, error.to_string()),
            _ if error.lacks_anchor() => Failure(Reason::IssuerUntrusted, error.to_string()),
            _ => Failure(Reason::IssuerCertificate, error.to_string()),
        })?;
        // An issuer has several pinned keys while it replaces one.
        let mut first = Some(unverified);
        for issuer in issuers {
            self.note_trusted_list(issuer.paths.first().and_then(|path| path.list));
            let unverified = first.take().map_or_else(read, Ok)?;
            let now_s = self.context.now_s;
            match unverified.verify_with(&issuer.key, self.challenge, requires_binding, now_s) {
                Err(VerifyError::IssuerSignature) => {}
                verified => return Ok((issuer, verified?)),
            }
        }
        Err(Reason::IssuerSignature.into())
    }

    /// The checks that depend on lists.
    fn standing(&mut self, candidate: &Candidate<'_>) -> Result<(), Failure> {
        if let Some(list) = candidate.issuer.doubt {
            self.note_trusted_list(Some(list));
            let is_held = list.fetched_s.is_some();
            let reason =
                if is_held { Reason::TrustedListStale } else { Reason::TrustedListMissing };
            return Err(Failure(reason, list.name.clone()));
        }
        let signer = match self.check_crls(&candidate.issuer.paths) {
            revoked @ Err(Failure(Reason::SignerRevoked, _)) => return revoked,
            signer => signer,
        };
        let status = match &candidate.status {
            None => Ok(()),
            Some(Reference::Unsupported) => Err(Reason::StatusUnsupported.into()),
            Some(Reference::List { uri, index }) => {
                let status = self.status(candidate, uri, *index);
                if let Err(Failure(Reason::StatusListMissing | Reason::StatusListStale, _)) = status
                    && !self.wanted.contains(uri)
                {
                    self.wanted.push(uri.clone());
                }
                status
            }
        };
        status.and(signer)
    }

    fn status(&mut self, candidate: &Candidate<'_>, uri: &str, index: u64) -> Result<(), Failure> {
        let Context { trust, status_lists, now_s, .. } = self.context;
        let Held { list, fetched_s } =
            status_lists(uri).ok_or_else(|| Failure(Reason::StatusListMissing, uri.to_owned()))?;
        self.note(ListKind::StatusList, uri, fetched_s);
        let purpose = self.purpose(Role::StatusSigner, &candidate.accepted.credential_type);
        let signer = trust.status_signer(&list, &candidate.issuer, purpose);
        self.note_trusted_list(signer.as_ref().ok().and_then(|path| path.list));
        let crls = self.check_crls(signer.as_ref().map_or(&[], std::slice::from_ref));
        if let Err(Failure(Reason::SignerRevoked, detail)) = crls {
            return Err(Failure(Reason::StatusListUntrusted, detail));
        }
        let check =
            list.evaluate((uri, index), signer.map(drop), self.is_too_old(fetched_s), now_s);
        let check = check.map_err(|error| match error {
            NoStatus::Stale => Failure(Reason::StatusListStale, uri.to_owned()),
            NoStatus::Premature => Failure(Reason::StatusListMissing, format!("{uri}: {error}")),
            NoStatus::OtherList | NoStatus::Untrusted(_) => {
                Failure(Reason::StatusListUntrusted, error.to_string())
            }
            NoStatus::NoEntry => Reason::StatusEntryMissing.into(),
            NoStatus::UnknownValue(_) => Reason::StatusUnsupported.into(),
        })?;
        match check.status {
            Status::Valid => crls,
            Status::Revoked => Err(Reason::Revoked.into()),
            Status::Suspended => Err(Reason::Suspended.into()),
            Status::Expired | Status::Unknown => Err(Reason::Outdated.into()),
        }
    }

    fn is_too_old(&self, fetched_s: u64) -> bool {
        self.context.now_s.saturating_sub(fetched_s) > self.context.status_age_max_s
    }

    fn purpose<'c>(&self, role: Role, credential_type: &'c str) -> Purpose<'c> {
        let Context { now_s, trusted_list_age_max_s: age_max_s, .. } = self.context;
        Purpose { role, credential_type, now_s, age_max_s }
    }

    fn note_trusted_list(&mut self, list: Option<&Listed>) {
        if let Some(Listed { name, fetched_s: Some(fetched_s), .. }) = list {
            self.note(ListKind::TrustedList, name, *fetched_s);
        }
    }

    fn note(&mut self, kind: ListKind, uri: &str, fetched_s: u64) {
        if !self.lists.iter().any(|list| list.kind == kind && list.uri == uri) {
            let age_s = self.context.now_s.saturating_sub(fetched_s);
            self.lists.push(ListUse { kind, uri: uri.to_owned(), age_s });
        }
    }
}
