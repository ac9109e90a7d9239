//! The history of a wallet: records actions, lists them for members, and proves them.
//!
//! A push brings its activity in its own entry. Other actions are a command of their own.

use std::sync::Arc;
use std::time::Duration;

use audit::activity::{Activity, token};
use audit::evidence::{self, RECEIPT};
use crypto::Session;
use futures::StreamExt;
use prost::Message;
use proto::admin::{MemberFacts, WalletFacts};
use proto::peer::task_request::Task;
use proto::peer::{ActivityList, HistoryTask, NoteTask};
use proto::v1::error_detail::Retry;
use proto::v1::{Action, HistoryReply, HistoryRequest, ProveRequest};
use rand::RngExt;
use store::command::{SystemCommand, WalletStep};
use store::formats::AUDIT_LEVEL;
use tokio::time::{Instant, sleep, timeout};
use types::{
    Commit, GroupId, LinkPayload, Locator, Member, MemberId, Rejection, Right, SignedHead, WalletId,
};

use crate::admission::rate::{KeyedRate, Rate};
use crate::context::members::{check_known, distinct};
use crate::context::{Context, check_owner};
use crate::error::{Result, ServiceError};
use crate::keys::Keys;
use crate::logs::AuditLog;

mod erasure;
mod writers;

/// Actions in one answer, unless one head has more.
const PAGE: usize = 256;
/// Links that an activity names.
const LINKS_MAX: usize = 16;
/// Time for which a recovery waits for its leaf. Clients wait a second for the session.
const RECOVERY_WAITS: Duration = Duration::from_millis(400);
/// Time for which a node then keeps trying.
const NOTE_TRIED: Duration = Duration::from_secs(3600);
/// Actions without a commit that a node records for one actor and wallet. They never expire.
const NOTES: Rate = Rate { burst: 32, every: Duration::from_secs(3600) };

/// A commit in words. It names nothing that the server does not see anyway.
pub(super) fn describe(commit: &Commit) -> String {
    let mut parts = Vec::from_iter(commit.is_healing().then(|| "return lost changes".to_owned()));
    parts.extend(commit.links.iter().take(LINKS_MAX).map(|link| match &link.link().payload {
        LinkPayload::Genesis(_) => "create the wallet".to_owned(),
        LinkPayload::Rotate(_) => "change the key".to_owned(),
        LinkPayload::Add(add) => format!("add {} {}", kind_text(&add.member), add.member.id()),
        LinkPayload::Revoke(revoke) => format!("revoke {}", revoke.member),
        LinkPayload::MinSuite(_) => "raise the minimum suite".to_owned(),
        LinkPayload::Erase => "ask for erasure".to_owned(),
    }));
    let counts = [
        ("change members", commit.links.len().saturating_sub(LINKS_MAX), "time"),
        ("write", commit.envelopes.len(), "record"),
        ("delete", commit.removed.len(), "record"),
    ];
    let counts = counts.into_iter().filter(|(_, count, _)| *count > 0);
    parts.extend(counts.map(|(verb, count, noun)| {
        format!("{verb} {count} {noun}{}", if count == 1 { "" } else { "s" })
    }));
    if parts.is_empty() { "change nothing".to_owned() } else { parts.join(", ") }
}

fn kind_text(member: &Member) -> String {
    if member.is_reader() { "reader".to_owned() } else { member.kind().to_string() }
}

/// Whether this text is from [`describe`], for a commit that neither heals nor has links.
pub(crate) fn is_plain_write(action: &str) -> bool {
    ["write ", "delete ", "change nothing"].iter().any(|start| action.starts_with(start))
}

/// Records the actions on wallets, and gives evidence of them.
pub struct History {
    cx: Arc<Context>,
    keys: Arc<Keys>,
    log: Arc<AuditLog>,
    notes: KeyedRate<(WalletId, String)>,
}

impl History {
    pub(crate) fn new(cx: Arc<Context>, keys: Arc<Keys>, log: Arc<AuditLog>) -> Self {
        Self { cx, keys, log, notes: KeyedRate::per_key(NOTES) }
    }

    /// Counts an action against the budget of its actor, so no actor can hide the actions of another one.
    pub(crate) fn admit_note(&self, wallet: WalletId, actor: &str) -> Result<()> {
        let taken = self.notes.take((wallet, actor.to_owned()), Instant::now().into_std());
        taken.map_err(|wait| ServiceError::too_fast("actions on this wallet", wait))
    }

