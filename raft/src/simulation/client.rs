//! Simulated clients: they push and read wallets on any node, and record the responses.
//!
//! Several clients share each wallet, so that they conflict. A client that does not know the outcome of
//! a push repeats the same push.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use openraft::EntryPayload;
use parking_lot::Mutex;
use store::{Command, Reply};
use test_wallet::{Draft, Edit, device, record};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use types::{HeadHash, WalletId};

use super::WALLETS;
use super::event::{Event, Push, content};
use super::machine::Machine;
use super::stage::Stage;
use crate::error::ProposeError;
use crate::raft_types::CommandBytes;

/// Number of retries of a push with an unknown outcome.
const RETRIES: u32 = 3;

/// Knowledge that all clients share.
pub(super) struct Clients {
    machines: Vec<Arc<Machine>>,
    stage: Arc<Stage>,
    known: Mutex<Known>,
    /// Cancelled when clients must not start new operations.
    pub(super) end: CancellationToken,
}

#[derive(Default)]
struct Known {
    /// Every wallet state that a push may create, by its head.
    drafts: BTreeMap<HeadHash, Draft>,
    /// The highest head number that any client has seen, by wallet.
    floors: BTreeMap<WalletId, u64>,
    outcomes: BTreeMap<WalletId, PushOutcomes>,
    marks: u64,
}

/// Outcomes of the pushes to one wallet.
#[derive(Clone, Default)]
pub(super) struct PushOutcomes {
    /// Heads of acknowledged pushes, by number.
    pub(super) done: BTreeMap<u64, HeadHash>,
    /// Heads of refused pushes.
    pub(super) refused: BTreeSet<(u64, HeadHash)>,
}

/// A wallet before its first push.
pub(super) fn new_wallet(number: u8) -> Draft {
    Draft::new(&number.to_string(), 0, vec![device("phone")])
}

impl Clients {
    pub(super) fn new(machines: &[Arc<Machine>], stage: &Arc<Stage>) -> Arc<Self> {
        Arc::new(Clients {
            machines: machines.to_vec(),
            stage: stage.clone(),
            known: Mutex::default(),
            end: CancellationToken::new(),
        })
    }

    /// Outcomes of all pushes, by wallet.
    pub(super) fn outcomes(&self) -> BTreeMap<WalletId, PushOutcomes> {
        self.known.lock().outcomes.clone()
    }

    fn floor(&self, wallet: WalletId) -> u64 {
        self.known.lock().floors.get(&wallet).copied().unwrap_or_default()
    }

    fn raise(&self, wallet: WalletId, seq: u64) {
        let mut known = self.known.lock();
        let floor = known.floors.entry(wallet).or_default();
        *floor = (*floor).max(seq);
    }

    fn machine(&self) -> Option<Arc<Machine>> {
        let up: Vec<_> = self.machines.iter().filter(|machine| machine.serves()).cloned().collect();
        self.stage.pick(&up)
    }

    /// One client of a wallet: pushes and reads at random until the end.
    pub(super) async fn run(self: Arc<Self>, number: u8, pause_ms: (u64, u64)) {
        let first = new_wallet(number);
        while !self.end.is_cancelled() {
            sleep(self.stage.time(pause_ms.0, pause_ms.1)).await;
            if self.stage.chance(0.4) {
                let _ = self.read(first.wallet).await;
            } else {
                self.push(&first).await;
            }
        }
    }

    /// Reads a wallet on some node. Returns the number and hash of its head.
    pub(super) async fn read(&self, wallet: WalletId) -> Result<Option<(u64, HeadHash)>, ()> {
        let Some(machine) = self.machine() else { return Err(()) };
        self.read_on(&machine, wallet).await
    }

    /// Reads a wallet on this node.
    pub(super) async fn read_on(
        &self,
        machine: &Machine,
        wallet: WalletId,
    ) -> Result<Option<(u64, HeadHash)>, ()> {
        let (floor, boot) = (self.floor(wallet), machine.disk.boot());
        let Some(node) = machine.node() else { return Err(()) };
        let reader = node.read(WALLETS).await.map_err(drop)?;
        let row = reader.wallet(wallet).map_err(drop)?;
        // A dead node answers no request.
        if boot != machine.disk.boot() {
            return Err(());
        }
        let seen = row.map(|row| (row.head.head().seq, row.head.hash()));
        self.stage.count("reads", 1);
        self.stage.note(format_args!(
            "n{} shows {wallet} at {}",
            machine.id,
            seen.map_or(0, |(seq, _)| seq)
        ));
        self.stage.happened(&Event::Read { wallet, seen, floor });
        if let Some((seq, head)) = seen {
            if !self.known.lock().drafts.contains_key(&head) {
                self.stage
                    .violated(format!("a read of {wallet} returned data that no client pushed"));
            }
            self.raise(wallet, seq);
        }
        Ok(seen)
    }

