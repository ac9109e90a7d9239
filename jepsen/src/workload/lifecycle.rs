//! The whole life of wallets, keys, backups and machines, up to the loss of the cluster and its restore.
//!
//! | part | when | module |
//! |---|---|---|
//! | a node starts with a foreign key | before the faults, and before the first rotation | [`accidents`] |
//! | owners push, add and lose devices, set passphrases and erase | under the faults | [`owner`] |
//! | operators rotate, destroy, back up, move slots, and send a restore step | under the faults | [`staff`] |
//! | operators are barred, and try every node | under the faults, and around the restore | [`bars`] |
//! | histories and audit leaves expire | under the faults | [`expiry`] |
//! | further machines join and are removed | under the faults | [`machine`] |
//! | reads of single chunks fail for a moment, and then throughout a backup | under the faults, and after healing | [`reads`] |
//! | a joined machine leads, its clock jumps, and a backup spans a rotation | after healing | [`accidents`] |
//! | the leader is killed while it writes a layer with deleted rows | before the last backup | [`layers`] |
//! | wallets change after the last backup; the cluster is lost and restored | at the end | [`disaster`] |
//!
//! The seed shuffles the operations. The clients continue after the faults until each kind has succeeded once.

mod accidents;
mod bars;
mod disaster;
mod expiry;
mod layers;
mod machine;
mod owner;
mod reads;
mod staff;

use super::{
    Context, Running,
    patience::{PATIENCE, Patience},
};
use crate::{
    cluster::{HarnessError, TestCluster},
    history::OF_THE_CLIENT,
    lock,
    net::Net,
    operator::Operator,
    options::Options,
};
use ops::cluster::plan::Overrides;
use owner::Owner;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    error::Error,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::time::sleep;

/// The operations that must succeed once before the cluster counts as healed.
pub(crate) const MIXED: [&str; 15] = [
    "create",
    "push",
    "add",
    "lose",
    "lose-all",
    "passphrase",
    "erase",
    "rotate",
    "destroy",
    "backups",
    "move",
    "restore-step",
    "bar",
    "join",
    "remove",
];
/// Key of the operations that concern no wallet.
pub(crate) const CLUSTER: &str = "lifecycle-cluster";
/// The restore must merge so many layers of a wallet group, with its base.
pub(crate) const LAYERS_MIN: usize = 3;
/// Interval between two looks at a condition.
const POLL: Duration = Duration::from_millis(100);
/// Number of wallets that are in use at one time.
const OWNERS: usize = 2;
/// The archives, in the directory of the cluster.
const BACKUPS: &str = "archive/backups";
const JOURNAL: &str = "archive/journal";
const AUDIT: &str = "archive/audit";

/// Result of a step, or of a part of it.
type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// The workload in one run. Clones share their state.
#[derive(Clone)]
pub(crate) struct Lifecycle {
    context: Context,
    /// Two people, for the requests that need them.
    operators: [Operator; 2],
    /// Directory of the cluster.
    dir: PathBuf,
    program: PathBuf,
    net: Arc<Net>,
    allow_skipped: bool,
    /// Wallets that no client uses at present.
    owners: Arc<Mutex<Vec<Owner>>>,
    /// The operations of [`MIXED`] that have not succeeded yet.
    missing: Arc<Mutex<BTreeSet<&'static str>>>,
}

/// The settings that the nodes of a cluster in this directory need.
pub(crate) fn settings(dir: &Path) -> Overrides {
    let archives =
        [("backup.to", BACKUPS), ("backup.journal_to", JOURNAL), ("audit.export_to", AUDIT)];
    let archives = archives.map(|(key, path)| (key, dir.join(path).display().to_string().into()));
    let all = archives.into_iter().chain([("audit.export_s", 2.into())]);
    all.map(|(key, value)| (key.to_owned(), value)).collect()
}

