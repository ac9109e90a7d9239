//! Client operations of a run. Each workload has its own wallets, records all requests and answers in the history,
//! and reads every wallet once more when the cluster has healed.
//!
//! `history.md` has the meaning of the operations, and the rules for them.

pub(crate) mod control;
mod devices;
pub(crate) mod erase;
mod kv;
pub(crate) mod lifecycle;
mod mobile;
mod once;
mod patience;
pub(crate) mod probes;
mod raw_session;
mod recovery;
mod register;
pub(crate) mod slots;
mod watch;

pub use control::{RogueDevice, sign_unreadable_records};

use crate::history::{Client, OF_THE_CLIENT, Open, Recorder, WalletGroup};
use crate::lock;
use clap::ValueEnum;
use client::{
    AccessError, ClientError, CreateOptions, Deadlines, Keep, Protection, PushReport, Record,
    RecoverOptions, Recovery, RecoveryCode, Refusal, Settings, SharedWallet, Storage, Unavailable,
    tls::Trust,
};
use ops::cluster::group_of;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use recovery::Way;
use serde_json::json;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use types::Slot;

/// Client deadlines during a run: shorter than most faults, so that outcomes become unknown.
pub const DEADLINES: Deadlines = Deadlines {
    connect: Duration::from_secs(1),
    attempt: Duration::from_millis(1_500),
    overall: Duration::from_secs(3),
};
/// Client deadlines after the cluster has healed: requests have to succeed, and may take longer.
const HEALED: Deadlines = Deadlines {
    connect: Duration::from_secs(1),
    attempt: Duration::from_secs(5),
    overall: Duration::from_secs(30),
};
/// Maximum number of records in one wallet of a run. The cost of a push grows with them.
const RECORDS_MAX: usize = 300;
/// Delay before a client retries a request that has to succeed.
const RETRY: Duration = Duration::from_millis(200);

/// A workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Workload {
    /// Reads and conditional writes of one value: linearizable.
    Register,
    /// Unanswered pushes are sent again: one effect, and the same answer.
    Once,
    /// Many devices push and watch: nothing is lost, and all get each commit once and in order.
    #[value(aliases = ["set", "chain"])]
    Watch,
    /// A revoked device is refused by every node.
    Devices,
    /// Replicas of a back end get, list, put, delete and swap: linearizable.
    Kv,
    /// A device keeps writing, uses up limits and signs unreadable data: the owner revokes, recovers and erases.
    Control,
    /// Devices, keys, backups and machines come and go. Then the cluster is destroyed, and restored.
    Lifecycle,
    /// Large records cross slow and breaking links: each push, pull and recovery succeeds.
    Mobile,
    /// New devices recover wallets and pair: both keep working, and each device reads its wallet.
    Recovery,
}

/// Result of the tasks of a workload. The error is a request that failed although the cluster had healed.
pub type Running = JoinSet<Result<(), ClientError>>;

impl Workload {
    /// Its name in histories and on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map_or(String::new(), |value| value.get_name().to_owned())
    }

    /// Starts its clients. They end some time after `context.healed` is cancelled. `lifecycle` needs the cluster,
    /// and the run starts it.
    pub fn start(self, context: &Context, running: &mut Running) {
        let mut context = context.clone();
        context.workload = self.name();
        context.keys = Arc::default();
        let nodes = context.access.endpoints.len();
        let clients =
            if matches!(self, Workload::Mobile) { mobile::CASES.len() } else { nodes.max(2) };
        for number in 0..clients {
            let context = context.clone();
            match (self, number) {
                (Workload::Register, 0..2) => running.spawn(register::run(context)),
                // Each node is the first one of some client.
                (Workload::Once, _) => running.spawn(once::run(context, number)),
                (Workload::Watch, 0) => running.spawn(watch::run(context)),
                (Workload::Devices, 0..2) => running.spawn(devices::run(context, number)),
                (Workload::Kv, 0) => running.spawn(kv::run(context)),
                (Workload::Control, 0) => running.spawn(control::run(context)),
                (Workload::Mobile, case) => running.spawn(mobile::run(context, case)),
                (Workload::Recovery, 0) => running.spawn(recovery::run(context, Way::Recover)),
                (Workload::Recovery, 1) => running.spawn(recovery::run(context, Way::Pair)),
                _ => break,
            };
        }
    }
}

/// How to reach the cluster.
#[derive(Clone, Default)]
pub struct Access {
    /// Names of the nodes that serve clients.
    pub names: Vec<String>,
    /// Their public endpoints.
    pub endpoints: Vec<String>,
    /// The endpoint of all clients that are not bound to one node, if there is a balancer.
    pub balancer: Option<String>,
    /// Certificate of the cluster's CA; empty for the system's roots.
    pub ca_pem: String,
    /// The registration token; empty if registration is open.
    pub registration_token: String,
    /// Number of wallet groups, if it is known.
    pub wallet_groups: Option<u32>,
}

impl Access {
    fn trust(&self) -> Result<Trust, ClientError> {
        Ok(match self.ca_pem.as_bytes() {
            [] => Trust::system()?,
            ca_pem => Trust::from_pem(ca_pem)?,
        })
    }

