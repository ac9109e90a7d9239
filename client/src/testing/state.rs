//! The wallets, sessions and mailboxes of the cluster in memory.

use std::collections::HashMap;

use bytes::Bytes;
use crypto::dpop;
use http::{HeaderName, HeaderValue, header::DATE};
use proto::v1;
use time::{OffsetDateTime, format_description::well_known::Rfc2822};
use tokio::sync::watch;
use tonic::Status;
use types::prefer::Prefer;
use types::{
    Challenge, ChallengeUse, Commit, MemberId, MemberSignature, Rejection, SignedLink, WalletId,
};

use super::call::{Call, lost, malformed, refuse};
use super::commits::{self, reject};
use super::wallet_state::{PullContents, WalletState};
use crate::clock;

pub(super) const LEADER: &str = "https://node1:7000";

type Tamper = Box<dyn FnMut(&mut PullContents) + Send>;
type Result<T> = std::result::Result<T, Status>;

/// The member that has opened a session.
#[derive(Clone, Copy)]
pub(super) struct Reader {
    wallet: WalletId,
    member: MemberId,
    /// The preferences of its present call.
    prefer: Prefer,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) wallets: HashMap<WalletId, WalletState>,
    /// By token.
    sessions: HashMap<String, Reader>,
    /// By mailbox and number.
    mail: HashMap<(Bytes, u32), Bytes>,
    /// Wakes all watches.
    pub(crate) changes: watch::Sender<()>,
    pub(super) is_unreachable: bool,
    pub(super) responses_to_lose: usize,
    /// If set, an outage begins with the next commit. With `true`, the cluster still stores that commit.
    pub(super) interruption: Option<bool>,
    pub(crate) quirks: Quirks,
}

/// Behaviour that only the client's own tests ask for.
#[derive(Default)]
pub(crate) struct Quirks {
    pub(crate) tamper: Option<Tamper>,
    pub(crate) sends_all_entries: bool,
    /// Links that the cluster lists beyond the head, as after a restore.
    pub(crate) journal: Vec<SignedLink>,
    pub(crate) ends_streams: bool,
    pub(crate) clock_offset_s: i64,
}

impl State {
    pub(super) fn set_reachable(&mut self, is_reachable: bool) {
        self.is_unreachable = !is_reachable;
        self.changes.send_replace(());
    }

    /// A commit that is stored already succeeds again, without an effect.
    pub(crate) fn push(&mut self, commit: &Commit, may_create: bool) -> Result<v1::PushReply> {
        let (id, hash) = (commit.head.head().wallet, commit.head.hash());
        let before = self.wallets.get(&id);
        if before.is_none() && !may_create {
            return Err(reject(&Rejection::NotFound));
        }
        if !before.is_some_and(|wallet| wallet.heads.iter().any(|head| head.hash() == hash)) {
            let accepted = commits::check(before, commit)?;
            let before = self.wallets.remove(&id);
            self.wallets.insert(id, WalletState::after(before, commit, accepted));
            self.quirks.journal.retain(|link| link.link().n >= commit.head.head().links);
            self.changes.send_replace(());
        }
        Ok(v1::PushReply {
            seq: commit.head.head().seq,
            head: hash.as_bytes().to_vec().into(),
            leader: LEADER.to_owned(),
            receipt: None,
        })
    }

    pub(super) fn pull(
        &mut self,
        reader: Reader,
        request: &v1::PullRequest,
    ) -> Result<Vec<v1::PullReply>> {
        if reader.wallet.as_bytes()[..] != request.wallet[..] {
            return Err(refuse("other_wallet", "the session is for another wallet"));
        }
        let mut contents =
            self.wallet_of(reader)?.pull(request, reader.prefer, self.quirks.sends_all_entries);
        if let Some(tamper) = &mut self.quirks.tamper {
            tamper(&mut contents);
        }
        Ok(contents.into_frames())
    }

    /// Returns the next pull of a watch, if one is due, and advances `held` to its head.
    pub(super) fn follow(
        &mut self,
        reader: Reader,
        held: &mut v1::PullRequest,
        is_first: bool,
    ) -> Result<Option<Vec<v1::PullReply>>> {
        if self.is_unreachable || (self.quirks.ends_streams && !is_first) {
            return Err(lost());
        }
        let head = *self.wallet_of(reader)?.heads.last().expect("a wallet has a head");
        if !is_first && head.hash().as_bytes()[..] == held.head[..] {
            return Ok(None);
        }
        let frames = self.pull(reader, held)?;
        (held.seq, held.links) = (head.head().seq, head.head().links);
        held.head = head.hash().as_bytes().to_vec().into();
        Ok(Some(frames))
    }

