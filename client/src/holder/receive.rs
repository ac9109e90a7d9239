//! Takes an offer, and stores each of its credentials as one record.
//!
//! The records get the tokens before the first request for copies. So an update can continue after any failure.

use std::collections::BTreeSet;
use std::time::Duration;

use credentials::claim::one_line;
use sync::record::Record;

use super::handle::{Holder, Result, detached};
use super::obtain::is_final;
use crate::credential::access;
use crate::credential::batch::{self, Batch, DataSet, Holders};
use crate::deadline::Deadline;
use crate::openid::{
    Authorization, DEFAULT_CLIENT_ID, Grant, HolderError, Offer, Offered, Registration,
};
use crate::runtime::timeout;
use crate::wallet::CredentialStore;
use crate::{ClientError, Usage, clock};

/// The code of a login soon expires, so the wallet waits no longer for the cluster.
const PULL_TIMEOUT: Duration = Duration::from_secs(5);
/// The free bytes that the disk must have before an offer is spent.
const ROOM: usize = 1 << 20;
/// The most data sets of one configuration that the wallet receives.
const DATA_SETS_MAX: usize = 64;

/// How a credential is received.
#[derive(Clone, Debug)]
pub struct ReceiveOptions {
    /// Name of the record. It replaces a received credential with this name, once it has valid copies from the same issuer
    /// about the same subject. Any other record stays, and the new one gets a number. By default the issuer's name for
    /// the credential, which replaces nothing.
    pub name: Option<String>,
    /// Keeps the holder keys on this device, although the issuer does not demand that.
    pub device_keys: bool,
    /// The name under which issuers know the app. The default is not sent to an issuer that allows anonymous access.
    pub client_id: String,
    /// Where the browser returns after a login.
    pub redirect_uri: String,
}

impl Default for ReceiveOptions {
    fn default() -> Self {
        let (client_id, redirect_uri) =
            (DEFAULT_CLIENT_ID.into(), "http://127.0.0.1/callback".into());
        Self { name: None, device_keys: false, client_id, redirect_uri }
    }
}

/// The user's right to an offer.
#[derive(Clone, Copy)]
pub enum Access<'a> {
    /// The offer has a pre-authorized code.
    PreAuthorized {
        /// The code that the issuer has sent on another way, if [`Offer::transaction_code`] asks for one.
        transaction_code: Option<&'a str>,
    },
    /// The user has logged in.
    Login {
        /// The result of [`Holder::authorize`].
        authorization: &'a Authorization,
        /// The whole URL to which the browser was sent afterwards.
        redirect: &'a str,
    },
}

/// One credential of an offer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Received {
    /// Name of its record.
    pub name: String,
    /// `vct` or `docType`.
    pub credential_type: String,
    /// The issuer's URL.
    pub issuer: String,
    /// Number of copies that have arrived.
    pub copies: usize,
    /// Whether the copies will come later, with an update.
    pub is_deferred: bool,
    /// Whether only this device has the keys.
    pub is_device_bound: bool,
    /// Whether the issuer has given a refresh token.
    pub is_renewable: bool,
    /// Whether the cluster has the record. If not, the next push or update sends it, and a replica keeps trying.
    pub is_pushed: bool,
    /// Why the issuer has not given this credential, while it gave others. There is a record only if it `is_deferred`.
    pub error: Option<String>,
    /// Remarks for the user: for example, why an older credential stays.
    pub notes: Vec<String>,
}

impl Holder {
    /// Reads an offer, as a link or JSON, and fetches the issuer's metadata. The offer stays unused.
    pub async fn offer(&self, text: &str) -> Result<Offer> {
        self.agent.offer(text).await
    }

    /// Makes an offer, with a login, for a received credential that is bound to another device or cannot be renewed.
    /// Receive it under the same name.
    pub async fn offer_again(&self, name: &str) -> Result<Offer> {
        let record = self.locally(|wallet| Ok(wallet.records.get(name)?)).await?;
        let source = Batch::source_of(&record).ok_or_else(|| not_received(name))?;
        self.agent.offer_of(&source).await
    }

    /// Begins the login for an offer. Open [`Authorization::url`] in a browser.
    pub async fn authorize(
        &self,
        offer: &Offer,
        options: &ReceiveOptions,
    ) -> Result<Authorization> {
        self.check_storable(offer, options).await?;
        self.agent.authorize(offer, &options.client_id, &options.redirect_uri).await
    }

