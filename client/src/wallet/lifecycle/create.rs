//! Creates a wallet: the first commit contains the genesis, the first wallet key and the name of the device.
//!
//! The codes that were announced last are valid, no matter when the process was killed. The commit and its codes are
//! on disk before they are announced and sent, and both steps repeat until the cluster has confirmed the wallet.
//!
//! A second creation in the same profile treats a waiting one as interrupted. If it begins again, the first one fails.

use std::fmt;

use crypto::{CryptoError, MemberKeys, RecoveryCode, RevokerCode};
use futures::future::BoxFuture;
use rand::Rng;
use sync::draft::Chain;
use sync::random::rng;
use types::Genesis;

use crate::client::Client;
use crate::error::{ClientError, Refusal, Result, Unavailable};
use crate::keys::Keys;
use crate::local::PENDING;
use crate::place::CODES;
use crate::span::traced;
use crate::wallet::exchange::submit::{Outcome, Policy, Submission};
use crate::wallet::{Codes, Env, Loaded, Protection, SavedState, SharedWallet, Storage, Wallet};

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

/// A wallet that the cluster does not have yet. Store its [codes](Self::codes), then [create](Self::create) it.
pub struct NewWallet {
    wallet: Wallet,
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
        let (wallet, codes) = Wallet::prepare_creation(storage, Env::of(self), &options).await?;
        Ok(NewWallet { wallet, codes, options })
    }
}

impl NewWallet {
    /// The wallet's id.
    pub fn id(&self) -> types::WalletId {
        self.wallet.id()
    }

    /// The codes. `None` only if a version that stored no codes began this wallet; those that it showed are valid.
    pub fn codes(&self) -> Option<&Codes> {
        self.codes.as_ref()
    }

    /// The state that opens the wallet once it exists. Until then, [`Client::load`] fails with [`Refusal::NotActive`].
    pub fn save(&self) -> Result<SavedState> {
        let first = self.wallet.pending()?.ok_or_else(|| self.wallet.taken())?;
        self.wallet.save_at(1, first.commit.head.hash())
    }

    /// Like [`NewWallet::save`], bound to a context as by [`SharedWallet::save_for`].
    pub fn save_for(&self, context: &[u8]) -> Result<SavedState> {
        self.wallet.bind_states(context)?;
        self.save()
    }

    /// Sends the wallet to the cluster. Fails with the code `registration` if the cluster requires a token; otherwise
    /// like [`SharedWallet::push`].
    pub async fn create(self) -> Result<SharedWallet> {
        let deadline = self.wallet.client.deadline();
        let creation = deadline.scope(self.wallet.finish_creation(&self.options));
        Ok(traced("create", creation, ClientError::code).await?.into_shared())
    }
}

impl Wallet {
    pub(crate) async fn create_in(
        storage: Storage,
        env: Env,
        options: CreateOptions,
        announce: impl FnOnce(&Codes),
    ) -> Result<Self> {
        let (wallet, codes) = Self::prepare_creation(storage, env, &options).await?;
        if let Some(codes) = &codes {
            announce(codes);
        }
        wallet.finish_creation(&options).await
    }

