//! Pairing with a new device, on the existing one. docs/internals/formats/devices.md lists the messages.

use std::time::Duration;

use crypto::pairing::{Exchange, PairingNumber, PairingSecret};
use rand::RngExt;
use sync::draft::{Chain, RecordChanges, addition};
use sync::random::rng;
use types::layout::{Reader, Writer};
use types::limits::DIGIT_PAIRINGS_PER_HOUR;
use types::{Member, MemberId, MemberKind, Secret, SignedLink, link::LINK_TAG};

use crate::deadline::Deadline;
use crate::mailbox::{Channel, DEVICE_STEP, Mailbox, USER_STEP, tampered};
use crate::wallet::Wallet;
use crate::wallet::api::handles::Members;
use crate::{AccessError, Record, Usage, clock};

type Result<T> = std::result::Result<T, AccessError>;

/// Note with the times of the last pairings by digits.
const DIGIT_PAIRINGS: &str = "digit approvals";

/// A device that asks to join. Show the fields, and let the user compare them with its screen.
pub struct PairingRequest {
    /// The name that it has chosen, without control characters.
    pub name: String,
    /// Fingerprint of its keys.
    pub fingerprint: String,
    /// Without a camera: six digits, which must be equal on both devices.
    pub digits: Option<String>,
    member: Member,
    channel: Channel,
}

impl PairingRequest {
    /// Tells the new device that the user has said no.
    pub async fn decline(self) -> Result<()> {
        self.channel.cancel().await
    }

    /// A future that declines when it is awaited. Take it before [`crate::SharedWallet::pair`], to interrupt that call.
    pub fn cancellation(&self) -> impl Future<Output = Result<()>> + use<> {
        self.channel.clone().cancel()
    }

    /// Completes when the new device gives up. Await it while the user is asked.
    pub fn closed(&self) -> impl Future<Output = AccessError> + use<> {
        self.channel.clone().closed()
    }

    async fn receive(mut channel: Channel, digits: Option<String>) -> Result<Self> {
        let read = async {
            let request = channel.receive(DEVICE_STEP).await?;
            let mut request = Reader::new("request", request.expose());
            let name = crate::retry::printable(&request.text("name").map_err(tampered)?);
            let member = Member::parse(request.rest()).ok();
            let member = member.filter(|member| member.kind() == MemberKind::Device);
            Ok((name, member.ok_or(AccessError::Tampered)?))
        };
        let read = read.await;
        let (name, member) = channel.cancel_on_error(read).await?;
        Ok(Self { name, fingerprint: fingerprint(&member), digits, member, channel })
    }
}

impl Members<&mut Wallet> {
    /// Connects to the device that shows this [invitation](crate::Joining::invitation), which is then used up.
    pub async fn pairing_request(&mut self, invitation: &str) -> Result<PairingRequest> {
        match (PairingSecret::parse(invitation), PairingNumber::parse(invitation)) {
            (Ok(secret), _) => {
                let pairing = secret.pairing();
                let mailbox = self.open_mailbox(pairing.mailbox, rng().random(), false).await?;
                let channel = Channel::new(mailbox, pairing);
                self.wallet.release_during(PairingRequest::receive(channel, None)).await?
            }
            (_, Ok(number)) => {
                // An attempt without a session does not count.
                self.wallet.take_session().await?;
                self.count_digit_pairing()?;
                let exchange = Exchange::new(&mut rng(), number.mailbox());
                let commitment = Exchange::commitment(&exchange.public());
                let mut mailbox = self.open_mailbox(number.mailbox(), commitment, true).await?;
                let request = async {
                    let other = mailbox.receive(DEVICE_STEP).await?;
                    mailbox.send(exchange.public()).await?;
                    let (pairing, digits) = exchange.finish(&other).map_err(tampered)?;
                    PairingRequest::receive(Channel::new(mailbox, pairing), Some(digits)).await
                };
                self.wallet.release_during(request).await?
            }
            _ => Err(Usage::Code("compare it with the screen of the new device").into()),
        }
    }

