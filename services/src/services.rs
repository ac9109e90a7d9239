//! Builds the services of one node, and does the tasks that other nodes send to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kms::Keyring;
use net::metrics::Registry;
use prost::Message;
use proto::peer::TaskRequest;
use proto::peer::task_request::Task;
use raft::Node;
use types::{GroupId, WalletId};

use crate::accounts::Accounts;
use crate::admin::AdminService;
use crate::admission::Permits;
use crate::admission::limits::RequestLimits;
use crate::archives::{Archives, JournalWake};
use crate::auth::Authenticator;
use crate::auth::oidc::OidcPolicy;
use crate::clock::Clock;
use crate::context::Context;
use crate::error::{Result, ServiceError};
use crate::expiry::Expiry;
use crate::invitations::{Invitations, Registration};
use crate::keys::{Keys, Rotation};
use crate::logs::{AuditLog, LogPolicy};
use crate::mailboxes::Mailboxes;
use crate::metrics::Metrics;
use crate::passphrases::Passphrases;
use crate::registers::Registers;
use crate::sessions::Sessions;
use crate::status_lists::{StatusCache, StatusPolicy};
use crate::wallets::Wallets;
use crate::wallets::history::History;

/// Parts of the services.
pub struct Parts {
    /// The node.
    pub node: Node,
    /// Its epoch keys; may be locked.
    pub keyring: Arc<Keyring>,
    /// The cluster's name in certificates: `spiffe://<trust domain>/…`.
    pub trust_domain: String,
    /// The operator's settings.
    pub policy: Policy,
    /// Source of the time.
    pub clock: Clock,
    /// Registry with the node's metrics. The services add their own.
    pub registry: Registry,
}

/// Validated settings of the services and their API.
#[derive(Clone, Debug)]
pub struct Policy {
    /// Who may create wallets.
    pub registration: Registration,
    /// Limits on requests.
    pub limits: RequestLimits,
    /// Whether gRPC reflection shows the public services.
    pub reflection: bool,
    /// Whether clients are refused until a backup is restored into the cluster.
    pub awaits_restore: bool,
    /// The status lists that this node fetches.
    pub status: StatusPolicy,
    /// The identity provider of staff.
    pub staff: Option<OidcPolicy>,
    /// The identity provider of the owners of wallets.
    pub owners: Option<OidcPolicy>,
    /// The schedule of key epochs.
    pub rotation: Rotation,
    /// Readers and cosigners of the audit log.
    pub log: LogPolicy,
    /// The hash of each setting that must be equal on all nodes, by name.
    pub shared: BTreeMap<String, [u8; 32]>,
}

impl Default for Policy {
    /// Without tokens, no client can create wallets. Reflection is on.
    fn default() -> Self {
        Self {
            registration: Registration::tokens([]),
            limits: RequestLimits::default(),
            reflection: true,
            awaits_restore: false,
            status: StatusPolicy::default(),
            staff: None,
            owners: None,
            rotation: Rotation::default(),
            log: LogPolicy::default(),
            shared: BTreeMap::new(),
        }
    }
}

/// The services of one node. Each uses only those above it.
#[allow(missing_docs, reason = "the types describe the fields")]
pub struct Services {
    pub cx: Arc<Context>,
    archives: Arc<Archives>,
    keys: Arc<Keys>,
    pub log: Arc<AuditLog>,
    pub auth: Arc<Authenticator>,
    pub invitations: Arc<Invitations>,
    pub history: Arc<History>,
    pub wallets: Arc<Wallets>,
    expiry: Expiry,
    pub sessions: Sessions,
    pub mailboxes: Mailboxes,
    pub passphrases: Passphrases,
    pub accounts: Accounts,
    pub admin: AdminService,
    pub status_lists: StatusCache,
    pub permits: Permits,
    pub limits: RequestLimits,
    pub registry: Registry,
}

