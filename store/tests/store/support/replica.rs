//! A replica of one group on either engine. It can restart and lose the data that a crash would lose.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use store::command::{Push, SystemCommand};
use store::engine::Direction;
use store::engine::memory::{Crash, MemoryEngine};
use store::engine::rocks::{Memory, RocksEngine};
use store::{
    Column, Command, Engine, EngineView, Entry, Machine, Payload, Policy, Position, Reader, Reply,
    StateDigest,
};
use test_wallet::{Draft, Edit, device, record};
use types::ids::GroupId;

use super::admin;

/// The group of the tests' wallets when there is only one.
pub(crate) const GROUP: GroupId = GroupId(2);

/// Little memory, so that many engines can be open at once.
pub(crate) const SMALL: Memory = Memory { block_cache: 1 << 20, write_buffer: 1 << 20 };

/// A replica and the log that it applies.
pub(crate) struct Replica {
    store: Store,
    pub(crate) engine: Arc<dyn Engine>,
    machine: Option<Machine>,
    group: GroupId,
    log: Vec<Entry>,
}

enum Store {
    Memory(Arc<MemoryEngine>),
    Rocks(tempfile::TempDir),
}

impl Replica {
    pub(crate) fn in_memory(group: GroupId) -> Self {
        let engine = Arc::new(MemoryEngine::new());
        Self::over(Store::Memory(Arc::clone(&engine)), engine, group)
    }

    pub(crate) fn on_disk(group: GroupId) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let engine = Arc::new(RocksEngine::open(directory.path(), SMALL).unwrap());
        Self::over(Store::Rocks(directory), engine, group)
    }

    fn over(store: Store, engine: Arc<dyn Engine>, group: GroupId) -> Self {
        let machine = Some(Machine::open(Arc::clone(&engine), group).unwrap());
        Replica { store, engine, machine, group, log: Vec::new() }
    }

    /// A replica in memory after the bootstrap.
    pub(crate) fn bootstrapped(group: GroupId, policy: Policy) -> Self {
        let mut replica = Self::in_memory(group);
        replica.apply(&admin::bootstrap(policy));
        replica
    }

    /// As [`Replica::bootstrapped`], with the default policy.
    pub(crate) fn fresh(group: GroupId) -> Self {
        Self::bootstrapped(group, Policy::default())
    }

    /// A replica in memory with one wallet of `records` records, some of them large.
    pub(crate) fn with_records(records: usize) -> Self {
        let mut replica = Self::fresh(GROUP);
        let phone = device("phone");
        let mut draft = Draft::in_group(vec![phone]);
        for n in 0..records {
            let write =
                Edit::Write(record(&n.to_string()), vec![n as u8; 1 + n * 37_003 % 200_000]);
            let (push, next) = draft.push(&phone, &[write], 1_000);
            assert!(matches!(replica.push(push), Reply::Pushed { .. }));
            draft = next;
        }
        replica
    }

    pub(crate) fn apply(&mut self, command: &Command) -> Reply {
        self.apply_all(std::slice::from_ref(command)).remove(0)
    }

    pub(crate) fn push(&mut self, push: Push) -> Reply {
        self.apply(&Command::Push(Box::new(push)))
    }

    /// Applies an admin request that was not made before.
    pub(crate) fn admin(&mut self, command: SystemCommand) -> Reply {
        let after = self.reader().requests().unwrap();
        self.apply(&admin::request(1_000 + self.log.len() as u64, after, command))
    }

    /// Applies commands as one run.
    pub(crate) fn apply_all(&mut self, commands: &[Command]) -> Vec<Reply> {
        let payload = |command: &Command| Payload::Command(command.encode().unwrap().into());
        let payloads = commands.iter().map(payload);
        self.apply_payloads(payloads.collect())
    }

    pub(crate) fn apply_payloads(&mut self, payloads: Vec<Payload>) -> Vec<Reply> {
        let from = self.append(payloads);
        self.apply_from(from)
    }

    /// Appends entries to the log and returns the index of the first.
    pub(crate) fn append(&mut self, payloads: Vec<Payload>) -> usize {
        let from = self.log.len();
        for payload in payloads {
            let index = self.log.len() as u64;
            let position = Position { term: 1 + index / 50, leader: 1, index };
            self.log.push(Entry { position, payload });
        }
        from
    }

    /// Applies the log from this index on as one run.
    pub(crate) fn apply_from(&mut self, from: usize) -> Vec<Reply> {
        self.machine.as_mut().unwrap().apply(self.log.get(from..).unwrap_or_default()).unwrap()
    }

    pub(crate) fn machine(&mut self) -> &mut Machine {
        self.machine.as_mut().unwrap()
    }

    pub(crate) fn digest(&self) -> StateDigest {
        self.machine.as_ref().unwrap().digest()
    }

    pub(crate) fn reader(&self) -> Reader {
        Reader::open(&*self.engine, self.group).unwrap()
    }

    /// Every row of the engine's state, with its complete key.
    pub(crate) fn rows(&self) -> Pairs {
        pairs(&*self.engine, Column::State)
    }

    /// The frames of a snapshot.
    pub(crate) fn frames(&self) -> Vec<Vec<u8>> {
        let mut source = self.machine.as_ref().unwrap().snapshot().unwrap();
        std::iter::from_fn(|| source.next_frame().unwrap()).collect()
    }

    /// Crashes, reopens with the durable state, and applies the rest of the log again.
    pub(crate) fn restart(&mut self, crash: Crash) {
        self.machine = None;
        match &self.store {
            Store::Memory(engine) => engine.crash(crash),
            Store::Rocks(directory) => {
                // After a process crash, the files have their current contents.
                let copy = copy_of(directory.path());
                self.engine = Arc::new(RocksEngine::open(copy.path(), SMALL).unwrap());
                self.store = Store::Rocks(copy);
            }
        }
        self.reopen();
        let applied = self.machine().applied().position;
        self.apply_from(applied.map_or(0, |position| position.index as usize + 1));
    }

    /// Opens the machine again, without the rows that it keeps in memory.
    pub(crate) fn reopen(&mut self) {
        self.machine = Some(Machine::open(Arc::clone(&self.engine), self.group).unwrap());
    }

    /// Deletes the complete log, so that a restart has only the durable state.
    pub(crate) fn forget_log(&mut self) {
        self.log.clear();
    }

    /// Installs a snapshot of another replica and copies its log.
    pub(crate) fn install(&mut self, from: &Replica) {
        let mut sink = self.machine().begin_install();
        from.frames().iter().for_each(|frame| sink.frame(frame).unwrap());
        let meta = self.machine().finish_install(sink).unwrap();
        assert_eq!((meta.group, meta.digest), (self.group, from.digest()));
        self.log = from.log.clone();
    }

    /// Checks that the stored digest equals the recomputed one.
    pub(crate) fn check(&self) {
        let reader = self.reader();
        assert_eq!(reader.digest().unwrap(), self.digest());
        assert_eq!(reader.recount().unwrap(), self.digest(), "the digest of the rows");
    }
}

