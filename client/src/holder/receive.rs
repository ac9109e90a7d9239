//! Takes an offer, and stores each of its credentials as one record.

use std::time::Duration;

use credentials::claim::one_line;
use sync::record::Record;

use super::handle::{Holder, Result, detached};
use crate::credential::batch::{self, Batch, Holders};
use crate::credential::filing::{FIELD_FORMAT, FIELD_TYPE, REISSUE, with_remark};
use crate::openid::{Authorization, Grant, HolderError, Issued, Metadata, Offer, Offered};
use crate::runtime::timeout;
use crate::{Class, Usage, Wallet, clock};

/// The code of a login soon expires, so the wallet waits no longer for the cluster.
const PULL_TIMEOUT: Duration = Duration::from_secs(5);
const REPLACED_MAX: usize = 8;

/// How a credential is received.
#[derive(Clone, Debug)]
pub struct ReceiveOptions {
    /// Name of the record. It replaces a received credential of the same name, type and format. Any other record stays,
    /// and the new one gets a number. By default the issuer's name for the credential, which replaces nothing.
    pub name: Option<String>,
    /// Keeps the holder keys on this device, although the issuer does not demand that.
    pub device_keys: bool,
    /// The name under which issuers know the app.
    pub client_id: String,
    /// Where the browser returns after a login.
    pub redirect_uri: String,
}

impl Default for ReceiveOptions {
    fn default() -> Self {
        let (client_id, redirect_uri) = ("holdfast".into(), "http://127.0.0.1/callback".into());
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
    /// Why the issuer has refused this credential, while it gave others. There is no record then.
    pub error: Option<String>,
}

impl Holder {
    /// Reads an offer, as a link or JSON, and fetches the issuer's metadata. The offer stays unused.
    pub async fn offer(&self, text: &str) -> Result<Offer> {
        self.agent.offer(text).await
    }

    /// Makes an offer, with a login, for a received credential that is bound to another device or cannot be renewed.
    /// Receive it under the same name.
    pub async fn offer_again(&self, name: &str) -> Result<Offer> {
        let record = self.locally(|wallet| Ok(wallet.get(name)?)).await?;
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
    /// After a wrong transaction code, call it again. Fails if the issuer refuses all credentials.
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
        let is_online = self.pull_before_redeeming().await?;
        let survey = self.survey().await?;
        let holders = Holders::of(&survey.membership, &survey.device);
        let grant = match access {
            Access::PreAuthorized { transaction_code } => {
                self.agent.redeem_code(offer, &options.client_id, transaction_code).await?
            }
            Access::Login { authorization, redirect } => {
                self.agent.redeem_login(authorization, redirect).await?
            }
        };
        let (holder, offer, options) = (self.clone(), offer.clone(), options.clone());
        detached(
            async move { holder.receive_all(&offer, grant, holders, &options, is_online).await },
        )
        .await
    }

    async fn check_storable(&self, offer: &Offer, options: &ReceiveOptions) -> Result<()> {
        check_name(options)?;
        let Some(bound) = offer.credentials.iter().find(|offered| is_bound(offered, options))
        else {
            return Ok(());
        };
        let name = options.name.clone().unwrap_or_else(|| default_name(bound));
        self.locally(|wallet| Ok(wallet.check_can_keep(&name)?)).await
    }

    /// Returns whether the cluster has answered. A replica cannot go on without it.
    async fn pull_before_redeeming(&self) -> Result<bool> {
        if self.is_replica().await? {
            self.wallet.pull().await?;
            return Ok(true);
        }
        match timeout(PULL_TIMEOUT, self.wallet.pull()).await {
            Some(Err(error)) if error.class() != Class::Unavailable => Err(error.into()),
            pulled => Ok(pulled.is_some_and(|pulled| pulled.is_ok())),
        }
    }

    async fn receive_all(
        &self,
        offer: &Offer,
        grant: Grant,
        holders: Holders,
        options: &ReceiveOptions,
        is_online: bool,
    ) -> Result<Vec<Received>> {
        let access = batch::Access::new(grant, self.wallet.device().to_string());
        let replaceable = if options.name.is_some() { offer.credentials.len() } else { 0 };
        let (mut received, mut refusal) = (Vec::new(), None);
        for offered in &offer.credentials {
            let mut batch = Batch::new(
                offer.source(&offered.id),
                offered,
                is_bound(offered, options),
                access.clone(),
                holders.clone(),
            );
            // After an outage, the tokens let an update ask again.
            let error = self.obtain(offer.metadata(), &mut batch, &holders).await.err();
            let error = error.filter(|error| !matches!(error, HolderError::Unreachable { .. }));
            let (copies, is_deferred) = (
                batch.content.issue.iter().map(|issue| issue.copies.len()).sum(),
                batch.is_waiting(),
            );
            let mut name = options.name.clone().unwrap_or_else(|| default_name(offered));
            if error.is_none() {
                name = self.locally(|wallet| file(wallet, &name, &mut batch, replaceable)).await?;
            }
            received.push(Received {
                name,
                credential_type: batch.credential_type,
                issuer: batch.source.issuer,
                copies,
                is_deferred: is_deferred && error.is_none(),
                is_device_bound: batch.is_device_bound,
                is_renewable: access.grant.has_refresh_token(),
                is_pushed: false,
                error: error.as_ref().map(HolderError::to_string),
            });
            refusal = refusal.or(error);
        }
        let stored =
            Vec::from_iter(received.iter_mut().filter(|received| received.error.is_none()));
        if let Some(refusal) = refusal.filter(|_| stored.is_empty()) {
            return Err(refusal);
        }
        let names = Vec::from_iter(stored.iter().map(|received| received.name.clone()));
        if names.len() > 1 {
            self.locally(|wallet| name_records(wallet, &access.id, &names)).await?;
        }
        let is_pushed = is_online && self.push(names.clone()).await.is_ok();
        if !is_pushed {
            let push = move |holder: Holder| {
                let names = names.clone();
                async move { holder.push(names).await }
            };
            self.resend(push).await;
        }
        stored.into_iter().for_each(|received| received.is_pushed = is_pushed);
        Ok(received)
    }

