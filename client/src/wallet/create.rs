//! Creates a wallet: the first commit contains the genesis, the first wallet key and the name of the device.
//!
//! The codes that were announced last are valid, no matter when the process was killed. The commit and its codes are
//! on disk before they are announced and sent, and both steps repeat until the cluster has confirmed the wallet.

use std::fmt;

use crypto::{DeviceKeys, MemberKeys, RecoveryCode, RevokerCode};
use futures::future::BoxFuture;
use rand::Rng;
use sync::draft::Chain;
use sync::random::rng;
use types::Genesis;

use super::{Codes, Env, Loaded, Protection, Storage, Wallet};
use crate::client::Client;
use crate::error::{ClientError, Refusal, Result, Unavailable};
use crate::local::PENDING;
use crate::profile::{self, Settings};

/// Row name under which the codes are encrypted.
const CODES: &str = "codes";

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

impl Wallet {
    /// Creates a wallet. `announce` receives the codes before the first request to the cluster.
    ///
    /// If an earlier call in the same profile was interrupted, this call completes that wallet and announces the same
    /// codes again. If the options now ask for other codes or another region, it creates a new wallet instead, unless
    /// the earlier one has already reached the cluster. If a version that stored no codes started the wallet,
    /// `announce` is not called, and the codes shown earlier are valid.
    ///
    /// Fails with [`crate::ProfileError`] if the storage cannot be used, and with [`ClientError::Refused`] and the
    /// code `registration` if the cluster requires a token; otherwise like [`Wallet::push`].
    pub async fn create(
        storage: Storage,
        settings: Settings,
        options: CreateOptions,
        announce: impl FnOnce(&Codes),
    ) -> Result<Self> {
        Self::create_in(storage, Env::new(settings, None)?, options, announce).await
    }

    /// As [`Wallet::create`], over the connections of `client`, which must lead to the cluster of `settings`. A back end
    /// that creates many wallets saves a TLS handshake for each.
    pub async fn create_with(
        client: Client,
        storage: Storage,
        settings: Settings,
        options: CreateOptions,
        announce: impl FnOnce(&Codes),
    ) -> Result<Self> {
        Self::create_in(storage, Env { settings, client, profile: None }, options, announce).await
    }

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
                Loaded::Nothing(env) => return Self::draft_creation(env, options),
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
            Self::draft_creation(wallet.abandon()?, options)
        })
    }

    /// Sends the first commit.
    fn finish_creation(mut self, options: &CreateOptions) -> BoxFuture<'_, Result<Self>> {
        Box::pin(async move {
            let Some(mut pending) = self.pending()? else { return Err(self.taken()) };
            let sent = self.send(&mut pending, &options.registration_token).await;
            if let (None, Some(profile)) = (self.local.row(PENDING)?, &self.profile) {
                // The cluster has confirmed the wallet or refused it for good.
                profile.remove_codes()?;
            }
            match sent {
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
            Ok(self)
        })
    }

    /// Whether the cluster has the wallet, which is the case if it accepts the device.
    async fn has_arrived(&mut self) -> Result<bool> {
        match self.take_session().await {
            Err(ClientError::Refused(Refusal::NotActive(_))) => Ok(false),
            session => {
                self.session = Some(session?);
                Ok(true)
            }
        }
    }

    /// Returns the codes of an interrupted creation, or `None` if an older version started it.
    fn codes(&self) -> Result<Option<Codes>> {
        let Some(profile) = &self.profile else { return Ok(None) };
        let file = profile.read(profile::CODES)?;
        let lines = file.and_then(|file| self.local.cipher.open_row(CODES, file.expose()));
        Ok(lines.and_then(|lines| Codes::from_lines(&lines)))
    }

    /// Builds the first commit and stores it with its codes, before they are announced and sent.
    fn draft_creation(env: Env, options: &CreateOptions) -> Result<(Self, Option<Codes>)> {
        let keys = DeviceKeys::generate(&mut rng());
        let codes = Codes {
            recovery: options.recovery_code.then(|| RecoveryCode::generate(&mut rng())),
            revoker: options.revoker.then(|| RevokerCode::generate(&mut rng())),
        };
        let recovery = codes.recovery.as_ref().map(RecoveryCode::member_keys);
        let revoker = codes.revoker.as_ref().map(RevokerCode::member_keys);
        let signers = [Some(&keys.member), recovery.as_ref(), revoker.as_ref()];
        let signers: Vec<_> =
            signers.into_iter().flatten().map(|member| member as &dyn MemberKeys).collect();
        let mut nonce = [0; 32];
        rng().fill_bytes(&mut nonce);
        let members = signers.iter().map(|keys| *keys.member()).collect();
        let genesis = Genesis { region: options.region, nonce, members };
        let mut chain = Chain::begin(&signers, genesis)?;
        let key = chain.rotate(&keys.member, None)?;

        let id = chain.membership.wallet();
        let mut wallet = Self::prepare(env, &options.protection, keys, id)?;
        wallet.members_mut().name_this_device(&options.device_name)?;
        if let Some(profile) = &wallet.profile {
            let lines = codes.to_lines();
            profile
                .write(profile::CODES, &wallet.local.cipher.encrypt_row(CODES, lines.expose())?)?;
        }
        let changes = wallet.local.encrypt_changes(&wallet.push_order()?, None, &key)?;
        wallet.draft(chain, changes)?;
        Ok((wallet, Some(codes)))
    }
}

#[cfg(test)]
mod tests;