    /// The wallet of a reader that still has access.
    pub(super) fn wallet_of(&self, reader: Reader) -> Result<&WalletState> {
        let wallet =
            self.wallets.get(&reader.wallet).ok_or_else(|| reject(&Rejection::NotFound))?;
        if wallet.membership.erased() {
            return Err(reject(&Rejection::Erased));
        }
        let member = wallet.membership.active(&reader.member);
        member.map(|_| wallet).ok_or_else(|| reject(&Rejection::MemberInactive))
    }

    pub(super) fn challenge(&self) -> v1::ChallengeReply {
        let (nonce, cluster) = (vec![7; 32].into(), vec![9; 16].into());
        v1::ChallengeReply { nonce, cluster, expires: self.now_s() + 60 }
    }

    /// Opens at least one session: for the wallet of a device, or for each wallet of a code.
    pub(super) fn open_sessions(&mut self, request: &v1::OpenRequest) -> Result<Vec<v1::Session>> {
        let challenge = Challenge::parse(&request.challenge).map_err(malformed)?;
        let member = challenge.member;
        let signature: [u8; 64] = request.signature[..].try_into().map_err(malformed)?;
        let signature = MemberSignature { member, signature };
        let mut sessions = Vec::new();
        for (id, WalletState { membership, .. }) in &self.wallets {
            let Some(active) = membership.active(&member) else { continue };
            let locator = active.member.locator().map_or(&[][..], |it| &it.as_bytes()[..]);
            let is_meant = match challenge.usage {
                ChallengeUse::Session => challenge.wallet == *id,
                ChallengeUse::Recovery => !membership.erased(),
            };
            if is_meant
                && locator == &request.locator[..]
                && crypto::verify_challenge(&active.member, &challenge, &signature).is_ok()
            {
                let token = format!("token{}", self.sessions.len());
                self.sessions.insert(
                    token.clone(),
                    Reader { wallet: *id, member, prefer: Prefer::default() },
                );
                let (wallet, data_centres) = (id.as_bytes().to_vec().into(), Vec::new());
                sessions.push(v1::Session { token, expires: u64::MAX, wallet, data_centres });
            }
        }
        if sessions.is_empty() {
            return Err(refuse("denied", "no active member of a wallet held here signed this"));
        }
        Ok(sessions)
    }

    pub(super) fn authenticate(&self, call: &Call) -> Result<Reader> {
        let token = call.header("authorization").trim_start_matches("DPoP ");
        let subject = dpop::Request { method: "POST", uri: call.path(), token };
        if let Err(problem) = dpop::check(call.header("dpop"), &subject, self.now_s()) {
            let mut status = refuse("proof", problem);
            status.metadata_mut().as_mut().extend(self.date());
            return Err(status);
        }
        let reader =
            self.sessions.get(token).ok_or_else(|| refuse("session", "unknown session"))?;
        Ok(Reader { prefer: Prefer::parse(call.header(Prefer::HEADER)), ..*reader })
    }

    /// Each message of a mailbox is written once.
    pub(super) fn deliver(&mut self, request: v1::SendRequest) -> Result<v1::Delivered> {
        let v1::SendRequest { mailbox, number, message } = request;
        if *self.mail.entry((mailbox, number)).or_insert_with(|| message.clone()) != message {
            return Err(refuse("mailbox", "the code was used before; start again"));
        }
        Ok(v1::Delivered {})
    }

    pub(super) fn receive(&self, request: &v1::ReceiveRequest) -> v1::ReceiveReply {
        let message = self.mail.get(&(request.mailbox.clone(), request.number));
        v1::ReceiveReply { message: message.cloned().unwrap_or_default() }
    }

    /// The header by which a client corrects its clock.
    pub(super) fn date(&self) -> Option<(HeaderName, HeaderValue)> {
        let now = OffsetDateTime::from_unix_timestamp(self.now_s().try_into().ok()?).ok()?;
        Some((DATE, now.format(&Rfc2822).ok()?.parse().ok()?))
    }

    fn now_s(&self) -> u64 {
        clock::now_s().saturating_add_signed(self.quirks.clock_offset_s)
    }
}
