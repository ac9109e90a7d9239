//! Approval of a new device, on the existing one. docs/formats/devices.md lists the messages.

use rand::RngExt;
use seal::MemberKeys;
use seal::approval::{Exchange, Pairing, PairingNumber, PairingSecret};
use sync::draft::{Chain, RecordChanges, addition};
use sync::random::rng;
use types::hash::signed_message;
use types::layout::{Reader, Writer};
use types::limits::DIGIT_APPROVALS_PER_HOUR;
use types::{Member, MemberId, MemberKind, MemberSignature, Secret, SignedLink, link::LINK_TAG};

use super::{Wallet, records::new_id};
use crate::mailbox::{Mailbox, tampered};
use crate::{AccessError, Record, Usage, clock};

type Result<T> = std::result::Result<T, AccessError>;

/// Note with the times of the last approvals by digits.
const DIGIT_APPROVALS: &str = "digit approvals";

/// A device that asks to join. Show the fields, and let the user compare them with its screen.
pub struct ApprovalRequest {
    /// The name that it has chosen, without control characters.
    pub name: String,
    /// Fingerprint of its keys.
    pub fingerprint: String,
    /// Without a camera: six digits, which must be equal on both devices.
    pub digits: Option<String>,
    member: Member,
    mailbox: Mailbox,
    pairing: Pairing,
}

impl ApprovalRequest {
    /// Tells the new device that the user has said no.
    pub async fn decline(mut self) -> Result<()> {
        self.mailbox.send_sealed(&self.pairing, &[]).await
    }
}

impl Wallet {
    /// Connects to the device that shows this [invitation](crate::Joining::invitation), which is then used up.
    pub async fn approval_request(&mut self, invitation: &str) -> Result<ApprovalRequest> {
        let (mut mailbox, pairing, digits) =
            match (PairingSecret::parse(invitation), PairingNumber::parse(invitation)) {
                (Ok(secret), _) => {
                    let pairing = secret.pairing();
                    let mut mailbox = Mailbox::new(&self.client, pairing.mailbox);
                    mailbox.open(&self.take_session().await?, rng().random(), false).await?;
                    (mailbox, pairing, None)
                }
                (_, Ok(number)) => {
                    let (session, mut mailbox) =
                        (self.take_session().await?, Mailbox::new(&self.client, number.mailbox()));
                    self.count_digit_approval()?;
                    let exchange = Exchange::new(&mut rng(), mailbox.id);
                    mailbox.open(&session, Exchange::commitment(&exchange.public()), true).await?;
                    let other = mailbox.receive().await?;
                    mailbox.send(exchange.public()).await?;
                    let (pairing, digits) = exchange.finish(&other).map_err(tampered)?;
                    (mailbox, pairing, Some(digits))
                }
                _ => return Err(Usage::Code("compare it with the screen of the new device").into()),
            };
        let request = mailbox.receive_sealed(&pairing).await?;
        let mut request = Reader::new("request", request.expose());
        let name = crate::retry::printable(&request.text("name").map_err(tampered)?);
        let member =
            Member::parse(request.rest()).ok().filter(|member| member.kind() == MemberKind::Device);
        let member = member.ok_or(AccessError::Tampered)?;
        Ok(ApprovalRequest {
            name,
            fingerprint: fingerprint(&member),
            digits,
            member,
            mailbox,
            pairing,
        })
    }

    /// Adds the device, after the user has confirmed it. Returns its id.
    pub async fn approve(&mut self, mut request: ApprovalRequest) -> Result<MemberId> {
        let added = self.grant(&mut request).await;
        let told = request
            .mailbox
            .send_sealed(&request.pairing, if added.is_ok() { b"added" } else { b"" })
            .await;
        added.and(told).map(|()| request.member.id())
    }

    async fn grant(&mut self, request: &mut ApprovalRequest) -> Result<()> {
        let ApprovalRequest { name, member, mailbox, pairing, .. } = request;
        self.finish_revocation().await?;
        self.refresh().await?;
        if self.known()?.membership.rotation_due() {
            self.push().await?;
        }
        let (key, known) = (self.wallet_key()?, self.known()?);
        let link = Chain::of(known)
            .next_link(self.device(), addition(member, &key)?)
            .encode()
            .map_err(tampered)?;
        let signature = sign_link(&self.member, &link)?;
        let grant = Writer::default().sized(&link).sized(&signature).sized(known.head.to_stored());
        let grant = self
            .local
            .links()?
            .iter()
            .fold(grant, |grant, link| grant.sized(link.to_stored()))
            .finish();
        mailbox.send_sealed(pairing, &pairing.seal_grant(&mut rng(), member, &grant)?).await?;

        let signatures = [&signature, mailbox.receive_sealed(pairing).await?.expose()].concat();
        let link = SignedLink::parse(&link, &signatures).map_err(tampered)?;
        let name = Record::of_device(&member.id(), name).encode();
        let added = self.commit_directly(|known| {
            let (mut chain, mut changes) = (Chain::of(known), RecordChanges::default());
            chain.push(link.clone())?;
            changes.add(&new_id(), Some(Secret::new(name.to_vec())), Some(known), &key)?;
            Ok((chain, changes))
        });
        Ok(added.await?)
    }

    /// The cluster has the same limit, but it could be the attacker.
    fn count_digit_approval(&self) -> Result<()> {
        let mut times_s: Vec<u64> = self.local.note(DIGIT_APPROVALS)?.unwrap_or_default();
        times_s.retain(|time_s| time_s.abs_diff(clock::now_s()) < 3600);
        if times_s.len() >= DIGIT_APPROVALS_PER_HOUR {
            return Err(AccessError::TooManyApprovals);
        }
        times_s.push(clock::now_s());
        Ok(self.local.set_note(DIGIT_APPROVALS, &times_s)?)
    }
}

/// One of the two signatures of the link.
pub(super) fn sign_link(keys: &dyn MemberKeys, link: &[u8]) -> Result<Vec<u8>> {
    let signature = keys.sign(&mut rng(), &signed_message(LINK_TAG, link))?;
    Ok(MemberSignature { member: keys.id(), signature }.encode())
}

pub(super) fn fingerprint(member: &Member) -> String {
    super::compare::grouped(&member.id().as_bytes()[..8])
}
