//! Creates a wallet: the first commit contains the genesis, the first wallet key and the name of the device.
//!
//! The codes that were announced last are valid, no matter when the process was killed. The commit and its codes are
//! on disk before they are announced and sent, and both steps repeat until the cluster has confirmed the wallet.
//!
//! A second creation in the same profile treats a waiting one as interrupted. If it begins again, the first one fails.

use std::fmt;

use crypto::{CodeText, CryptoError, MemberKeys, RecoveryCode, RevokerCode};
use futures::future::BoxFuture;
use rand::Rng;
use sync::draft::Chain;
use sync::random::rng;
use types::{Genesis, Secret};

use super::open::{Env, Loaded, abandon, load_from, prepare, taken};
use super::saved::{SavedState, bind_states, save_at};
use crate::client::Client;
use crate::client::commit::Method;
use crate::error::{ClientError, Refusal, Result, Unavailable};
use crate::keys::{Keys, Protection};
use crate::local::PENDING;
use crate::place::{CODES, Storage};
use crate::wallet::core::Core;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::members::devices;

/// Options for a new wallet.
pub struct CreateOptions {
    /// Name of this device, chosen by the user.
    pub device_name: String,
    /// Protection of the device's keys.
    pub protection: Protection,
    /// Whether to create a recovery code. Without one, losing the last device means losing the wallet.
    pub recovery_code: bool,
    /// Whether to create a revoker code, which can revoke devices and nothing else.
    pub revoker: bool,
    /// Residency region. It becomes the first byte of the wallet's id and cannot change.
    pub region: u8,
    /// Token from the cluster's operator. Empty if the cluster allows open registration.
    pub registration_token: String,
}

/// Omits the token, because it is a secret.
impl fmt::Debug for CreateOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { device_name, protection, region, .. } = self;
        write!(f, "CreateOptions({device_name:?}, {protection:?}, region {region})")
    }
}

impl CreateOptions {
    /// A wallet with a recovery code and no revoker code, in region 0, without a registration token.
    pub fn new(device_name: impl Into<String>, protection: Protection) -> Self {
        Self {
            device_name: device_name.into(),
            protection,
            recovery_code: true,
            revoker: false,
            region: 0,
            registration_token: String::new(),
        }
    }
}

/// Codes that the user must write down now. The SDK deletes them once the cluster has confirmed the wallet.
pub struct Codes {
    /// Recovers the wallet. `None` if the user declined a recovery code.
    pub recovery: Option<RecoveryCode>,
    /// Can revoke devices and nothing else.
    pub revoker: Option<RevokerCode>,
}

impl Codes {
    /// Encodes the codes as two lines: recovery code, revoker code. A missing code is an empty line.
    fn to_lines(&self) -> Secret {
        let recovery = self.recovery.as_ref().map(RecoveryCode::reveal);
        let revoker = self.revoker.as_ref().map(RevokerCode::reveal);
        let [recovery, revoker] =
            [&recovery, &revoker].map(|code| code.as_ref().map_or("", CodeText::as_str));
        Secret::new([recovery, "\n", revoker, "\n"].concat().into_bytes())
    }

    /// Parses the output of [`Codes::to_lines`].
    fn from_lines(lines: &Secret) -> Option<Self> {
        let mut lines = std::str::from_utf8(lines.expose()).ok()?.lines();
        let recovery = lines.next()?;
        let revoker = lines.next()?;
        let recovery = (!recovery.is_empty()).then(|| RecoveryCode::parse(recovery));
        let revoker = (!revoker.is_empty()).then(|| RevokerCode::parse(revoker));
        Some(Self { recovery: recovery.transpose().ok()?, revoker: revoker.transpose().ok()? })
    }
}

/// A wallet that the cluster does not have yet. Store its [codes](Self::codes), then [create](Self::create) it.
pub struct NewWallet {
    core: Core,
    codes: Option<Codes>,
    options: CreateOptions,
}

impl Client {
    /// Generates the keys, id and codes of a wallet. If an earlier creation in the same storage was interrupted,
    /// continues it with the same codes. If the options now ask for other codes or another region, it begins again,
    /// unless the earlier wallet has reached the cluster.
    ///
    /// Fails with [`crate::ProfileError`] if the storage cannot be used.
    pub async fn new_wallet(&self, storage: Storage, options: CreateOptions) -> Result<NewWallet> {
        NewWallet::begin(storage, Env::of(self), options).await
    }
}

impl NewWallet {
    /// The wallet's id.
    pub fn id(&self) -> types::WalletId {
        self.core.exchange.wallet()
    }

    /// The codes. `None` only if a version that stored no codes began this wallet; those that it showed are valid.
    pub fn codes(&self) -> Option<&Codes> {
        self.codes.as_ref()
    }

    /// The state that opens the wallet once it exists. Until then, [`Client::load`] fails with [`Refusal::NotActive`].
    pub fn save(&self) -> Result<SavedState> {
        let first = self.core.records().unconfirmed()?.ok_or_else(|| taken(&self.core))?;
        save_at(&self.core, 1, first.head.hash())
    }

    /// Like [`NewWallet::save`], bound to a context as by [`crate::SharedWallet::save_for`].
    pub fn save_for(&self, context: &[u8]) -> Result<SavedState> {
        bind_states(&self.core, context)?;
        self.save()
    }