    /// Redeems an offer, stores its credentials on this device, and pushes them. Works without the cluster.
    ///
    /// After a wrong transaction code, call it again. Fails if the requests for all credentials fail. Unless the issuer's
    /// refusal is final, their records keep the tokens, and an update asks again.
    ///
    /// A replica, which is a wallet in memory with a [saved state](crate::SavedState), fails before it uses the offer if
    /// the keys would be device-bound, or if it cannot reach the cluster.
    pub async fn receive(
        &self,
        offer: &Offer,
        access: Access<'_>,
        options: &ReceiveOptions,
    ) -> Result<Vec<Received>> {
        self.check_storable(offer, options).await?;
        // An offer works once, so the wallet must be usable before.
        let is_online = self.with_room(ROOM, Box::pin(self.pull_before_redeeming())).await?;
        let (transaction_code, login) = match access {
            Access::PreAuthorized { transaction_code } => {
                (transaction_code.map(str::to_owned), None)
            }
            Access::Login { authorization, redirect } => {
                (None, Some((authorization.clone(), redirect.to_owned())))
            }
        };
        let (holder, offer, options) = (self.clone(), offer.clone(), options.clone());
        detached(async move {
            let grant = match &login {
                Some((login, redirect)) => holder.agent.redeem_login(login, redirect).await?,
                None => {
                    holder
                        .agent
                        .redeem_code(&offer, &options.client_id, transaction_code.as_deref())
                        .await?
                }
            };
            let redirect_uri = login.map(|(login, _)| login.redirect_uri().to_owned());
            let file = |wallet: CredentialStore<'_>| {
                file_all(wallet, &offer, grant, redirect_uri, &options)
            };
            let batches = holder.locally(|wallet| wallet.batch(file)).await?;
            holder.receive_all(&offer, batches, is_online).await
        })
        .await
    }

    async fn check_storable(&self, offer: &Offer, options: &ReceiveOptions) -> Result<()> {
        check_name(options)?;
        self.locally(|wallet| Ok(wallet.records.check_may_commit()?)).await?;
        let Some(bound) = offer.credentials.iter().find(|offered| is_bound(offered, options))
        else {
            return Ok(());
        };
        let name = options.name.clone().unwrap_or_else(|| default_name(bound));
        self.locally(|wallet| Ok(wallet.records.check_can_keep(&name)?)).await
    }

    /// Returns whether the cluster has answered. A replica cannot go on without it.
    async fn pull_before_redeeming(&self) -> Result<bool> {
        if self.is_replica().await? {
            self.wallet.pull().await?;
            return Ok(true);
        }
        let silence = Deadline::of_silence(PULL_TIMEOUT);
        match timeout(PULL_TIMEOUT, silence.scope(self.wallet.pull())).await {
            Some(Ok(_)) => Ok(true),
            Some(Err(ClientError::Unavailable(_) | ClientError::Keys(_))) => Ok(false),
            Some(Err(error)) => Err(error.into()),
            // The link may only be slow.
            None => Ok(!silence.has_passed()),
        }
    }

    async fn receive_all(
        &self,
        offer: &Offer,
        batches: Vec<(String, Batch)>,
        mut is_online: bool,
    ) -> Result<Vec<Received>> {
        let mut names = Vec::from_iter(batches.iter().map(|(name, _)| name.clone()));
        if self.is_replica().await? {
            // The access token may soon expire.
            let pushed = timeout(PULL_TIMEOUT, self.push(names.clone())).await;
            is_online = pushed.is_none_or(|pushed| pushed.is_ok());
        }
        let (mut received, mut refusals) = (Vec::new(), Vec::new());
        for (name, mut batch) in batches {
            let Some(holders) = batch.content.owed_to.clone() else { continue };
            let error = self.obtain(offer.metadata(), &mut batch, &holders).await.err();
            let mut time_s = clock::now_s();
            if batch.content.issue.is_some() && !batch.may_replace.is_empty() {
                self.note(&batch.access, std::slice::from_ref(&batch)).await?;
                time_s = self.check_successor(&batch.id).await?;
            }
            let (one, refusal) =
                self.locally(|wallet| conclude(wallet, name, batch, error, time_s)).await?;
            names.push(one.name.clone());
            received.push(one);
            refusals.extend(refusal);
        }
        let is_pushed = is_online && self.push(names.clone()).await.is_ok();
        if !is_pushed {
            let push = move |holder: Holder| {
                let names = names.clone();
                async move { holder.push(names).await }
            };
            self.resend(push).await;
        }
        for one in received.iter_mut().filter(|one| one.error.is_none() || one.is_deferred) {
            one.is_pushed = is_pushed;
        }
        let are_all_refused = refusals.len() == received.len();
        refusals.into_iter().find(|_| are_all_refused).map_or(Ok(received), Err)
    }
}