    /// Adds an action to a wallet's history. A retry repeats the random `id`.
    pub(crate) async fn note(
        &self,
        wallet: WalletId,
        actor: &str,
        id: u64,
        action: &str,
    ) -> Result<()> {
        let note = NoteTask { id, action: action.to_owned() };
        let here = self.note_here(wallet, actor.to_owned(), note.clone());
        self.cx.at_wallet(wallet, actor, Task::Note(note), here).await
    }

    pub(crate) async fn note_here(
        &self,
        wallet: WalletId,
        actor: String,
        NoteTask { id, action }: NoteTask,
    ) -> Result<()> {
        let group = self.cx.group_of(&wallet)?;
        let reader = self.cx.read(group).await?;
        check_owner(&reader, &wallet)?;
        check_known(reader.membership(wallet)?.as_ref())?;
        let head = reader.wallet(wallet)?.ok_or(Rejection::NotFound)?.head;
        let wrapped = reader.data_key(wallet)?.ok_or(Rejection::Erased)?;
        let cipher = self.keys.open_cipher(wallet, &wrapped).await?;
        let seq = head.head().seq;
        let leaves = reader.audit_size()?;
        let activity = Activity { group, leaves, time_ms: self.cx.clock.now_ms(), actor, action };
        let (activity, leaf) = cipher.encrypt_activity(&activity, seq, &head.hash());
        let step = WalletStep::Note { seq, id: id.max(1), activity, leaf };
        self.cx.submit_repeatable(group, SystemCommand::Wallet(wallet, step)).await.map(drop)
    }

    async fn note_patiently(&self, wallets: &[WalletId], actor: &str, action: &str) {
        for wallet in wallets {
            // The history shows this actor at least once an hour, and the action itself is not refused.
            if self.admit_note(*wallet, actor).is_err() {
                continue;
            }
            let began = Instant::now();
            let id = kms::rng().random();
            while let Err(error) = self.note(*wallet, actor, id, action).await {
                if error.code().retry() == Retry::Never
                    || began.elapsed() > NOTE_TRIED
                    || self.cx.node.failed().is_some()
                {
                    tracing::warn!(%error, action, "the history of a wallet lacks this action");
                    break;
                }
                sleep(Duration::from_secs(1)).await;
            }
        }
    }

    /// Records that a recovery code or recovery passphrase has opened wallets. The owner's recovery is more urgent than
    /// its leaf.
    pub(crate) async fn note_recovery(self: &Arc<Self>, wallets: Vec<WalletId>, member: MemberId) {
        if self.cx.node.level() >= AUDIT_LEVEL {
            let this = Arc::clone(self);
            let noted = tokio::spawn(async move {
                let actor = format!("member {member}");
                this.note_patiently(&wallets, &actor, "open the wallet without a device").await
            });
            let _ = timeout(RECOVERY_WAITS, noted).await;
        }
    }

    /// Records an attempt at a recovery passphrase in the background, so that its time does not show that the wallet
    /// exists.
    pub(crate) fn note_attempt(self: &Arc<Self>, locator: Locator) {
        if self.cx.node.level() >= AUDIT_LEVEL {
            let this = Arc::clone(self);
            tokio::spawn(async move {
                let searches = [locator, locator.concealed()].map(|it| this.cx.search(it));
                let mut answers = futures::stream::select_all(searches);
                let mut found = Vec::new();
                while let Some(answer) = answers.next().await {
                    match answer {
                        Ok(memberships) => found.extend(memberships),
                        Err(error) => {
                            tracing::warn!(%error, "the history of a wallet may lack an attempt at its passphrase")
                        }
                    }
                }
                let wallets: Vec<_> = distinct(found).iter().map(|it| it.wallet()).collect();
                this.note_patiently(&wallets, "stranger", "try a passphrase").await
            });
        }
    }

    async fn activities(
        &self,
        session: &Session,
        wallet: &[u8],
        from: u64,
    ) -> Result<(Vec<Action>, ActivityList)> {
        let wallet = WalletId::parse(wallet)?;
        self.cx.readable_group(session, &wallet)?;
        let task = HistoryTask { member: session.member.as_bytes().to_vec().into(), from };
        let here = self.history_here(wallet, task.clone());
        let list = self.cx.at_wallet(wallet, "", Task::History(task), here).await?;
        let actions: Result<_, _> = list.actions.iter().cloned().map(Action::decode).collect();
        let broken = |error: prost::DecodeError| {
            ServiceError::broken("read the history from another node", &error)
        };
        Ok((actions.map_err(broken)?, list))
    }

    /// Lists a page of a wallet's actions for one of its members.
    pub async fn list(&self, session: &Session, request: &HistoryRequest) -> Result<HistoryReply> {
        Ok(HistoryReply {
            actions: self.activities(session, &request.wallet, request.from).await?.0,
        })
    }

