//! Pairing with a new device, on the existing one. docs/internals/formats/devices.md lists the messages.

use std::time::Duration;

use crypto::pairing::{Exchange as KeyExchange, PairingNumber, PairingSecret};
use rand::RngExt;
use sync::draft::{Chain, RecordChanges, addition};
use sync::random::rng;
use types::layout::{Reader, Writer};
use types::limits::DIGIT_PAIRINGS_PER_HOUR;
use types::{Member, MemberId, MemberKind, Secret, SignedLink, link::LINK_TAG};

use super::lost::mend_keys;
use super::revocation::revoke;
use crate::deadline::Deadline;
use crate::mailbox::{Channel, DEVICE_STEP, Mailbox, USER_STEP, tampered};
use crate::wallet::audit::compare::grouped;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::policy::Policy;
use crate::wallet::records::Records;
use crate::{AccessError, Record, Usage, clock};

type Result<T> = std::result::Result<T, AccessError>;

/// Note with the times of the last pairings by digits.
const DIGIT_PAIRINGS: &str = "digit approvals";
/// Outside keys outlast an interrupted pairing, and a wallet admits the same keys only once.
const KNOWN_KEYS: Usage = Usage::Invalid(
    "the wallet has admitted this device's keys before: delete its profile with the keys, and pair it again",
);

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

/// Connects to the device that shows this [invitation](crate::Joining::invitation), which is then used up.
pub(crate) async fn pairing_request(
    exchange: &mut Exchange,
    invitation: &str,
) -> Result<PairingRequest> {
    match (PairingSecret::parse(invitation), PairingNumber::parse(invitation)) {
        (Ok(secret), _) => {
            let pairing = secret.pairing();
            let mailbox = open_mailbox(exchange, pairing.mailbox, rng().random(), false).await?;
            let request = PairingRequest::receive(Channel::new(mailbox, pairing), None);
            resume_after(exchange, request).await?
        }
        (_, Ok(number)) => {
            // An attempt without a session does not count.
            exchange.take_session().await?;
            count_digit_pairing(&exchange.records)?;

            let keys = KeyExchange::new(&mut rng(), number.mailbox());
            let commitment = KeyExchange::commitment(&keys.public());
            let mut mailbox = open_mailbox(exchange, number.mailbox(), commitment, true).await?;
            let request = async {
                let other = mailbox.receive(DEVICE_STEP).await?;
                mailbox.send(keys.public()).await?;
                let (pairing, digits) = keys.finish(&other).map_err(tampered)?;
                PairingRequest::receive(Channel::new(mailbox, pairing), Some(digits)).await
            };
            resume_after(exchange, request).await?
        }
        _ => Err(Usage::Code("compare it with the screen of the new device").into()),
    }
}

/// Adds the device, after the user has confirmed it. Returns its id. Fails with [`AccessError::Declined`] if that
/// device has given up, and with [`AccessError::NoAnswer`] if it has gone.
pub(crate) async fn pair(exchange: &mut Exchange, mut request: PairingRequest) -> Result<MemberId> {
    let added = Box::pin(add_device(exchange, &mut request)).await;
    request.channel.cancel_on_error(added).await?;

    let id = request.member.id();
    let told = request.channel.send(b"added").await;
    if let Err(AccessError::Declined) = told {
        // It gave up after it had signed, and will never use its keys.
        revoke(exchange, id).await?;
    }
    told.map(|()| id)
}

async fn add_device(exchange: &mut Exchange, request: &mut PairingRequest) -> Result<()> {
    exchange.pull_members().await?;
    if exchange.known()?.membership.member(&request.member.id()).is_some() {
        return Err(KNOWN_KEYS.into());
    }
    exchange.committed_key().await?;
    mend_keys(exchange).await;
    let key = exchange.wallet_key()?;
    let link = sign_with_new_device(exchange, request, &key).await?;

    let name = Record::of_device(&request.member.id(), &request.name).encode();
    let build = |exchange: &mut Exchange| {
        let known = exchange.known()?.clone();
        let mut chain = Chain::of(&known);
        chain.push(link.clone())?;
        let mut changes = RecordChanges::default();
        let id = sync::record_id::new_after(known.head.head().seq);
        changes.add(&id, Some(Secret::new(name.to_vec())), Some(&known), &key)?;
        exchange.sign(chain, changes).map(Some)
    };
    match exchange.commit(Policy::Merging, build).await {
        Ok(_) => Ok(()),
        Err(error) if error.refusal_code() == Some("quota_full") => {
            let advice =
                "pairing has lower limits than the recovery code: add the device with that code";
            Err(error.with_advice(advice).into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Sends the new device its link with the wallet's head and chain. Returns the link with the signatures of both.
async fn sign_with_new_device(
    exchange: &mut Exchange,
    request: &mut PairingRequest,
    key: &crypto::WalletKey,
) -> Result<SignedLink> {
    let PairingRequest { member, channel, digits, .. } = request;
    let known = exchange.known()?.clone();
    let link = Chain::of(&known).next_link(exchange.device(), addition(member, key)?);
    let link = link.encode().map_err(tampered)?;
    let limit = exchange.client.deadline().left();
    let signature = exchange.member.signature(LINK_TAG, &link, limit).await?.encode();

    let mut grant = Writer::default().sized(&link).sized(&signature).sized(known.head.to_stored());
    for link in exchange.records.links()? {
        grant = grant.sized(link.to_stored());
    }
    let grant = channel.pairing.encrypt_grant(&mut rng(), member, &grant.finish())?;
    channel.send(&grant).await?;

    let patience = if digits.is_some() { USER_STEP } else { DEVICE_STEP };
    let answer = resume_after(exchange, channel.receive(patience)).await??;
    SignedLink::parse(&link, &[&signature, answer.expose()].concat()).map_err(tampered)
}

async fn open_mailbox(
    exchange: &mut Exchange,
    id: [u8; 16],
    message: [u8; 32],
    by_digits: bool,
) -> Result<Mailbox> {
    let opened = exchange.in_session(move |client, session| {
        Box::pin(Mailbox::new(client, id).open(session, message, by_digits))
    });
    Ok(opened.await.inspect_err(|_| exchange.connection.set_session(None))?)
}

/// The cluster has the same limit, but it could be the attacker.
fn count_digit_pairing(records: &Records) -> Result<()> {
    let mut times_s: Vec<u64> = records.local.note(DIGIT_PAIRINGS)?.unwrap_or_default();
    times_s.retain(|time_s| time_s.abs_diff(clock::now_s()) < 3600);
    if times_s.len() >= DIGIT_PAIRINGS_PER_HOUR {
        return Err(AccessError::TooManyApprovals);
    }
    times_s.push(clock::now_s());
    Ok(records.local.set_note(DIGIT_PAIRINGS, &times_s)?)
}

/// Awaits a future that does not need the wallet, and then any process that has taken the directory meanwhile.
pub(crate) async fn resume_after<T>(
    exchange: &mut Exchange,
    wait: impl Future<Output = T>,
) -> Result<T> {
    let result = wait.await;
    let deadline = Deadline::after(Duration::MAX);
    deadline.wait("another process holds the profile", exchange.resume_patiently()).await??;
    Ok(result)
}

pub(crate) fn fingerprint(member: &Member) -> String {
    grouped(&member.id().as_bytes()[..8])
}
