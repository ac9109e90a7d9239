//! The wallet's part of the audit log: who did what and when, and proofs of that.
//!
//! Proofs are texts that `holdfast audit verify-receipt` checks offline.

use std::collections::BTreeMap;

use prost::Message;
use proto::v1;
use types::{MemberId, RecordId};

use crate::client::Reply;
use crate::error::{ClientError, Result};
use crate::fetch::FOR_HISTORY;
use crate::wallet::exchange::Exchange;

/// Maximum number of records in a request for their writers.
const WRITERS_MAX: usize = 512;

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

/// A commit by the word of the cluster.
pub(crate) struct Committed {
    /// `None` for the last of the commits that have expired.
    pub(crate) signer: Option<MemberId>,
    /// When the cluster accepted it, in Unix milliseconds.
    pub(crate) time_ms: u64,
}

/// Pulls, and lists the actions on this wallet, oldest first. If plain writes have expired, one action of `cluster`
/// stands in the place of the last one, and says so.
pub(crate) async fn history(exchange: &mut Exchange) -> Result<Vec<Action>> {
    exchange.pull().await?;
    let last_seq = exchange.records.seq();
    let one_line = |text: String| text.replace(char::is_control, " ");

    let mut actions = Vec::new();
    let mut from = 0;
    let mut may_learn = true;
    while from <= last_seq {
        let mut page = next_actions(exchange, &mut from).await?;
        page.retain(|action| action.seq <= last_seq);
        for v1::Action { id, seq, head, time_ms, actor, action } in page {
            if may_learn && seq > 0 && exchange.records.local.find_head(seq)?.is_none() {
                Box::pin(exchange.learn_heads(FOR_HISTORY)).await?;
                may_learn = false;
            }
            let known = exchange.records.local.find_head(seq)?;
            actions.push(Action {
                id: hex::encode(id),
                seq,
                time_ms,
                actor: one_line(actor),
                action: one_line(action),
                is_known: known.is_some_and(|known| known.as_bytes() == &head[..]),
            });
        }
    }
    Ok(actions)
}

/// Returns the proof that an action is in the audit log. It reveals this action and no other.
pub(crate) async fn prove(exchange: &mut Exchange, action: &Action) -> Result<String> {
    let request = v1::ProveRequest {
        wallet: exchange.wallet().as_bytes().to_vec().into(),
        seq: action.seq,
        id: hex::decode(&action.id).unwrap_or_default().into(),
    };
    let proof: v1::SignedText = ask(exchange, "/holdfast.v1.Audit/Prove", request).await?;
    Ok(proof.text)
}

/// The commits from number `from` on. Expired and healed ones are missing, and older nodes name none.
pub(crate) async fn commits(
    exchange: &mut Exchange,
    mut from: u64,
) -> Result<BTreeMap<u64, Committed>> {
    let last_seq = exchange.records.seq();
    let mut commits = BTreeMap::new();
    while from <= last_seq {
        let actions = match next_actions(exchange, &mut from).await {
            Err(error) if is_unimplemented(&error) => break,
            actions => actions?,
        };
        for v1::Action { seq, actor, time_ms, .. } in actions {
            let signer = actor.strip_prefix("member ").and_then(|id| id.parse().ok());
            // The commit of a head comes first. Later actions have only found that head.
            if signer.is_some() || actor == "cluster" {
                commits.entry(seq).or_insert(Committed { signer, time_ms });
            }
        }
    }
    Ok(commits)
}

/// The members that wrote records, by the word of the cluster. Older nodes name none.
pub(crate) async fn writers(
    exchange: &mut Exchange,
    ids: &[RecordId],
) -> Result<BTreeMap<RecordId, MemberId>> {
    let mut writers = BTreeMap::new();
    for ids in ids.chunks(WRITERS_MAX) {
        let request = v1::WritersRequest {
            wallet: exchange.wallet().as_bytes().to_vec().into(),
            records: ids.iter().map(|id| id.as_bytes().to_vec().into()).collect(),
        };
        let reply: v1::WritersReply =
            match ask(exchange, "/holdfast.v1.Audit/Writers", request).await {
                Err(error) if is_unimplemented(&error) => break,
                reply => reply?,
            };
        for (id, member) in ids.iter().zip(&reply.members) {
            writers.extend(MemberId::parse(member).ok().map(|member| (*id, member)));
        }
    }
    Ok(writers)
}

/// Fetches a page of actions, and moves `from` beyond it.
async fn next_actions(exchange: &mut Exchange, from: &mut u64) -> Result<Vec<v1::Action>> {
    let wallet = exchange.wallet().as_bytes().to_vec().into();
    let request = v1::HistoryRequest { wallet, from: *from };
    let page: v1::HistoryReply = ask(exchange, "/holdfast.v1.Audit/History", request).await?;

    let end = page.actions.last().map(|action| action.seq).filter(|end| end >= from);
    *from = end.map_or(u64::MAX, |end| end.saturating_add(1));
    Ok(if end.is_some() { page.actions } else { Vec::new() })
}

async fn ask<R: Reply + Message + Default + 'static>(
    exchange: &mut Exchange,
    path: &'static str,
    request: impl Message + Clone + 'static,
) -> Result<R> {
    let reply = exchange.ask(path, request).await;
    reply.map_err(|error| exchange.explain_refusal(error))
}

fn is_unimplemented(error: &ClientError) -> bool {
    error.code().eq_ignore_ascii_case("unimplemented")
}