    /// Settings of a client with all nodes, this one first, or with the balancer.
    fn starting_with(&self, node: usize) -> Settings {
        let mut endpoints = self.endpoints.clone();
        endpoints.rotate_left(node % self.endpoints.len());
        let endpoints = self.balancer.clone().map_or(endpoints, |balancer| vec![balancer]);
        Settings { endpoints, ca_pem: self.ca_pem.clone() }
    }

    /// Settings of a client with this node only.
    fn only(&self, node: usize) -> Settings {
        let endpoint = self.endpoints[node % self.endpoints.len()].clone();
        Settings { endpoints: vec![endpoint], ca_pem: self.ca_pem.clone() }
    }
}

/// Environment of the clients.
#[derive(Clone)]
pub struct Context {
    /// Records all requests and answers.
    pub recorder: Recorder,
    /// Cancelled when clients have to end.
    pub over: CancellationToken,
    /// Cancelled when the cluster has healed: time for the final reads.
    pub healed: CancellationToken,
    /// Cancelled when the first wallet of `watch` has its devices. That needs every node.
    pub watching: CancellationToken,
    access: Arc<Access>,
    seed: u64,
    /// Text in every record and device name. It must not appear in clear text on a node.
    canary: String,
    /// Recovery codes of all wallets that may exist.
    codes: Arc<Mutex<Vec<String>>>,
    moves_slots: bool,
    has_faults: bool,
    /// The slots that may move.
    slots: Arc<Mutex<Vec<Slot>>>,
    workload: String,
    keys: Arc<AtomicUsize>,
}

impl Context {
    /// Creates the environment for all workloads of a run.
    pub fn new(
        recorder: Recorder,
        access: Access,
        seed: u64,
        moves_slots: bool,
        has_faults: bool,
    ) -> Context {
        Context {
            recorder,
            over: CancellationToken::new(),
            healed: CancellationToken::new(),
            watching: CancellationToken::new(),
            access: Arc::new(access),
            seed,
            canary: format!("{:032x}", rand::random::<u128>()),
            codes: Arc::default(),
            moves_slots,
            has_faults,
            slots: Arc::default(),
            workload: String::new(),
            keys: Arc::default(),
        }
    }

    /// Texts that must not be on a disk or in a log of a node.
    pub fn secrets(&self) -> Vec<String> {
        let codes = lock(&self.codes);
        let plain = codes.iter().map(|code| code.replace('-', ""));
        plain.chain(codes.iter().cloned()).chain([self.canary.clone()]).collect()
    }

    /// Number of wallet groups to which slots move, and into which groups are merged.
    fn wallet_groups(&self) -> u32 {
        self.access.wallet_groups.unwrap_or(2)
    }

    fn client(&self) -> Client {
        self.recorder.client(&self.workload)
    }

    /// Random generator of one client.
    fn random(&self, client: &str) -> StdRng {
        let mut hasher = DefaultHasher::new();
        (self.seed, &self.workload, client).hash(&mut hasher);
        StdRng::seed_from_u64(hasher.finish())
    }

    /// A value that no other client writes.
    fn value(&self, client: &str, number: usize) -> String {
        format!("{}-{client}-{number}", self.canary)
    }

    /// Pauses for a short random time, and not beyond the end of the run.
    async fn think(&self, random: &mut StdRng, up_to_ms: u64) {
        let pause = Duration::from_millis(random.random_range(0..=up_to_ms));
        let _ = tokio::time::timeout(pause, self.over.cancelled()).await;
    }

    /// Creates a wallet whose device starts with a node. Returns it with its recovery code.
    pub(crate) async fn create(
        &self,
        node: usize,
    ) -> Result<(SharedWallet, RecoveryCode), ClientError> {
        let cluster = client::Client::from_settings(&self.access.starting_with(node))?;
        let (wallet, code) = self.create_with(&cluster).await?;
        wallet.set_deadlines(DEADLINES)?;
        Ok((wallet, code))
    }

    async fn create_with(
        &self,
        cluster: &client::Client,
    ) -> Result<(SharedWallet, RecoveryCode), ClientError> {
        let options = CreateOptions {
            registration_token: self.access.registration_token.clone(),
            ..CreateOptions::new(format!("first of {}", self.canary), Protection::FileMode)
        };
        let new = cluster.new_wallet(Storage::Memory, options).await?;
        let code = new.codes().and_then(|codes| codes.recovery.as_ref());
        let code = code.ok_or(Refusal::NoWalletForCode)?.reveal().as_str().to_owned();
        lock(&self.codes).push(code.clone());
        let wallet = new.create().await.inspect_err(|error| {
            if !is_unknown(error) {
                lock(&self.codes).retain(|other| *other != code);
            }
        })?;
        let recovery = RecoveryCode::parse(&code).map_err(|_| Refusal::NoWalletForCode)?;
        Ok((wallet, recovery))
    }