    /// Builds and stores the first commit with its codes, or continues an interrupted creation.
    fn prepare_creation(
        storage: Storage,
        env: Env,
        options: &CreateOptions,
    ) -> BoxFuture<'_, Result<(Self, Option<Codes>)>> {
        Box::pin(async move {
            let mut wallet = match Self::load_from(storage, env, &options.protection)? {
                Loaded::Nothing(env) => return Self::draft_creation(env, options).await,
                Loaded::Wallet(wallet) if wallet.known.is_some() => return Err(wallet.taken()),
                Loaded::Wallet(wallet) => *wallet,
            };
            if wallet.local.row(PENDING)?.is_some() {
                let codes = wallet.codes()?;
                let matches_options = codes.as_ref().is_some_and(|codes| {
                    codes.recovery.is_some() == options.recovery_code
                        && codes.revoker.is_some() == options.revoker
                        && wallet.id().region() == options.region
                });
                if matches_options || wallet.has_arrived().await? {
                    return Ok((wallet, codes));
                }
            }
            Self::draft_creation(wallet.abandon()?, options).await
        })
    }

    /// Sends the first commit.
    fn finish_creation(mut self, options: &CreateOptions) -> BoxFuture<'_, Result<Self>> {
        Box::pin(self.steps.clone().drive_setup(async move {
            let Some(mut pending) = self.pending()? else { return Err(self.taken()) };
            self.prepare_keys(&[]).await?;
            let submission = Submission::new(&self.client, Policy::IMMEDIATE);
            let sent = self.send(&mut pending, &options.registration_token, &submission).await;
            if self.local.row(PENDING)?.is_none() {
                // The cluster has confirmed the wallet or refused it for good.
                self.place.remove_codes()?;
            }
            match sent.and_then(Outcome::into_result) {
                Err(error) if error.is_conflict() => {
                    return Err(Unavailable::Contended { attempts: 1 }.into());
                }
                sent => sent?,
            }
            // An interrupted creation used the name of that time.
            let this = self.members().list()?.into_iter().find(|device| device.this);
            if this.and_then(|device| device.name).as_ref() != Some(&options.device_name) {
                self.members_mut().name_this_device(&options.device_name)?;
            }
            self.local.flush().await?;
            Ok(self)
        }))
    }

    /// Whether the cluster has the wallet, which is the case if it accepts the device.
    async fn has_arrived(&mut self) -> Result<bool> {
        let session = self
            .steps
            .clone()
            .drive_setup(async { Result::<_>::Ok(self.take_session().await) })
            .await?;
        if self.reload()? {
            // Another call has completed the creation, so a refusal is out of date.
            self.local.set_refused(false)?;
            return Err(self.taken());
        }
        match session {
            Err(ClientError::Refused(Refusal::NotActive(_))) => Ok(false),
            session => session.map(|_| true),
        }
    }

    /// Returns the codes of an interrupted creation, or `None` if an older version started it.
    fn codes(&self) -> Result<Option<Codes>> {
        let file = self.place.read(CODES)?;
        let lines = file.and_then(|file| self.local.cipher.open_row(CODES, file.expose()));
        Ok(lines.and_then(|lines| Codes::from_lines(&lines)))
    }

    /// Builds the first commit and stores it with its codes, before they are announced and sent.
    async fn draft_creation(env: Env, options: &CreateOptions) -> Result<(Self, Option<Codes>)> {
        let keys = Keys::generate(&options.protection)?;
        let codes = Codes {
            recovery: options.recovery_code.then(|| RecoveryCode::generate(&mut rng())),
            revoker: options.revoker.then(|| RevokerCode::generate(&mut rng())),
        };
        let recovery = codes.recovery.as_ref().map(RecoveryCode::member_keys);
        let revoker = codes.revoker.as_ref().map(RevokerCode::member_keys);
        let on_paper = recovery.iter().chain(&revoker).map(|member| member as &dyn MemberKeys);
        let signers: Vec<_> =
            [&keys.signer as &dyn MemberKeys].into_iter().chain(on_paper).collect();
        let mut nonce = [0; 32];
        rng().fill_bytes(&mut nonce);
        let members = signers.iter().map(|keys| *keys.member()).collect();
        let genesis = Genesis { region: options.region, nonce, members };
        let mut chain = Chain::begin(&signers, genesis)?;
        let key = chain.rotate(&keys.signer, None)?;

        let id = chain.membership.wallet();
        let mut wallet = Self::prepare(env, keys, id)?;
        wallet.members_mut().name_this_device(&options.device_name)?;
        let lines = codes.to_lines();
        wallet.place.write(CODES, &wallet.local.cipher.encrypt_row(CODES, lines.expose())?)?;
        let changes =
            wallet.local.encrypt_changes(&wallet.push_order()?, None, &key, usize::MAX)?;
        let first = wallet.draft(chain, changes)?.commit;
        if wallet.member.is_outside() {
            wallet.steps.clone().drive_setup(wallet.prepare_keys(&[])).await?;
        }
        // With such a key, the device could never read the wallet.
        if wallet.member.is_outside() && wallet.decrypt(&first).is_err() {
            let problem = "its key agreement is wrong: it must return the x coordinate, by the encryption key";
            return Err(CryptoError::KeyUnavailable(problem.to_owned()).into());
        }
        wallet.local.flush().await?;
        Ok((wallet, Some(codes)))
    }
}

#[cfg(test)]
mod tests;