    async fn open_mailbox(
        &mut self,
        id: [u8; 16],
        message: [u8; 32],
        by_digits: bool,
    ) -> Result<Mailbox> {
        let opened = self.wallet.in_session(move |client, session| {
            Box::pin(Mailbox::new(client, id).open(session, message, by_digits))
        });
        Ok(opened.await.inspect_err(|_| self.wallet.connection.set_session(None))?)
    }

    /// Adds the device, after the user has confirmed it. Returns its id. Fails with [`AccessError::Declined`] if that
    /// device has given up, and with [`AccessError::NoAnswer`] if it has gone.
    pub async fn pair(&mut self, mut request: PairingRequest) -> Result<MemberId> {
        let added = self.grant(&mut request).await;
        let id = request.member.id();
        request.channel.cancel_on_error(added).await?;
        let told = request.channel.send(b"added").await;
        if let Err(AccessError::Declined) = told {
            // It gave up after it had signed, and will never use its keys.
            self.revoke(id).await?;
        }
        told.map(|()| id)
    }

    async fn grant(&mut self, request: &mut PairingRequest) -> Result<()> {
        let PairingRequest { name, member, channel, digits, .. } = request;
        self.wallet.refresh_members().await?;
        self.wallet.committed_key().await?;
        self.wallet.mend_keys().await;
        let key = self.wallet.wallet_key()?;
        let known = self.wallet.known()?;
        let link = Chain::of(known)
            .next_link(self.wallet.device(), addition(member, &key)?)
            .encode()
            .map_err(tampered)?;
        let limit = self.wallet.client.deadline().left();
        let signature = self.wallet.member.signature(LINK_TAG, &link, limit).await?.encode();
        let grant = Writer::default().sized(&link).sized(&signature).sized(known.head.to_stored());
        let grant = self
            .wallet
            .links()?
            .iter()
            .fold(grant, |grant, link| grant.sized(link.to_stored()))
            .finish();
        let grant = channel.pairing.encrypt_grant(&mut rng(), member, &grant)?;
        channel.send(&grant).await?;

        let patience = if digits.is_some() { USER_STEP } else { DEVICE_STEP };
        let answer = self.wallet.release_during(channel.receive(patience)).await??;
        let signatures = [&signature, answer.expose()].concat();
        let link = SignedLink::parse(&link, &signatures).map_err(tampered)?;
        let name = Record::of_device(&member.id(), name).encode();
        let added = self.wallet.commit_directly(|known| {
            let mut chain = Chain::of(known);
            let mut changes = RecordChanges::default();
            chain.push(link.clone())?;
            let id = sync::record_id::new_after(known.head.head().seq);
            changes.add(&id, Some(Secret::new(name.to_vec())), Some(known), &key)?;
            Ok((chain, changes))
        });
        Ok(added.await.map_err(|error| match error.refusal_code() {
            Some("quota_full") => error.with_advice(
                "pairing has lower limits than the recovery code: add the device with that code",
            ),
            _ => error,
        })?)
    }

    /// The cluster has the same limit, but it could be the attacker.
    fn count_digit_pairing(&self) -> Result<()> {
        let mut times_s: Vec<u64> = self.wallet.local.note(DIGIT_PAIRINGS)?.unwrap_or_default();
        times_s.retain(|time_s| time_s.abs_diff(clock::now_s()) < 3600);
        if times_s.len() >= DIGIT_PAIRINGS_PER_HOUR {
            return Err(AccessError::TooManyApprovals);
        }
        times_s.push(clock::now_s());
        Ok(self.wallet.local.set_note(DIGIT_PAIRINGS, &times_s)?)
    }
}

impl Wallet {
    /// Awaits a future that does not need the wallet. If the wallet `shares`, other processes may change it meanwhile.
    pub(in crate::wallet) async fn release_during<T>(
        &mut self,
        wait: impl Future<Output = T>,
    ) -> Result<T> {
        if self.shares {
            self.place.release();
        }
        let result = wait.await;
        let deadline = Deadline::after(Duration::MAX);
        deadline.wait("another process holds the profile", self.resume_patiently()).await??;
        Ok(result)
    }
}

pub(super) fn fingerprint(member: &Member) -> String {
    crate::wallet::audit::compare::grouped(&member.id().as_bytes()[..8])
}