/// Stores a batch without copies for each data set of a grant. Returns them with the names of their records.
fn file_all(
    wallet: CredentialStore<'_>,
    offer: &Offer,
    grant: Grant,
    redirect_uri: Option<String>,
    options: &ReceiveOptions,
) -> Result<Vec<(String, Batch)>> {
    let survey = wallet.survey()?;
    let holders = Holders::of(&survey.membership, &survey.device);
    let is_registered =
        !grant.is_attested() && !["", DEFAULT_CLIENT_ID].contains(&grant.client_id());
    let registration =
        is_registered.then(|| Registration { client_id: grant.client_id().into(), redirect_uri });
    let (access, mut batches) = (access::Access::new(grant, survey.device), Vec::new());
    for offered in &offer.credentials {
        let name = options.name.clone().unwrap_or_else(|| default_name(offered));
        for data_set in data_sets(&access.grant, &offered.id) {
            let (source, is_bound) =
                (offer.source(&offered.id, registration.clone()), is_bound(offered, options));
            let mut batch =
                Batch::new(source, offered, data_set, is_bound, access.clone(), holders.clone());
            batch.content.asked_s = Some(clock::now_s());
            batches.push((name.clone(), batch));
        }
    }
    let (count, mut names) = (batches.len(), BTreeSet::new());
    for (name, batch) in batches.iter_mut().filter(|_| options.name.is_some()) {
        names.extend(wallet.name_predecessors(batch, name, count)?);
    }
    for (name, batch) in &mut batches {
        *name = wallet.add_batch(name, batch)?;
        names.insert(name.clone());
    }
    for (name, batch) in batches.iter_mut().filter(|_| count > 1) {
        batch.access.records = Vec::from_iter(names.iter().cloned());
        wallet.store_batch(name, batch)?;
    }
    Ok(batches)
}

fn data_sets(grant: &Grant, configuration: &str) -> Vec<Option<DataSet>> {
    let identifiers = grant.data_sets(configuration);
    if identifiers.len() < 2 {
        return vec![None];
    }
    let numbered = identifiers.into_iter().take(DATA_SETS_MAX).cloned().enumerate();
    numbered.map(|(position, identifier)| Some(DataSet { identifier, position })).collect()
}

/// Stores the result of the first request for a batch. Returns the error too.
fn conclude(
    wallet: CredentialStore<'_>,
    name: String,
    mut batch: Batch,
    error: Option<HolderError>,
    time_s: u64,
) -> Result<(Received, Option<HolderError>)> {
    batch.content.asked_s = None;
    // Meanwhile, another call may have merged, renewed or deleted the record.
    wallet.separate_batches()?;
    let held = wallet.survey()?.held.into_iter().find(|held| held.batch.id == batch.id);
    let has_news = held.as_ref().is_some_and(|held| batch.absorb(&held.batch));
    let error = error.filter(|_| batch.content.issue.is_none());
    let is_refused = !has_news && error.as_ref().is_some_and(|error| is_final(&batch, error));
    match &held {
        Some(held) if is_refused => wallet.remove_batch(held)?,
        Some(held) => wallet.store_batch(&held.name, &batch)?,
        None if is_refused => {}
        None => drop(wallet.add_batch(&name, &mut batch)?),
    }
    wallet.replace_predecessor(&batch.id, time_s)?;
    wallet.settle_renewals()?;

    let (survey, mut notes) = (wallet.survey_at(time_s)?, Vec::new());
    let held = survey.held.iter().find(|held| held.batch.id == batch.id);
    let name = held.map_or(name, |held| held.name.clone());
    if let Some((new, old)) = held.and_then(|new| Some((new, survey.predecessors(new).next()?))) {
        notes.extend(
            survey.objection(old, new).map(|why| format!("{:?} stays, because {why}", old.name)),
        );
    }
    let granted = batch.access.grant.data_sets(&batch.source.configuration).len();
    if granted > DATA_SETS_MAX {
        notes.push(format!("only {DATA_SETS_MAX} of {granted} data sets are received; ask the issuer for the others"));
    }
    let outcome = match is_refused {
        true => {
            "that is final, and nothing is stored for it: ask the issuer for a new offer".into()
        }
        false => format!("{name:?} keeps the tokens of the offer, and a renewal asks again"),
    };
    let error = error.map(|error| error.with_outcome(&outcome));
    let received = Received {
        name,
        copies: batch.content.issue.iter().map(|issue| issue.copies.len()).sum(),
        is_deferred: batch.is_waiting() && !is_refused,
        credential_type: batch.credential_type,
        issuer: batch.source.issuer,
        is_device_bound: batch.is_device_bound,
        is_renewable: batch.access.grant.has_refresh_token(),
        is_pushed: false,
        error: error.as_ref().map(HolderError::to_string),
        notes,
    };
    Ok((received, error))
}

pub(super) fn not_received(name: &str) -> HolderError {
    HolderError::Usage(format!(
        "{name:?} was not received from an issuer: ask the issuer for an offer"
    ))
}

fn is_bound(offered: &Offered, options: &ReceiveOptions) -> bool {
    options.device_keys || offered.needs_attested_keys
}

fn check_name(options: &ReceiveOptions) -> Result<()> {
    let Some(name) = &options.name else { return Ok(()) };
    // A number may follow the name.
    let record = Record::new(
        batch::KIND,
        format!("{name}{}", if name.is_empty() { "" } else { " (1000)" }),
        [],
    );
    if record.is_reserved() {
        return Err(Usage::ReservedName(name.clone()).into());
    }
    Ok(record.check()?)
}

fn default_name(offered: &Offered) -> String {
    let names = offered.name.iter().chain([&offered.id]).map(|name| name.trim());
    let name = names.into_iter().find(|name| !name.is_empty()).unwrap_or("credential");
    one_line(name).replace('/', "-").chars().take(100).collect()
}