    /// Repeats [`Context::create`] until it succeeds. Also returns the wallet's key in the history, or `None` once the
    /// run is over.
    async fn wallet(&self, node: usize) -> Option<(String, SharedWallet, RecoveryCode)> {
        while !self.over.is_cancelled() {
            if let Ok((wallet, code)) = self.create(node).await {
                let number = self.keys.fetch_add(1, Ordering::Relaxed);
                let key = format!("{}-{number}", self.workload);
                self.register(&key, number, &wallet);
                return Some((key, wallet, code));
            }
            tokio::time::sleep(RETRY).await;
        }
        None
    }

    /// Lets the slot of every second wallet move, or records the group of the wallet.
    fn register(&self, key: &str, number: usize, wallet: &SharedWallet) {
        // The other half stays in its groups, for the checker `service`.
        if self.moves_slots && number.is_multiple_of(2) {
            let mut slots = lock(&self.slots);
            slots.push(Slot::of(&wallet.id()));
        } else if let Some(groups) = self.access.wallet_groups {
            let group = group_of(&wallet.id(), groups).into();
            self.recorder.harness("wallet", &WalletGroup { key: key.to_owned(), group });
        }
    }

    /// Adds a device to a wallet. Returns `None` once the run is over.
    async fn device(&self, code: &RecoveryCode, settings: Settings) -> Option<SharedWallet> {
        while !self.over.is_cancelled() {
            if let Ok(wallet) = recover(settings.clone(), code, Keep::All).await
                && wallet.set_deadlines(DEADLINES).is_ok()
            {
                return Some(wallet);
            }
            tokio::time::sleep(RETRY).await;
        }
        None
    }

    /// Waits until the cluster has healed. From then on the device has all nodes, this one first, and more time.
    async fn after_healing(&self, wallet: &SharedWallet, node: usize) -> Result<(), ClientError> {
        self.healed.cancelled().await;
        wallet.reconnect(self.access.starting_with(node))?;
        wallet.set_deadlines(HEALED)
    }

    /// Names of all records, as a new device reads them when the cluster has healed.
    async fn final_records(&self, code: &RecoveryCode) -> Result<Vec<String>, ClientError> {
        let wallet = recover(self.access.starting_with(0), code, Keep::All).await?;
        let records = wallet.list()?.into_iter().filter_map(|info| info.record);
        Ok(records.map(|record| record.name).collect())
    }
}

/// Opens a wallet on a new device.
pub(crate) async fn recover(
    settings: Settings,
    code: &RecoveryCode,
    keep: Keep,
) -> Result<SharedWallet, ClientError> {
    let recovery = Recovery::by_code(Storage::Memory, settings, code)?;
    Ok(recovery.open(recover_options(keep)).await.map_err(of_client)?.0)
}

/// The other errors say that the passphrase is not accepted.
fn of_client(error: AccessError) -> ClientError {
    match error {
        AccessError::Client(error) => error,
        _ => Refusal::WrongPassphrase.into(),
    }
}

fn recover_options(keep: Keep) -> RecoverOptions {
    let (device_name, protection) = ("one more".to_owned(), Protection::FileMode);
    RecoverOptions { device_name, protection, keep, wallet: None }
}

/// Pushes a record with a unique value. The operation ends with the number of the new head.
async fn push(
    client: &mut Client,
    key: &str,
    wallet: &SharedWallet,
    name: &str,
    id: &str,
) -> Result<PushReport, ClientError> {
    let open = client.invoke("push", key, id);
    let pushed = match wallet.put(Record::new("opaque", name, id)).await {
        Ok(()) => wallet.push().await,
        Err(error) => Err(error),
    };
    match pushed {
        Ok(report) => {
            open.ok(json!({"id": id, "seq": report.seq}));
            Ok(report)
        }
        Err(error) => {
            end(open, &error);
            // A failed push is not retried, and an unknown outcome stays unknown.
            let _ = wallet.discard().await;
            Err(error)
        }
    }
}

/// Ends an operation that did not succeed. Do not use it for a refusal that the workload expects.
fn end(open: Open<'_>, error: &ClientError) {
    match error {
        ClientError::Unavailable(Unavailable::Unknown { .. }) => open.info(error),
        ClientError::Unavailable(_) => open.fail(error),
        ClientError::Refused(refusal) => open.denied(code(refusal), error),
        ClientError::Integrity(_) => open.broken(error),
        _ => open.denied(OF_THE_CLIENT, error),
    }
}

/// Code of a refusal by the cluster or by the client.
fn code(refusal: &Refusal) -> &str {
    match refusal {
        Refusal::Cluster { code, .. } => code,
        Refusal::NotActive(_) => "member_inactive",
        Refusal::Erased => "erased",
        Refusal::Link(_) => "link_refused",
        Refusal::NoWalletForCode => "not_found",
        Refusal::NoSuchRecord(_) | Refusal::NoSuchConflict { .. } | Refusal::WrongPassphrase => {
            OF_THE_CLIENT
        }
    }
}

/// Whether the outcome is unknown.
fn is_unknown(error: &ClientError) -> bool {
    matches!(error, ClientError::Unavailable(Unavailable::Unknown { .. }))
}
