//! The wallet's part of the audit log: who did what, proofs of that, and receipts of pushes.
//!
//! Proofs and receipts are texts that `holdfast audit verify-receipt` checks offline.

use std::collections::BTreeMap;

use prost::Message;
use proto::v1;
use types::MemberId;

use crate::client::Reply;
use crate::error::Result;
use crate::fetch::FOR_HISTORY;
use crate::wallet::api::handles::AuditTrail;

/// One action on a wallet, as the cluster has recorded it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Action {
    /// The token of its leaf in the audit log, in hex.
    pub id: String,
    /// Sequence number of the head that it made or found.
    pub seq: u64,
    /// By the cluster's clock, in Unix milliseconds.
    pub time_ms: u64,
    /// `member` and its id in hex, `account`, `stranger`, or the name of staff.
    pub actor: String,
    /// In words.
    pub action: String,
    /// Whether its head is one that this device has verified. If not, the device must pull, or the cluster has
    /// another history.
    pub is_known: bool,
}

impl AuditTrail<'_> {
    /// Pulls, and lists the actions on this wallet, oldest first. If plain writes have expired, one action of `cluster`
    /// stands in the place of the last one, and says so.
    pub async fn history(&mut self) -> Result<Vec<Action>> {
        self.wallet.refresh().await?;
        let last = self.wallet.known()?.head.head().seq;
        let mut actions = Vec::new();
        let (mut from, mut may_learn) = (0, true);
        let line = |text: String| text.replace(char::is_control, " ");
        while from <= last {
            let page = self.next_actions(&mut from).await?;
            for v1::Action { id, seq, head, time_ms, actor, action } in
                page.into_iter().filter(|action| action.seq <= last)
            {
                if may_learn && seq > 0 && self.wallet.local.find_head(seq)?.is_none() {
                    Box::pin(self.wallet.learn_heads(FOR_HISTORY)).await?;
                    may_learn = false;
                }
                let known = self.wallet.local.find_head(seq)?;
                let is_known = known.is_some_and(|known| known.as_bytes() == &head[..]);
                let (id, actor, action) = (hex::encode(id), line(actor), line(action));
                actions.push(Action { id, seq, time_ms, actor, action, is_known });
            }
        }
        Ok(actions)
    }

    /// The signers of the heads from number `from` on, by the word of the cluster. Older nodes name none.
    pub(in crate::wallet) async fn signers(
        &mut self,
        mut from: u64,
    ) -> Result<BTreeMap<u64, MemberId>> {
        let (last, mut signers) = (self.wallet.known()?.head.head().seq, BTreeMap::new());
        while from <= last {
            let actions = match self.next_actions(&mut from).await {
                Err(error) if error.code().eq_ignore_ascii_case("unimplemented") => break,
                actions => actions?,
            };
            for v1::Action { seq, actor, .. } in actions {
                // The commit of a head comes first. Later actions have only found that head.
                if let Some(Ok(member)) = actor.strip_prefix("member ").map(str::parse) {
                    signers.entry(seq).or_insert(member);
                }
            }
        }
        Ok(signers)
    }

    /// Fetches a page of actions, and moves `from` beyond it.
    async fn next_actions(&mut self, from: &mut u64) -> Result<Vec<v1::Action>> {
        let request =
            v1::HistoryRequest { wallet: self.wallet.id().as_bytes().to_vec().into(), from: *from };
        let page: v1::HistoryReply =
            self.ask_in_session("/holdfast.v1.Audit/History", request).await?;
        let end = page.actions.last().map(|action| action.seq).filter(|end| end >= from);
        *from = end.map_or(u64::MAX, |end| end.saturating_add(1));
        Ok(if end.is_some() { page.actions } else { Vec::new() })
    }

    /// Returns the proof that an action is in the audit log. It reveals this action and no other.
    pub async fn prove(&mut self, action: &Action) -> Result<String> {
        let request = v1::ProveRequest {
            wallet: self.wallet.id().as_bytes().to_vec().into(),
            seq: action.seq,
            id: hex::decode(&action.id).unwrap_or_default().into(),
        };
        Ok(self.ask_in_session::<v1::SignedText>("/holdfast.v1.Audit/Prove", request).await?.text)
    }

    /// Asks for a signed receipt with every further commit.
    pub fn request_receipts(&mut self) {
        self.wallet.connection.request_receipts();
    }

    /// Returns the receipts since the last call, oldest first.
    pub fn take_receipts(&mut self) -> Vec<String> {
        self.wallet.connection.take_receipts()
    }

    pub(in crate::wallet) async fn ask_in_session<R: Reply + Message + Default + 'static>(
        &mut self,
        path: &'static str,
        request: impl Message + Clone + 'static,
    ) -> Result<R> {
        let reply = self.wallet.ask(path, request).await;
        reply.map_err(|error| self.wallet.explain_refusal(error))
    }
}