    pub(crate) async fn history_here(
        &self,
        wallet: WalletId,
        task: HistoryTask,
    ) -> Result<ActivityList> {
        let reader = self.cx.read(self.cx.group_of(&wallet)?).await?;
        let cipher = self.keys.cipher_for(&reader, wallet, MemberId::parse(&task.member)?).await?;
        let list = move || {
            let mut found = Vec::new();
            for (seq, encrypted) in reader.activities(wallet, task.from, PAGE)? {
                let head = reader.head_hash(wallet, seq)?.ok_or(ServiceError::Broken)?.hash;
                let (Activity { time_ms, actor, action, .. }, place) =
                    cipher.open_activity(&encrypted, seq, &head)?;
                let id = token(&place.opening).to_vec().into();
                let head = head.as_bytes().to_vec().into();
                found.push((Action { id, seq, head, time_ms, actor, action }, place));
            }
            found.sort_by_key(|(action, _)| (action.seq, action.time_ms));
            let (actions, places) = found
                .into_iter()
                .map(|(action, place)| (action.encode_to_vec().into(), place))
                .unzip();
            Ok(ActivityList { actions, places })
        };
        self.cx.run_blocking(list).await
    }

    /// Proves that an action is in the audit log.
    pub async fn prove_action(&self, session: &Session, request: &ProveRequest) -> Result<String> {
        let (actions, list) = self.activities(session, &request.wallet, request.seq).await?;
        let (_, place) = actions
            .iter()
            .zip(list.places)
            .find(|(action, _)| action.id == request.id)
            .ok_or(Rejection::NotFound)?;
        Ok(self.log.prove(place).await?.to_string())
    }

    /// The receipt of a stored push, at its leader. `None` if it erased the wallet, has expired, or is older than format
    /// level 6.
    pub(super) async fn receipt(&self, head: &SignedHead) -> Result<Option<String>> {
        let wallet = head.head().wallet;
        let seq = head.head().seq;
        let signer = self.log.log_signer().await?;
        let group = self.cx.group_of(&wallet)?;
        let reader = self.cx.node.replica(group)?;
        check_owner(&reader, &wallet)?;
        let Some((wrapped, encrypted)) =
            reader.data_key(wallet)?.zip(reader.push_activity(wallet, seq)?)
        else {
            return Ok(None);
        };
        let cipher = self.keys.open_cipher(wallet, &wrapped).await?;
        let (_, place) = cipher.open_activity(&encrypted, seq, &head.hash())?;
        let proof = if GroupId(place.group) == group {
            self.log.prove_at_once(&reader, &signer, place).await?
        } else {
            self.log.prove(place).await?
        };
        let position = reader.position()?.ok_or(ServiceError::Broken)?;
        let data_centres = self.cx.node.data_centres_with(group, position.index).await;
        let data_centres = data_centres.ok_or(ServiceError::Unknown)?;
        let facts = [
            (
                "raft_position",
                format!("group {group}, term {}, index {}", position.term, position.index),
            ),
            ("data_centres", Vec::from_iter(data_centres).join(", ")),
        ];
        Ok(Some(evidence::sign(&signer, RECEIPT, &facts, &[proof])))
    }

    pub(crate) async fn inspect(&self, wallet: WalletId) -> Result<WalletFacts> {
        self.cx.at_wallet(wallet, "", Task::Inspect(true), self.inspect_here(wallet)).await
    }

    pub(crate) async fn inspect_here(&self, wallet: WalletId) -> Result<WalletFacts> {
        let reader = self.cx.read(self.cx.group_of(&wallet)?).await?;
        check_owner(&reader, &wallet)?;
        let members = reader.membership(wallet)?.ok_or(Rejection::NotFound)?;
        if members.erased() {
            return Ok(WalletFacts { state: "erased".into(), ..WalletFacts::default() });
        }
        let row = reader.wallet(wallet)?.ok_or(Rejection::NotFound)?;
        let has_device =
            members.active_members().any(|state| state.member.may(Right::ChangeRecords));
        let facts = |state: &types::MemberState| MemberFacts {
            id: state.id.as_bytes().to_vec(),
            kind: kind_text(&state.member),
            active: state.is_active(),
        };
        Ok(WalletFacts {
            state: if has_device { "active" } else { "no_devices" }.into(),
            members: members.members().iter().map(facts).collect(),
            records: row.records,
            bytes: row.bytes,
            seq: row.head.head().seq,
            created_ms: row.created_ms,
            updated_ms: row.updated_ms,
        })
    }
}
