//! Pairing with an existing device, on the new one.
//!
//! It learns the wallet and its head from the existing device, and accepts from the cluster only a state that
//! continues this head. So the cluster can neither substitute a wallet nor roll it back.
//!
//! It stores that head before it signs. From then on, any pull finishes the pairing once the cluster has the device.

use crypto::pairing::{Exchange as KeyExchange, PairingNumber, PairingSecret};
use crypto::{CodeText, MemberKeys};
use sync::random::rng;
use types::layout::{Reader, Writer};
use types::{Membership, PublicKey, SignedHead, SignedLink, link::LINK_TAG};

use super::open::{Env, Loaded, interrupted_recovery, prepare};
use super::vacancy::Vacancy;
use crate::keys::{Keys, Protection};
use crate::mailbox::{Channel, DEVICE_STEP, INVITATION, Mailbox, USER_STEP, tampered};
use crate::place::{Place, Storage};
use crate::wallet::core::Core;
use crate::wallet::exchange::pull::require_first_head;
use crate::wallet::members::pairing::fingerprint;
use crate::{AccessError, Client, ClientError, Scope, Settings, Unavailable, Usage};

type Result<T> = std::result::Result<T, AccessError>;

/// Options for a device that asks to be paired.
#[derive(Debug)]
pub struct JoinOptions {
    /// Name of this device, chosen by the user.
    pub device_name: String,
    /// Protection of the device's keys.
    pub protection: Protection,
    /// The records that it stores.
    pub scope: Scope,
    /// Whether the user types a short code and compares six digits, for lack of a camera.
    pub by_digits: bool,
}

/// A device that waits to be paired: show the invitation, [`connect`](Self::connect), [`open`](Self::open).
pub struct Joining {
    env: Env,
    vacancy: Vacancy,
    options: JoinOptions,
    keys: Keys,
    invitation: CodeText,
    mailbox: Mailbox,
    /// Set once both devices are connected.
    channel: Option<Channel>,
    has_begun: bool,
}

impl Client {
    /// Generates the keys of a new device and its invitation. Sends nothing.
    pub fn join(&self, storage: Storage, options: JoinOptions) -> Result<Joining> {
        Joining::begin_in(storage, Env::of(self), options)
    }
}

impl Joining {
    /// [`Client::join`] over new connections.
    pub fn begin(storage: Storage, settings: Settings, options: JoinOptions) -> Result<Self> {
        Self::begin_in(storage, Env::new(settings)?, options)
    }

    fn begin_in(storage: Storage, env: Env, options: JoinOptions) -> Result<Self> {
        let Loaded::Nothing(env) = interrupted_recovery(storage.clone(), env, &options.protection)?
        else {
            return Err(Usage::Unfinished("a recovery").into());
        };
        let vacancy = Vacancy::release(storage, env.place)?;
        let env = Env { place: Place::Memory, ..env };
        let (invitation, id) = if options.by_digits {
            let number = PairingNumber::generate(&mut rng());
            (number.reveal(), number.mailbox())
        } else {
            let secret = PairingSecret::generate(&mut rng());
            (secret.reveal(), secret.pairing().mailbox)
        };
        let mailbox = Mailbox::new(&env.client, id);
        let keys = Keys::generate(&options.protection)?;
        Ok(Self {
            env,
            vacancy,
            options,
            keys,
            invitation,
            mailbox,
            channel: None,
            has_begun: false,
        })
    }

    /// The text to show, also as a QR code. It works once, for ten minutes.
    pub fn invitation(&self) -> &str {
        self.invitation.as_str()
    }

    /// The fingerprint that the existing device shows too.
    pub fn fingerprint(&self) -> String {
        fingerprint(self.keys.signer.member())
    }

    /// Waits for the other device, once. If this returns six digits, finish only if the user sees the same ones there.
    pub async fn connect(&mut self) -> Result<Option<String>> {
        self.env.client.deadline().scope(self.exchange()).await
    }

    async fn exchange(&mut self) -> Result<Option<String>> {
        // A second exchange would be a second chance for an attacker.
        if std::mem::replace(&mut self.has_begun, true) {
            return Err(AccessError::NoAnswer);
        }
        let first = self.mailbox.receive(INVITATION).await?;
        let (pairing, digits) = match PairingSecret::parse(self.invitation()) {
            Ok(secret) => (secret.pairing(), None),
            Err(_) => {
                let exchange = KeyExchange::new(&mut rng(), self.mailbox.id);
                self.mailbox.send(exchange.public()).await?;
                let other = self.mailbox.receive(DEVICE_STEP).await?;
                if first[..] != KeyExchange::commitment(&other) {
                    return Err(AccessError::Tampered);
                }
                let (pairing, digits) = exchange.finish(&other).map_err(tampered)?;
                (pairing, Some(digits))
            }
        };
        let request = Writer::default()
            .text(&self.options.device_name)
            .bytes(self.keys.signer.member().encode());
        let mut channel = Channel::new(self.mailbox.clone(), pairing);
        channel.send(&request.finish()).await?;
        self.channel = Some(channel);
        Ok(digits)
    }