pub(crate) type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// Every pair of a column, read in both directions and by key.
pub(crate) fn pairs(view: &dyn EngineView, column: Column) -> Pairs {
    let [forward, mut reverse] = [Direction::Forward, Direction::Reverse].map(|direction| {
        let mut pairs = Vec::new();
        let visit = &mut |key: &[u8], value: &[u8]| {
            pairs.push((key.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        };
        view.scan(column, &[], &[0xff; 8], direction, visit).unwrap();
        pairs
    });
    reverse.reverse();
    assert_eq!(forward, reverse, "both directions show the same");
    assert!(forward.is_sorted_by(|a, b| a.0 < b.0));
    for (key, value) in &forward {
        assert_eq!(view.get(column, key).unwrap().as_ref(), Some(value));
    }
    forward.into_iter().collect()
}

/// A directory for a database, in memory where possible: these tests are not about the cost of syncs, and run
/// more cases without it.
pub(crate) fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// Copies a database directory while it is open: the files that a process killed now would leave.
pub(crate) fn copy_of(directory: &Path) -> tempfile::TempDir {
    // The names and lengths of the files. A file that vanished since it was listed is skipped.
    let listing = || -> BTreeMap<_, _> {
        let files = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap());
        files.filter_map(|file| Some((file.file_name(), file.metadata().ok()?.len()))).collect()
    };
    // RocksDB cleans up in the background. If a file appeared, grew or vanished during the copy, the copy is
    // inconsistent and is made again.
    loop {
        let (before, copy) = (listing(), self::directory());
        let names = before.keys().filter(|name| *name != "LOCK");
        let copied = names
            .map(|name| std::fs::copy(directory.join(name), copy.path().join(name)))
            .collect::<io::Result<Vec<_>>>();
        if copied.is_ok() && listing() == before {
            return copy;
        }
    }
}
