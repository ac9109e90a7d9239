//! Creates wallets and moves their heads.
//!
//! Only `Create` and `Heal` make a wallet that is missing here, even from a healing commit. Otherwise a push could bypass
//! the registration policy.
//!
//! The leader validates a commit, then proposes it. A rejection that depends on the stored state is only final
//! after a second validation on a state that a majority has confirmed, because a deposed leader may not know yet
//! that it was deposed. A valid commit needs no such confirmation: the state machine compares the states again.

use std::sync::Arc;
use std::time::Instant;

use audit::activity::Activity;
use bytes::Bytes;
use proto::v1::PushReply;
use store::formats::{AUDIT_LEVEL, READER_LEVEL, REGISTER_LEVEL, is_large};
use store::{Command, Reader, Reply};
use types::link::LinkPayload;
use types::{
    CheckedCommit, Ciphertext, Commit, CommitRefused, GroupId, HeadHash, Member, Rejection,
    WalletId,
};

use super::Wallets;
use super::contender::Contender;
use super::head_cache::Covered;
use super::history::describe;
use super::race::NOT_ITS_TURN;
use super::turns::CallId;
use super::validate::{Valid, validate};
use crate::context::check_owner;
use crate::error::{Result, ServiceError};
use crate::keys::cipher::WalletCipher;
use crate::keys::unfinished::Unfinished;

/// Smaller commits to smaller wallets need no blocking pool: validation takes well under a millisecond.
const LIGHT_BYTES: usize = 64 << 10;
const LIGHT_LINKS: usize = 2;
/// See [`LIGHT_BYTES`]. New links need the size of the stored ones.
const LIGHT_CHAIN: u32 = 64;
/// See [`LIGHT_BYTES`]. The root covers every record, but that of a cached wallet is computed from the changed buckets.
pub(super) const LIGHT_RECORDS: u32 = 512;

/// A commit that follows from the state in `reader`.
struct Validated {
    valid: Box<Valid>,
    reader: Reader,
    /// The wrapped data key, if the wallet exists.
    wrapped: Option<Ciphertext>,
}

/// A commit that is ready for the log.
struct Encrypted {
    command: Command,
    covered: Arc<Covered>,
    /// Whether the data key of a new wallet lacks the part of a seal.
    is_partial: bool,
    /// The actor, if the commit erases the wallet.
    erased_by: Option<String>,
    contender: Contender,
    /// Whether the record of a passphrase may have to go after the commit.
    ends_passphrase: bool,
}

impl Wallets {
    /// Creates a wallet, or restores one that is missing here from a healing commit.
    ///
    /// Fails with [`ServiceError::Registration`] without a valid token, else like [`Wallets::push`].
    pub async fn create(&self, commit: Commit, token: &str) -> Result<PushReply> {
        if !self.invitations.admits(token, &commit.head.head().wallet).await? {
            return Err(ServiceError::Registration);
        }
        if commit.head.head().seq != 1 && !commit.is_healing() {
            return Err(ServiceError::malformed(
                "a wallet begins with head 1, or is healed with all heads between",
            ));
        }
        self.commit(commit, true).await
    }

    /// Moves the head of a wallet forward. A retry has no further effect and returns the same answer.
    ///
    /// [`ServiceError::NotLeader`] names the leader. After [`ServiceError::Unknown`], retry with the same commit
    /// only. Each rule that a commit can break has its own code.
    pub async fn push(
        &self,
        commit: Commit,
        wants_receipt: bool,
        call: CallId,
    ) -> Result<PushReply> {
        if wants_receipt {
            self.cx.node.require_level(AUDIT_LEVEL).await?;
        }
        let head = commit.head;
        let mut reply = self.commit_call(commit, false, call).await?;
        if wants_receipt {
            // The push is stored, so the same request asks for the receipt again.
            reply.receipt =
                Box::pin(self.history.receipt(&head)).await.map_err(|_| ServiceError::Unknown)?;
        }
        Ok(reply)
    }