    /// Pushes once, to the current leader. Returns whether the push was acknowledged.
    pub(super) async fn push(&self, first: &Draft) -> bool {
        match self.read(first.wallet).await {
            Ok(seen) => self.push_behind(seen, first, None).await,
            Err(()) => false,
        }
    }

    /// Pushes once, to this node only. Returns whether the push was acknowledged.
    pub(super) async fn push_on(&self, machine: &Arc<Machine>, first: &Draft) -> bool {
        let seen = self.known.lock().outcomes.get(&first.wallet).and_then(|outcomes| {
            let (seq, head) = outcomes.done.last_key_value()?;
            Some((*seq, *head))
        });
        self.push_behind(seen, first, Some(machine)).await
    }

    async fn push_behind(
        &self,
        seen: Option<(u64, HeadHash)>,
        first: &Draft,
        only: Option<&Arc<Machine>>,
    ) -> bool {
        let base = match seen {
            None => Some(first.clone()),
            Some((_, head)) => self.known.lock().drafts.get(&head).cloned(),
        };
        let Some(base) = base else { return false };
        let (mark, floor) = {
            let mut known = self.known.lock();
            known.marks += 1;
            (known.marks, known.floors.get(&first.wallet).copied().unwrap_or_default())
        };
        let body = [mark.to_be_bytes().as_slice(), &[0; 120]].concat();
        let write = Edit::Write(record(&(mark % 8).to_string()), body);
        let (push, next) = base.push(&device("phone"), &[write], 1_000 * mark);
        self.known.lock().drafts.insert(next.hash(), next.clone());
        let command = Command::Push(Box::new(push));
        for attempt in 0..=RETRIES {
            let push = Push {
                wallet: first.wallet,
                seq: next.seq(),
                head: next.hash(),
                base: base.hash(),
                floor,
                is_retry: attempt > 0,
            };
            match self.propose(&command, &push, only).await {
                Outcome::Done => return true,
                Outcome::Refused => return false,
                Outcome::Unknown => {
                    self.stage.count("outcomes unknown", 1);
                    sleep(self.stage.time(20, 500)).await;
                }
            }
        }
        false
    }

    async fn propose(
        &self,
        command: &Command,
        push: &Push,
        only: Option<&Arc<Machine>>,
    ) -> Outcome {
        // The client finds the leader by asking.
        for _ in 0..5 {
            let leaders: Vec<_> =
                self.machines.iter().filter(|machine| machine.leads(WALLETS)).cloned().collect();
            let any = || self.stage.pick(&leaders).or_else(|| self.machine());
            let Some(machine) = only.cloned().or_else(any) else {
                sleep(self.stage.time(20, 200)).await;
                continue;
            };
            let boot = machine.disk.boot();
            let Some(node) = machine.node() else { continue };
            let answer = node.propose(WALLETS, command).await;
            if boot != machine.disk.boot() {
                return Outcome::Unknown;
            }
            match answer {
                Ok(Reply::Pushed { .. }) => {
                    self.acknowledged(&machine, command, push);
                    return Outcome::Done;
                }
                Ok(reply) => {
                    self.stage.note(format_args!("n{} refuses: {reply:?}", machine.id));
                    self.refused(push);
                    return Outcome::Refused;
                }
                Err(ProposeError::NotLeader(_) | ProposeError::Overloaded) => {
                    sleep(self.stage.time(10, 100)).await;
                }
                Err(_) => return Outcome::Unknown,
            }
        }
        Outcome::Unknown
    }

    fn acknowledged(&self, machine: &Machine, command: &Command, push: &Push) {
        self.raise(push.wallet, push.seq);
        self.known.lock().outcomes.entry(push.wallet).or_default().done.insert(push.seq, push.head);
        self.stage.count("pushes acknowledged", 1);
        self.stage
            .note(format_args!("n{} acknowledges {} at {}", machine.id, push.wallet, push.seq));
        let bytes = Bytes::from(command.encode().unwrap());
        let content = content(&EntryPayload::Normal(CommandBytes::from(bytes)));
        self.stage.happened(&Event::Acknowledged { group: WALLETS, content, push });
    }

    fn refused(&self, push: &Push) {
        if push.is_retry {
            self.stage.count("retries refused", 1);
        }
        let mut known = self.known.lock();
        known.outcomes.entry(push.wallet).or_default().refused.insert((push.seq, push.head));
        drop(known);
        self.stage.happened(&Event::Refused { push });
    }
}

enum Outcome {
    Done,
    Refused,
    Unknown,
}