    /// Asks the issuer for new copies, or for those that it has deferred.
    pub(super) async fn obtain(
        &self,
        metadata: &Metadata,
        batch: &mut Batch,
        holders: &Holders,
    ) -> Result<()> {
        let (grant, configuration) = (&batch.access.grant, &batch.source.configuration);
        let offered = metadata.offered(configuration)?;
        if offered.credential_type != batch.credential_type || offered.format.kind() != batch.format
        {
            return Err(HolderError::Invalid(
                "the issuer now gives another type of credential".into(),
            ));
        } else if offered.needs_attested_keys && !batch.is_device_bound {
            return Err(HolderError::Invalid(
                "the issuer now demands keys that stay on one device".into(),
            ));
        }
        let issued = match &batch.content.deferred {
            Some(deferred) => self.agent.collect(metadata, grant, configuration, deferred).await?,
            None => self.agent.request(metadata, grant, configuration).await?,
        };
        let policy = metadata.reuse_policy(configuration).unwrap_or_default();
        match issued {
            Issued::Copies(copies) => {
                batch.set_copies(copies, policy, holders.clone(), clock::now_s())
            }
            Issued::Deferred(deferred) => batch.defer(deferred, holders.clone()),
        }
        Ok(())
    }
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

/// Tells the batches of one offer of each other.
fn name_records(wallet: &mut Wallet, access_id: &str, names: &[String]) -> Result<()> {
    for mut held in
        wallet.survey()?.held.into_iter().filter(|held| held.batch.access.id == access_id)
    {
        held.batch.access.records = names.to_vec();
        wallet.store_batch(&held.name, &held.batch)?;
    }
    Ok(())
}

/// Stores a new batch, and returns the name of its record. It can replace one of the first `replaceable` records of the
/// series `name`, `name (2)`, …
fn file(wallet: &mut Wallet, name: &str, batch: &mut Batch, replaceable: usize) -> Result<String> {
    let has = |record: &Record, field, value: &str| {
        record.fields.get(field).is_some_and(|found| *found == one_line(value))
    };
    let series = (2..).map(|number: u32| with_remark(name, &number.to_string()));
    let mut series = [name.to_owned()].into_iter().chain(series);
    let is_replica = wallet.is_replica()?;
    let mut candidates = series.clone().take(replaceable).filter_map(|name| wallet.get(&name).ok());
    let replaced = candidates.find(|record| {
        record.kind == batch::KIND
            // The successor of a device-bound credential would be device-bound too.
            && !(is_replica && record.policy == REISSUE)
            && has(record, FIELD_TYPE, &batch.credential_type)
            && has(record, FIELD_FORMAT, &batch.format)
            // Two credentials of one offer can have the same type and format.
            && Batch::source_of(record).is_none_or(|source| replaceable == 1 || source == batch.source)
    });
    let Some(replaced) = replaced else {
        // Under its own name, the batch would pass for the reissue of another device's credential.
        let free = series.find(|name| !is_replica || wallet.get(name).is_err());
        return Ok(wallet
            .credentials_mut()
            .add(batch.filing(free.as_deref().unwrap_or(name)))?
            .name);
    };
    // The user's choice of device keys stays, and so do the old copies until new ones arrive.
    batch.is_device_bound |= replaced.policy == REISSUE;
    // Other devices can still use a portable credential.
    if batch.is_device_bound && replaced.policy != REISSUE {
        return Ok(wallet.credentials_mut().add(batch.filing(name))?.name);
    }
    if let Some(old) = wallet.survey()?.find(&replaced.name).map(|old| &old.batch) {
        batch.content.issue = batch.content.issue.take().or(old.content.issue.clone());
        batch.replaces =
            [&old.id].into_iter().chain(&old.replaces).take(REPLACED_MAX).cloned().collect();
    }
    let mut filing = batch.filing(&replaced.name);
    for (field, value) in
        replaced.fields.into_iter().filter(|(field, _)| !field.starts_with("valid_"))
    {
        filing.record.fields.entry(field).or_insert(value);
    }
    wallet.credentials_mut().put(filing)?;
    Ok(replaced.name)
}