impl Services {
    /// Builds the services. The caller runs [`Services::run_background`] beside them.
    pub fn new(parts: Parts) -> Self {
        let Parts { node, keyring, trust_domain, policy, clock, mut registry } = parts;
        let Policy { registration, limits, status, staff, owners, rotation, log, shared, .. } =
            policy;
        let metrics = Metrics::register(&mut registry);
        let cx = Arc::new(Context::new(
            node,
            keyring,
            trust_domain,
            clock,
            metrics,
            policy.awaits_restore,
        ));
        let archives = Arc::new(Archives::new(cx.clone()));
        let keys = Arc::new(Keys::new(cx.clone(), rotation));
        keys.refresh_epochs();
        let log = Arc::new(AuditLog::new(cx.clone(), keys.clone(), log));
        let registers = Arc::new(Registers::new(cx.clone(), keys.clone()));
        let auth = Authenticator::new(
            cx.clone(),
            keys.clone(),
            registers.clone(),
            [staff, owners],
            limits.proofs,
        );
        let auth = Arc::new(auth);
        let invitations = Arc::new(Invitations::new(cx.clone(), registers.clone(), registration));
        let history = Arc::new(History::new(cx.clone(), keys.clone(), log.clone()));
        let wallets =
            Wallets::new(cx.clone(), keys.clone(), invitations.clone(), history.clone(), &limits);
        let wallets = Arc::new(wallets);
        Self {
            expiry: Expiry::new(cx.clone(), keys.clone(), archives.clone(), log.clone()),
            sessions: Sessions::new(cx.clone(), keys.clone(), history.clone(), &limits),
            mailboxes: Mailboxes::new(cx.clone(), registers.clone()),
            passphrases: Passphrases::new(cx.clone(), registers.clone(), history.clone(), &limits),
            accounts: Accounts::new(
                cx.clone(),
                keys.clone(),
                registers,
                invitations.clone(),
                history.clone(),
                wallets.clone(),
            ),
            admin: AdminService::new(
                cx.clone(),
                keys.clone(),
                archives.clone(),
                auth.clone(),
                invitations.clone(),
                history.clone(),
                shared,
            ),
            status_lists: StatusCache::new(status),
            permits: Permits::new(&limits),
            cx,
            archives,
            keys,
            log,
            auth,
            invitations,
            history,
            wallets,
            limits,
            registry,
        }
    }

    /// Runs the background tasks of all services. Never returns.
    pub async fn run_background(&self) {
        tokio::join!(self.admin.run_background(), self.expiry.run());
    }

    /// Gets a notification when a caller waits for the scheduled journal.
    pub fn journal_wake(&self) -> JournalWake {
        Arc::clone(&self.archives.journal_wake)
    }

    /// Sets the problems of the schedule's archive that this node reports in every status.
    pub fn set_archive_problems(&self, problems: Vec<String>) {
        *self.archives.problems.lock() = problems;
    }

    /// Does a task for another node, and returns the encoded reply.
    pub async fn run_task(&self, request: TaskRequest) -> Result<Bytes> {
        let Self { archives, keys, log, history, accounts, admin, wallets, .. } = self;
        let TaskRequest { group, wallet, actor, task, .. } = request;
        let group = GroupId(group);
        let wallet = || WalletId::parse(&wallet);
        let reply = match task.ok_or(ServiceError::Unimplemented)? {
            Task::Note(note) => history.note_here(wallet()?, actor, note).await?.encode_to_vec(),
            Task::Erase(action) => {
                keys.erase_here(wallet()?, &actor, &action).await.map(|_| Vec::new())?
            }
            Task::Revoke(revoke) => {
                Box::pin(accounts.revoke_here(wallet()?, revoke)).await?.encode_to_vec()
            }
            Task::History(task) => history.history_here(wallet()?, task).await?.encode_to_vec(),
            Task::Writers(task) => history.writers_here(wallet()?, task).await?.encode_to_vec(),
            Task::Erasure(_) => history.erasure_here(wallet()?).await?.encode_to_vec(),
            Task::AwaitSlot(wait_ms) => {
                wallets.await_slot_here(wallet()?, wait_ms).await?.encode_to_vec()
            }
            Task::Inspect(_) => history.inspect_here(wallet()?).await?.encode_to_vec(),
            Task::Extract(request) => {
                Box::pin(admin.extract_here(wallet()?, actor, &request)).await?.encode_to_vec()
            }
            Task::Prove(place) => log.prove_here(place).await?.encode_to_vec(),
            Task::LogFile(path) => log.log_file_here(group, &path).await?.encode_to_vec(),
            Task::ExportedLeaves(of) => log.exported_leaves(GroupId(of)).await?.encode_to_vec(),
            Task::Survey(count) => keys.survey_here(group, count).await?.encode_to_vec(),
            Task::Probe(epochs) => keys.probe_here(&epochs).await?.encode_to_vec(),
            Task::Destroy(_) => keys.destroy_here().await?.encode_to_vec(),
            Task::Position(_) => archives.position_here(group).await?.encode_to_vec(),
            Task::WakeJournal(_) => {
                archives.journal_wake.notify_one();
                Vec::new()
            }
            Task::WasRecoverable(_) => admin.was_recoverable().encode_to_vec(),
        };
        Ok(reply.into())
    }
}