    /// Builds and stores the first commit with its codes, or continues an interrupted creation.
    pub(crate) fn begin(
        storage: Storage,
        env: Env,
        options: CreateOptions,
    ) -> BoxFuture<'static, Result<Self>> {
        Box::pin(async move {
            let mut core = match load_from(storage, env, &options.protection)? {
                Loaded::Nothing(env) => return Self::generate(env, options).await,
                Loaded::Wallet(core) if core.records().seq() > 0 => return Err(taken(&core)),
                Loaded::Wallet(core) => *core,
            };

            if core.records().local.row(PENDING)?.is_some() {
                let codes = stored_codes(&core.exchange)?;
                let matches_options = codes.as_ref().is_some_and(|codes| {
                    codes.recovery.is_some() == options.recovery_code
                        && codes.revoker.is_some() == options.revoker
                        && core.exchange.wallet().region() == options.region
                });
                if matches_options || has_arrived(&mut core).await? {
                    return Ok(Self { core, codes, options });
                }
            }
            Self::generate(abandon(core)?, options).await
        })
    }

    /// Builds the first commit and stores it with its codes, before they are announced and sent.
    async fn generate(env: Env, options: CreateOptions) -> Result<Self> {
        let keys = Keys::generate(&options.protection)?;
        let codes = Codes {
            recovery: options.recovery_code.then(|| RecoveryCode::generate(&mut rng())),
            revoker: options.revoker.then(|| RevokerCode::generate(&mut rng())),
        };
        let mut chain = genesis(&keys.signer, &codes, options.region)?;
        let key = chain.rotate(&keys.signer, None)?;

        let mut core = prepare(env, keys, chain.membership.wallet())?;
        let exchange = &mut core.exchange;
        let records = &exchange.records;
        devices::name_this_device(records, &options.device_name)?;
        let lines = codes.to_lines();
        exchange.place.write(CODES, &records.local.cipher.encrypt_row(CODES, lines.expose())?)?;
        let changes = records.encrypt_changes(&records.unsent()?, &key, usize::MAX)?;
        let first = exchange.sign_and_store(chain, changes)?.draft.commit;

        if exchange.member.is_outside() {
            exchange.steps.clone().drive_setup(exchange.prepare_keys(&[])).await?;
            // With such a key, the device could never read the wallet.
            if exchange.decrypt(&first).is_err() {
                let problem = "its key agreement is wrong: it must return the x coordinate, by the encryption key";
                return Err(CryptoError::KeyUnavailable(problem.to_owned()).into());
            }
        }
        exchange.records.local.flush().await?;
        Ok(Self { core, codes: Some(codes), options })
    }

    /// Sends the first commit.
    pub(crate) fn send(self) -> BoxFuture<'static, Result<Core>> {
        let Self { mut core, options, .. } = self;
        let deadline = core.exchange.client.deadline();
        let steps = core.exchange.steps.clone();
        Box::pin(deadline.scope(steps.drive_setup(async move {
            let first = core.records().unconfirmed()?.ok_or_else(|| taken(&core))?;
            let exchange = &mut core.exchange;
            exchange.prepare_keys(&[]).await?;
            let outgoing = exchange.reopen(first)?;
            let method = Method::Create { token: &options.registration_token };
            let sent = exchange.send_by(method, outgoing, Policy::Immediate).await;

            if exchange.records.local.row(PENDING)?.is_none() {
                // The cluster has confirmed the wallet or refused it for good.
                exchange.place.remove_codes()?;
            }
            match sent.and_then(|outcome| outcome.into_accepted()) {
                Ok(true) => {}
                Err(error) if !error.is_conflict() => return Err(error),
                _ => return Err(Unavailable::Contended { attempts: 1 }.into()),
            }

            // An interrupted creation used the name of that time.
            let this = devices::list(&exchange.records)?.into_iter().find(|device| device.this);
            if this.and_then(|device| device.name).as_ref() != Some(&options.device_name) {
                devices::name_this_device(&exchange.records, &options.device_name)?;
            }
            exchange.records.local.flush().await?;
            Ok(core)
        })))
    }
}

fn genesis(device: &dyn MemberKeys, codes: &Codes, region: u8) -> Result<Chain> {
    let recovery = codes.recovery.as_ref().map(RecoveryCode::member_keys);
    let revoker = codes.revoker.as_ref().map(RevokerCode::member_keys);
    let mut signers = vec![device];
    signers.extend(recovery.iter().chain(&revoker).map(|code| code as &dyn MemberKeys));

    let mut nonce = [0; 32];
    rng().fill_bytes(&mut nonce);
    let members = signers.iter().map(|keys| *keys.member()).collect();
    Ok(Chain::begin(&signers, Genesis { region, nonce, members })?)
}

/// Whether the cluster has the wallet, which is the case if it accepts the device.
async fn has_arrived(core: &mut Core) -> Result<bool> {
    let exchange = &mut core.exchange;
    let steps = exchange.steps.clone();
    let session =
        steps.drive_setup(async { Result::<_>::Ok(exchange.take_session().await) }).await?;
    if exchange.records.reload()? {
        // Another call has completed the creation, so a refusal is out of date.
        exchange.records.local.set_refused(false)?;
        return Err(taken(core));
    }
    match session {
        Err(ClientError::Refused(Refusal::NotActive(_))) => Ok(false),
        session => session.map(|_| true),
    }
}

/// Returns the codes of an interrupted creation, or `None` if an older version started it.
fn stored_codes(exchange: &Exchange) -> Result<Option<Codes>> {
    let file = exchange.place.read(CODES)?;
    let lines = file.and_then(|file| exchange.records.local.cipher.open_row(CODES, file.expose()));
    Ok(lines.and_then(|lines| Codes::from_lines(&lines)))
}

#[cfg(test)]
mod tests;