    /// Adds a commit to its wallet, on the leader of the wallet's group.
    pub(crate) async fn commit(&self, commit: Commit, may_create: bool) -> Result<PushReply> {
        self.commit_call(commit, may_create, None).await
    }

    async fn commit_call(
        &self,
        commit: Commit,
        may_create: bool,
        call: CallId,
    ) -> Result<PushReply> {
        let wallet = commit.head.head().wallet;
        let group = self.cx.led_group(&wallet).await?;
        let began = Instant::now();
        let commit = self.admit(commit).await?;
        let result = self.compete(group, Arc::clone(&commit), may_create, call, began).await;
        match &result {
            Ok(_) => self.call_turns.note_win(&commit, call),
            Err(error) => Box::pin(self.note_failure(group, &commit, call, error)).await,
        }
        result
    }

    /// Validates a commit, and proposes it unless another member has its turn.
    async fn compete(
        &self,
        group: GroupId,
        commit: Arc<CheckedCommit>,
        may_create: bool,
        call: CallId,
        began: Instant,
    ) -> Result<PushReply> {
        let wallet = commit.head.head().wallet;
        let mut validated = self.validate(group, &commit, may_create).await?;
        if let Some(contender) = validated.as_ref().map(|validated| validated.valid.contender)
            && !self.has_turn(&commit, contender, call)
        {
            if body_bytes(&commit) > LIGHT_BYTES || commit.is_healing() {
                return Err(NOT_ITS_TURN);
            }
            Box::pin(self.await_turn(&commit, contender, call)).await?;
            validated = Box::pin(self.validate(group, &commit, may_create)).await?;
        }
        let Some(validated) = validated else {
            self.cx.metrics.repeated.inc();
            return Ok(reply(commit.head.head().seq, commit.head.hash()));
        };
        if let Err(full) = self.cx.check_room(group)
            && !is_remedy(&commit)
            && !validated.valid.only_deletes(&validated.reader, &commit)?
        {
            return Err(full);
        }
        self.check_budget(&validated.reader, &commit)?;
        // Taken after validation, because strangers could otherwise use up a wallet's permits. Commits with links
        // need no permit, so a device that floods its wallet cannot prevent its own revocation.
        let _permit = commit.links.is_empty().then(|| self.pushes.take(wallet)).transpose()?;
        let encrypted = self.encrypt(commit, validated).await?;
        self.propose(group, wallet, encrypted, began).await
    }

    fn check_budget(&self, reader: &Reader, commit: &Commit) -> Result<()> {
        let head = commit.head.head();
        let heads = head.seq - 1 - commit.between.len() as u64..head.seq;
        let (has_links, quota_bytes) = (!commit.links.is_empty(), reader.policy()?.wallet_bytes);
        let admitted =
            self.budget.admit(head.wallet, heads, has_links, quota_bytes, Instant::now());
        admitted.map_err(|wait| ServiceError::too_fast("commits to this wallet", wait))
    }

    /// Checks the rules that do not depend on the wallet: the shape of the commit and the format level.
    async fn admit(&self, commit: Commit) -> Result<Arc<CheckedCommit>> {
        if commit.envelopes.iter().any(|envelope| is_large(envelope.len())) {
            self.cx.node.require_level(REGISTER_LEVEL).await?;
        }
        if adds_reader(&commit) {
            self.cx.node.require_level(READER_LEVEL).await?;
        }
        let is_light = body_bytes(&commit) <= LIGHT_BYTES;
        let check = move || Ok(CheckedCommit::new(commit).map_err(CommitRefused::from)?);
        let commit = if is_light { check() } else { self.cx.run_blocking(check).await }?;
        Ok(Arc::new(commit))
    }