impl Lifecycle {
    /// Prepares the workload for a cluster with its [`settings`].
    pub(crate) fn new(
        context: &Context,
        cluster: &TestCluster,
        options: &Options,
    ) -> Result<Lifecycle, HarnessError> {
        let dir = cluster.cluster.dir().to_owned();
        let second = cluster.operator.other(&ops::cluster::operator(&dir, "second")?)?;
        let (workload, keys, slots) = ("lifecycle".to_owned(), Arc::default(), Arc::default());
        Ok(Lifecycle {
            context: Context { workload, keys, slots, ..context.clone() },
            operators: [cluster.operator.clone(), second],
            dir,
            program: cluster.program.clone(),
            net: cluster.net.clone(),
            allow_skipped: options.allow_skipped,
            owners: Arc::default(),
            missing: Arc::new(Mutex::new(MIXED.into())),
        })
    }

    /// Takes the steps before the faults, and starts the clients. They end some time after `context.over`.
    pub(crate) async fn start(&self, cluster: &mut TestCluster, running: &mut Running) {
        let Some(mut first) = Owner::create(self).await else { return };
        self.step("schedule", self.begin_schedule()).await;
        self.step("foreign-key", self.start_with_foreign_key(cluster, &mut first)).await;
        lock(&self.owners).push(first);
        let mut writer = None;
        self.step("retention", self.begin_expiry(&mut writer)).await;
        if let Some(writer) = writer {
            running.spawn(expiry::run(self.clone(), writer));
        }
        for number in 0..OWNERS {
            running.spawn(owner::run(self.clone(), number));
        }
        running.spawn(staff::run(self.clone()));
        running.spawn(machine::run(self.clone()));
        running.spawn(reads::run(self.clone()));
    }

    /// Takes the steps in a healed cluster, destroys it, and restores it. Ends at the first step that fails.
    pub(crate) async fn finish(mut self, cluster: &mut TestCluster) -> Option<()> {
        let mut machine = None;
        self.step("replace", self.replace_voter(cluster, &mut machine)).await?;
        let machine = machine?;
        self.operators.iter_mut().for_each(|operator| machine.introduce(operator));
        self.step("clock-ahead", self.turn_clock_ahead(&machine)).await?;
        self.step("unreadable-chunk", self.back_up_past_unreadable_chunk()).await?;
        let mut chosen = self.choose_owners().await?;
        self.step("last-backup", self.back_up_across_rotation(cluster)).await?;
        self.step("lead", self.lead(&machine)).await?;
        self.change_after_backup(&mut chosen).await?;
        self.step("last-bar", self.bar_after_backup()).await?;
        self.step("recoverable", self.await_recoverable()).await?;
        let mut restored = None;
        self.step("restore", self.lose_and_restore(cluster, machine, &mut restored)).await?;
        let restored = restored?;
        self.step("barred", bars::try_after_restore(&restored)).await;
        self.return_to(restored, chosen).await
    }

    fn operator(&self) -> &Operator {
        &self.operators[0]
    }

    /// Records a step that must succeed.
    async fn step(&self, op: &str, step: impl Future<Output = Outcome<Value>>) -> Option<()> {
        let mut client = self.context.client();
        let open = client.invoke(op, CLUSTER, Value::Null);
        match Box::pin(step).await {
            Ok(value) => {
                open.ok(value);
                return Some(());
            }
            Err(error) if error.is::<HarnessError>() => open.denied(OF_THE_CLIENT, error),
            Err(error) => open.fail(error),
        }
        None
    }

    fn note_success(&self, op: &str) {
        lock(&self.missing).remove(op);
    }

    /// Whether the faults are over, and all these operations have succeeded.
    fn is_done(&self, ops: &[&str]) -> bool {
        self.context.over.is_cancelled() && ops.iter().all(|op| !lock(&self.missing).contains(op))
    }
}

/// Repeats a look until it succeeds. Fails with its last error after [`PATIENCE`].
async fn until<T>(mut look: impl AsyncFnMut() -> Outcome<T>) -> Outcome<T> {
    let since = Instant::now();
    loop {
        match look().await {
            Err(_) if since.elapsed() < PATIENCE => sleep(POLL).await,
            outcome => return outcome,
        }
    }
}

fn require(is_met: bool, otherwise: impl Into<String>) -> Outcome {
    if is_met { Ok(()) } else { Err(otherwise.into().into()) }
}
