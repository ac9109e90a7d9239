//! Answers the request of a verifier, in two steps with the user's consent between them.
//!
//! The device logs a presentation before it sends it, so a crash cannot make a used copy look unused. A device
//! needs no cluster for that. A replica logs by a transaction, which claims the copy against the other replicas.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use credentials::dcql::VpToken;
use credentials::openid4vp::{
    self, Answer, Link, ProtocolError, REQUEST_MAX, REQUEST_MEDIA_TYPE, Request,
};
use credentials::present::Challenge;
use credentials::{claim::one_line, trust};
use http::header::{ACCEPT, HeaderValue};
use sync::random::rng;

use super::handle::{Holder, Result};
use super::select::{Choice, Disclosure, records, resembles, select};
use crate::clock;
use crate::credential::access::new_id;
use crate::deadline::Deadline;
use crate::openid::{HolderError, TIMEOUT, check_link, get, post_form, success};
use crate::runtime::{SystemTime, UNIX_EPOCH, timeout};
use crate::wallet::CredentialStore;
use crate::{LogEntry, Logged, Outcome};

/// The user does not wait longer for stale status lists.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Nor longer for a replica to log the verifier's answer.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(5);

/// The party that asks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verifier {
    /// Its client id, with the prefix.
    pub client_id: String,
    /// The name in its certificate. Unless it is trusted, it has chosen that name itself.
    pub name: Option<String>,
    /// Where the answer goes.
    pub response_uri: String,
    /// Whether it has signed the request with a certificate from one of this device's verifier anchors, or with a
    /// key that is registered for its client id.
    pub is_trusted: bool,
    /// Why it is not trusted.
    pub note: Option<String>,
}

/// A request with the wallet's answer, to be shown to the user.
pub struct Presentation {
    /// The party that asks.
    pub verifier: Verifier,
    /// The credentials and claims that will leave.
    pub credentials: Vec<Disclosure>,
    /// Names of further credentials that the verifier would take. [`Holder::request_with`] sends those that it names.
    pub optional: Vec<String>,
    request: Request,
    /// The caller can change the public fields, so the consent refers to these.
    asking: Verifier,
    choices: Vec<Choice>,
    may_borrow: bool,
}

impl Presentation {
    /// Lets [`Holder::present`] send a [borrowed](crate::CopyUse::Borrowed) copy. Call it only after the user has accepted
    /// that verifiers may link this presentation to one of another device.
    pub fn allow_borrowed(&mut self) {
        self.may_borrow = true;
    }
}

impl fmt::Debug for Presentation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Presentation({:?}, {:?})", self.verifier, self.credentials)
    }
}

fn invalid(error: ProtocolError) -> HolderError {
    HolderError::Invalid(format!("the verifier's request cannot be used: {error}"))
}

impl Holder {
    /// Fetches and checks a request, and chooses the credentials and claims for it. Sends nothing about the user.
    ///
    /// Reads the status lists of the credentials in question, unless this device has done so within their `ttl`. Fails
    /// with [`HolderError::NoCredential`] if none fits, or those that do are expired, withdrawn or outdated.
    pub async fn request(&self, link: &str) -> Result<Presentation> {
        self.request_with(link, &[]).await
    }

    /// Like [`Holder::request`], and takes the records with these names where they fit.
    pub async fn request_with(&self, link: &str, preferred: &[String]) -> Result<Presentation> {
        self.prepare(link, preferred, true).await
    }

    /// Like [`Holder::request`], for a user who will decline. If no credential fits, the result has none.
    pub async fn request_to_decline(&self, link: &str) -> Result<Presentation> {
        self.prepare(link, &[], false).await
    }

    async fn prepare(
        &self,
        link: &str,
        preferred: &[String],
        needs_fit: bool,
    ) -> Result<Presentation> {
        if needs_fit {
            self.locally(|wallet| Ok(wallet.check_active()?)).await?;
        }
        // A verifier may hand out its request only once, and the user should see the copies that are left.
        if self.is_replica().await? {
            self.wallet.pull().await?;
        }
        let (openid4vp::Received { request, chain, name, is_registered, .. }, time_s) =
            self.fetch_request(link).await?;
        self.locally(|wallet| {
            wallet.update_log_index()?;
            Ok(wallet.separate_batches()?)
        })
        .await?;
        timeout(STATUS_TIMEOUT, self.check_stale_lists(&request)).await.transpose()?;
        let (anchors, (choices, optional)) = self
            .locally(|wallet| {
                let stored = preferred
                    .iter()
                    .map(|name| Ok(wallet.records.get(name)?.name))
                    .collect::<Result<Vec<_>>>()?;
                let selected = match select(
                    wallet,
                    &request.query,
                    &stored,
                    self.agent.has_attester(),
                    time_s,
                ) {
                    Err(HolderError::NoCredential(_)) if !needs_fit => Default::default(),
                    selected => selected?,
                };
                Ok((wallet.verifier_anchors()?, selected))
            })
            .await?;
        let note = if is_registered {
            None
        } else if chain.is_empty() {
            Some("the request is not signed".to_owned())
        } else if anchors.is_empty() {
            Some("this device has no trust anchors for verifiers".to_owned())
        } else {
            // A verifier must not revive its expired certificate with an earlier date.
            trust::check_verifier(&chain, &anchors, clock::now_s().max(time_s))
                .err()
                .map(|error| error.to_string())
        };
        let (client_id, response_uri) =
            (one_line(&request.client_id), one_line(&request.response_uri));
        let verifier = Verifier { client_id, name, response_uri, is_trusted: note.is_none(), note };
        let credentials = choices.iter().map(|choice| choice.disclosure.clone()).collect();
        let asking = verifier.clone();
        Ok(Presentation {
            asking,
            verifier,
            credentials,
            optional,
            request,
            choices,
            may_borrow: false,
        })
    }