    /// Validates a commit against this replica, and a rejected one again against a confirmed state. Returns `None` if
    /// the commit is stored already.
    async fn validate(
        &self,
        group: GroupId,
        commit: &Arc<CheckedCommit>,
        may_create: bool,
    ) -> Result<Option<Validated>> {
        let _permit = self.admit_chain(group, commit).await?;
        match self.validate_in(self.cx.node.replica(group)?, Arc::clone(commit), may_create).await {
            Err(error) if depends_on_state(&error) => {
                self.validate_in(self.cx.read(group).await?, Arc::clone(commit), may_create).await
            }
            validated => validated,
        }
    }

    async fn validate_in(
        &self,
        reader: Reader,
        commit: Arc<CheckedCommit>,
        may_create: bool,
    ) -> Result<Option<Validated>> {
        let wallet = commit.head.head().wallet;
        check_owner(&reader, &wallet)?;
        let read = || {
            let Some(row) = reader.wallet(wallet)? else { return Ok((None, None)) };
            Ok((Some(row), reader.data_key(wallet)?))
        };
        let (row, wrapped) = self.cx.read_rows(read).await?;
        let chain = row.as_ref().map_or(0, |row| row.head.head().links);
        let records = row.as_ref().map_or(0, |row| row.records as usize);
        // An erasure deletes the key, and need not change the head.
        let cached = row.filter(|_| wrapped.is_some()).and_then(|row| self.heads.get(&reader, row));
        let hashed_entries = match &cached {
            Some(stored) => {
                let written = commit.records().iter().map(|record| &record.header.id);
                written.chain(&commit.removed).map(|id| stored.entries.bucket(id).len()).sum()
            }
            None => records,
        };
        let is_light = body_bytes(&commit) <= LIGHT_BYTES
            && commit.links.len() <= LIGHT_LINKS
            && (commit.links.is_empty() || chain <= LIGHT_CHAIN)
            && hashed_entries <= LIGHT_RECORDS as usize
            && !commit.is_healing();
        let validate = move || {
            let stored = match cached {
                None => reader.stored(wallet)?,
                cached => cached,
            };
            let valid = validate(&reader, stored, &commit, may_create)?;
            Ok(valid.map(|valid| Validated { valid, reader, wrapped }))
        };
        if is_light {
            self.cx.read_rows(validate).await
        } else {
            self.cx.run_blocking(validate).await
        }
    }

    /// Builds the command, with records, links and the entry of the history encrypted by the wallet's data key.
    async fn encrypt(&self, commit: Arc<CheckedCommit>, validated: Validated) -> Result<Encrypted> {
        let Validated { valid, reader, wrapped } = validated;
        let wallet = commit.head.head().wallet;
        let (cipher, data_key) = match wrapped {
            Some(wrapped) => (self.keys.open_cipher(wallet, &wrapped).await?, None),
            None => Box::pin(self.first_cipher(&reader, wallet))
                .await
                .map(|(cipher, wrapped)| (cipher, Some(wrapped)))?,
        };
        let level = self.cx.node.level();
        let is_described = level >= AUDIT_LEVEL;
        let time_ms = self.cx.clock.now_ms();
        let actor = format!("member {}", hex::encode(commit.head.head().signer));
        let erased_by = (is_described && valid.erases()).then(|| actor.clone());
        let leaves = reader.audit_size()?;
        let activity =
            Activity { group: reader.group(), leaves, time_ms, actor, action: describe(&commit) };
        drop(reader);
        if erased_by.is_some() {
            Box::pin(self.keys.ensure_epochs()).await?;
        }
        let is_partial =
            data_key.as_ref().is_some_and(|wrapped| !self.cx.keyring.is_settled(wrapped));
        let is_light = body_bytes(&commit) <= LIGHT_BYTES;
        let activity = is_described.then_some(activity);
        let (contender, has_links) = (valid.contender, !commit.links.is_empty());
        let encrypt =
            move || Ok(valid.encrypt(&commit, &cipher, data_key, activity, time_ms, level));
        let (command, covered) =
            if is_light { encrypt() } else { self.cx.run_blocking(encrypt).await }?;
        let ends_passphrase = has_links && covered.membership.ended_passphrases().next().is_some();
        Ok(Encrypted { command, covered, is_partial, erased_by, contender, ends_passphrase })
    }