    /// A future that tells the other device that this one gives up, when it is awaited. Take it after
    /// [`connect`](Self::connect), and await it if the user says no or interrupts [`open`](Self::open).
    pub fn cancellation(&self) -> impl Future<Output = Result<()>> + use<> {
        let channel = self.channel();
        async { channel?.cancel().await }
    }

    /// Completes when the other device gives up. Await it while the user compares the digits.
    pub fn closed(&self) -> impl Future<Output = AccessError> + use<> {
        let channel = self.channel();
        async {
            match channel {
                Ok(channel) => channel.closed().await,
                Err(error) => error,
            }
        }
    }

    fn channel(&self) -> Result<Channel> {
        Ok(self.channel.clone().ok_or(Usage::Unfinished("the connection to the other device"))?)
    }

    /// Waits up to two minutes for the user's confirmation on the other device, and loads the wallet.
    pub(crate) async fn admit(self) -> Result<Core> {
        self.env.client.deadline().scope(self.become_member()).await
    }

    async fn become_member(self) -> Result<Core> {
        let mut channel = self.channel()?;
        let Self { env, vacancy, options, keys, .. } = self;
        let signed = async {
            let grant = channel.receive(USER_STEP).await?;
            let deadline = env.client.deadline();
            // The grant begins with the sender's point.
            keys.signer
                .prepare(grant.expose().get(..PublicKey::LEN).unwrap_or_default(), deadline.left())
                .await?;
            let grant =
                channel.pairing.open_grant(&keys.signer, grant.expose()).map_err(tampered)?;
            let link = Reader::new("grant", grant.expose()).sized("link").map_err(tampered)?;
            let signature = keys.signer.signature(LINK_TAG, link, deadline.left()).await?.encode();
            let head = accept(&signature, grant.expose()).map_err(tampered)?;
            let env = Env { place: vacancy.claim().await?, ..env };
            let core = prepare(env, keys, head.head().wallet)?;
            core.records().note_scope(options.scope)?;
            require_first_head(core.records(), &head)?;
            core.records().local.flush().await?;
            Ok((core, signature))
        };
        let signed = signed.await;
        let (mut core, signature) = channel.cancel_on_error(signed).await?;

        let steps = core.exchange.steps.clone();
        let joined = steps.drive_setup(async move {
            let added = async {
                channel.send(&signature).await?;
                // The commit can wait for a failover.
                channel.receive(USER_STEP).await
            };
            let added = added.await;
            channel.cancel_on_error(added).await?;

            core.exchange.pull().await.map_err(after_admission)?;
            core.records().local.flush().await?;
            Ok(core)
        });
        joined.await
    }
}

/// Corrects an error that would let the user believe that nothing has changed, and join again.
fn after_admission(error: ClientError) -> ClientError {
    let ClientError::Unavailable(Unavailable::NotDone { seconds, last }) = error else {
        return error;
    };
    let last = format!("{}{last}", Unavailable::HALF_PAIRED);
    Unavailable::Unknown { seconds, last }.into()
}

/// Verifies link, chain and head of a grant. Returns the head. `signature` is this device's, of the link.
fn accept(
    signature: &[u8],
    grant: &[u8],
) -> std::result::Result<SignedHead, Box<dyn std::error::Error>> {
    let mut grant = Reader::new("grant", grant);
    let link = grant.sized("link")?;
    // Only a link that adds this device takes its signature as the second.
    let link = SignedLink::parse(link, &[grant.sized("signature")?, signature].concat())?;
    let head = SignedHead::from_stored(grant.sized("head")?)?;
    let mut chain = Vec::new();
    while grant.remaining() > 0 {
        chain.push(SignedLink::from_stored(grant.sized("chain")?)?);
    }
    chain.push(link);
    let members = Membership::after(None, &chain).map_err(|(_, why)| why)?;
    chain.iter().try_for_each(|link| crypto::verify_link(&members, link))?;
    crypto::verify_head(&members, &head)?;
    Ok(head)
}