    /// Also returns the time of the party that gets the answer, by which the request expires.
    async fn fetch_request(&self, link: &str) -> Result<(openid4vp::Received, u64)> {
        let registered = self.locally(|wallet| Ok(wallet.registered_verifiers()?)).await?;
        let mut link = Link::parse_knowing(link, &registered).map_err(invalid)?;
        let uri = link.request_uri().map(str::to_owned);
        let object = match &uri {
            Some(uri) => Some(self.fetch_request_object(&mut link, uri).await?),
            None => None,
        };
        let read = |time_s| link.read(object.as_deref(), time_s).map_err(invalid);
        let receiver = read(0)?.request.response_uri;
        check_link(&uri.unwrap_or_default(), &receiver)?;
        let time_s = self.agent.time_at(&receiver).await;
        Ok((read(time_s)?, time_s))
    }

    async fn fetch_request_object(&self, link: &mut Link, uri: &str) -> Result<Bytes> {
        let form = link.post_form(&mut rng());
        let mut request =
            form.map_or_else(|| get(uri, REQUEST_MEDIA_TYPE), |form| post_form(uri, form))?;
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static(REQUEST_MEDIA_TYPE));
        success(uri, self.agent.fetch(request, REQUEST_MAX, TIMEOUT).await?).map_err(|error| {
            error.with_outcome(
                "nothing was sent; some verifiers serve a request only once, so ask for a new link",
            )
        })
    }

    /// If a list does not arrive, the last status counts.
    async fn check_stale_lists(&self, request: &Request) -> Result<()> {
        let (survey, mut records) =
            self.locally(|wallet| Ok((wallet.survey()?, records(wallet)?))).await?;
        records.retain(|record| {
            request.query.credentials().iter().any(|query| resembles(record, query))
        });
        let mut stale = BTreeSet::new();
        for held in records.iter().filter_map(|record| survey.find(&record.name)) {
            stale
                .extend(held.stale_lists(survey.now_s).map(|uri| (&held.batch.source.issuer, uri)));
        }
        for (issuer, uri) in stale {
            let _ = self.check_list(issuer, uri).await;
        }
        Ok(())
    }

    /// Sends the claims. Call it only after the user has agreed to them. Returns the URL to which the verifier wants the
    /// user to go: a page, or a link with the scheme of an app.
    ///
    /// Fails with [`HolderError::NoCredential`], and sends nothing, if a credential has changed or was withdrawn since
    /// the request. Fails with [`HolderError::ShareUsed`], and sends nothing, if this device has no copy of its
    /// own left; see [`Presentation::allow_borrowed`]. Sends nothing either if this device knows that it is revoked, or
    /// that the wallet is erased. After [`HolderError::Refused`] the verifier has the claims, and after
    /// [`HolderError::Unreachable`] it may have them. After any other error it has none.
    ///
    /// A replica first claims the copies in the cluster, and sends nothing if that fails.
    pub async fn present(&self, presentation: Presentation) -> Result<Option<String>> {
        let Presentation { request, asking, choices: agreed, may_borrow, .. } = presentation;
        let (key, has_attester) = (entry_key(), self.agent.has_attester());
        let names = Vec::from_iter(agreed.iter().map(|choice| choice.disclosure.name.clone()));
        let time_s = self.agent.time_at(&request.response_uri).await;
        // Another presentation may have taken the copies meanwhile.
        let take = |wallet: CredentialStore<'_>| {
            wallet.check_active()?;
            let (choices, _) = select(wallet, &request.query, &names, has_attester, time_s)?;
            let is_agreed = |(now, before): (&Choice, &Choice)| {
                (&now.query_id, &now.disclosure.name) == (&before.query_id, &before.disclosure.name)
                    && now.selection.holder_claims() == before.selection.holder_claims()
                    && now.disclosure.copy <= before.disclosure.copy
            };
            if choices.len() != agreed.len() || !choices.iter().zip(&agreed).all(is_agreed) {
                let changed =
                    "a credential has changed since the request was shown: open the request again";
                return Err(HolderError::NoCredential(changed.into()));
            }
            if let Some(borrowed) = choices.iter().find(|one| one.needs_permission && !may_borrow) {
                return Err(HolderError::ShareUsed(borrowed.disclosure.name.clone()));
            }
            wallet.log_presentation(&key, &entry(wallet, &asking, &choices, Outcome::Unknown))?;
            Ok(choices)
        };
        let choices = self.write_log(names.clone(), take).await?;
        let answer = match self.sign(&request, &choices).await {
            Ok(token) => self.respond(&request, &Answer::Presentations(token)).await,
            Err(error) => Err(error),
        };
        let (outcome, effect) = match &answer {
            Ok(_) => (Outcome::Sent, ""),
            Err(HolderError::Refused { .. }) => (Outcome::Failed, "the verifier has the claims"),
            Err(HolderError::Unreachable { .. }) => {
                (Outcome::Unknown, "the verifier may have the claims")
            }
            // Such as a user who cancels the prompt of a hardware key.
            Err(_) => (Outcome::Declined, "nothing was sent"),
        };
        // The verifier's answer counts, even if the log keeps an unknown outcome.
        let logged = self.write_log(Vec::new(), |wallet| Ok(wallet.log_outcome(&key, outcome)?));
        let _ = Deadline::without_progress(OUTCOME_TIMEOUT).scope(logged).await;
        answer.map_err(|error| error.with_outcome(effect))
    }

    /// Tells the verifier that the user has refused, and logs that. No claim leaves, and no copy is used.
    pub async fn decline(&self, presentation: Presentation) -> Result<()> {
        self.decline_with_redirect(presentation).await.map(drop)
    }

    /// Like [`Holder::decline`], and returns the URL to which the verifier wants the user to go.
    pub async fn decline_with_redirect(
        &self,
        presentation: Presentation,
    ) -> Result<Option<String>> {
        let Presentation { request, asking, choices, .. } = presentation;
        let key = entry_key();
        let log = |wallet: CredentialStore<'_>| {
            Ok(wallet
                .log_presentation(&key, &entry(wallet, &asking, &choices, Outcome::Declined))?)
        };
        self.write_log(Vec::new(), log).await?;
        self.respond(&request, &Answer::Error { code: "access_denied".into(), description: None })
            .await
    }

    async fn sign(&self, request: &Request, choices: &[Choice]) -> Result<VpToken> {
        let (mut token, transcript) = (VpToken::new(), request.transcript());
        let challenge = Challenge {
            audience: &request.client_id,
            nonce: &request.nonce,
            transcript: &transcript,
        };
        for Choice { query_id, selection, key, .. } in choices {
            let presented = match key.as_ref().filter(|_| selection.holder_key().is_some()) {
                Some(key) => {
                    let time_s = self.agent.time_at(&request.response_uri).await;
                    let unsigned = selection.prepare(&challenge, time_s);
                    let signature = self.agent.sign(key, unsigned.message()).await?;
                    unsigned.finish(&signature)
                }
                None => selection.without_binding(),
            };
            token.insert(query_id.clone(), vec![presented]);
        }
        Ok(token)
    }

    async fn respond(&self, request: &Request, answer: &Answer) -> Result<Option<String>> {
        let (uri, form) =
            (&request.response_uri, request.respond(&mut rng(), answer).map_err(invalid)?);
        let body =
            success(uri, self.agent.fetch(post_form(uri, form)?, REQUEST_MAX, TIMEOUT).await?)?;
        Ok(openid4vp::redirect_uri(&body)
            .filter(|next| !next.starts_with("http:") || check_link(uri, next).is_ok()))
    }
}

/// Keys sort by time.
fn entry_key() -> String {
    let time_us = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros());
    format!("{time_us:016x}-{}", new_id())
}

/// The limits keep a page of the log within a record, also with very long texts of verifiers and issuers.
fn entry(
    wallet: CredentialStore<'_>,
    verifier: &Verifier,
    choices: &[Choice],
    outcome: Outcome,
) -> LogEntry {
    let short = |text: &String| String::from_iter(text.chars().take(200));
    let mut room = 256;
    let logged = |Choice { disclosure, selection, copy, .. }: &Choice| {
        let claims = Vec::from_iter(
            selection.holder_claims().iter().take(room).map(|(path, _)| short(path)),
        );
        room -= claims.len();
        Logged {
            credential_type: short(&disclosure.credential_type),
            issuer: short(&disclosure.issuer),
            claims,
            copy: copy.clone(),
        }
    };
    LogEntry {
        id: String::new(),
        time_s: clock::now_s(),
        device: wallet.records.device(),
        verifier: short(&verifier.client_id),
        verifier_name: verifier.name.as_ref().map(short),
        is_trusted: verifier.is_trusted,
        outcome,
        credentials: choices.iter().map(logged).collect(),
    }
}