    /// The data key for the first head of a wallet, and its wrapped form. A wallet from the journal keeps its key,
    /// because backups of this cluster may have the journal's links under it.
    async fn first_cipher(
        &self,
        reader: &Reader,
        wallet: WalletId,
    ) -> Result<(WalletCipher, Ciphertext)> {
        // This also brings the node to the epoch that the group requires.
        let new = self.keys.new_cipher(reader, wallet).await?;
        let Some(min) = reader.min_membership(wallet)? else { return Ok(new) };
        if min.membership.erased() {
            return Err(Rejection::Erased.into());
        }
        let cipher = self.keys.open_cipher(wallet, &min.data_key).await?;
        let wrapped = self.cx.keyring.wrap(wallet, &cipher.key).await?;
        Ok((cipher, wrapped))
    }

    /// Replicates the command, and deletes the data key if it erases the wallet.
    async fn propose(
        &self,
        group: GroupId,
        wallet: WalletId,
        encrypted: Encrypted,
        began: Instant,
    ) -> Result<PushReply> {
        let Encrypted { command, covered, is_partial, erased_by, contender, ends_passphrase } =
            encrypted;
        let _record = ends_passphrase.then(|| Unfinished(&self.keys, wallet));
        // Also if the caller gives up while the push is replicated.
        let _unfinished =
            (is_partial || erased_by.is_some()).then(|| Unfinished(&self.keys, wallet));
        let outcome = self.cx.node.propose(group, &command).await;
        drop(command);
        let pushed = match outcome.map_err(|error| ServiceError::proposal(error, &self.cx.node))? {
            Reply::Pushed { seq, head } => reply(seq, head),
            Reply::Rejected(rejection) => return Err(rejection.into()),
            Reply::Nothing | Reply::System(_) => {
                tracing::error!(%group, "a push was answered with another command's reply");
                return Err(ServiceError::Broken);
            }
        };
        self.turns.note_win(contender, &covered.membership);
        self.heads.add(wallet, covered);
        self.write_queues.note_commit(wallet);
        self.cx.metrics.pushes.inc();
        self.cx.metrics.activity.count_push(began.elapsed());
        if let Some(actor) = erased_by
            && let Err(error) =
                Box::pin(self.keys.erase_here(wallet, &actor, "erase the wallet")).await
        {
            tracing::warn!(%group, %error, "the data key of an erased wallet is deleted later");
        }
        Ok(pushed)
    }
}

pub(super) fn reply(seq: u64, head: HeadHash) -> PushReply {
    PushReply { seq, head: head.as_bytes().to_vec().into(), ..PushReply::default() }
}

fn body_bytes(commit: &Commit) -> usize {
    commit.envelopes.iter().map(Bytes::len).sum()
}

fn adds_reader(commit: &Commit) -> bool {
    commit.links.iter().any(|link| match &link.link().payload {
        LinkPayload::Genesis(genesis) => genesis.members.iter().any(Member::is_reader),
        LinkPayload::Add(add) => add.member.is_reader(),
        _ => false,
    })
}

/// Whether a commit revokes, erases or recovers. It is then accepted even if the disk is nearly full.
fn is_remedy(commit: &Commit) -> bool {
    commit.links.iter().any(|link| match &link.link().payload {
        LinkPayload::Revoke(_) | LinkPayload::Erase => true,
        LinkPayload::Add(add) => {
            add.member.id() == commit.head.head().signer && body_bytes(commit) <= LIGHT_BYTES
        }
        _ => false,
    })
}

/// Whether the error could be another one in another state.
fn depends_on_state(error: &ServiceError) -> bool {
    match error {
        ServiceError::Rejected(rejection) => !matches!(rejection, Rejection::RequestReused),
        ServiceError::Commit(refused) => !matches!(refused, CommitRefused::Shape(_)),
        ServiceError::Denied | ServiceError::Signature(_) | ServiceError::RecordIdReused(_) => true,
        _ => false,
    }
}
