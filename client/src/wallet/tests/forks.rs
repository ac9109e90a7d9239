//! A model of restores: a write replaces only writes that its author had seen.
//!
//! Values repeat, so the merge cannot tell writes apart by them. The model gives each write a number, and follows which
//! numbers each device and each backup has seen.

use std::collections::{BTreeSet, HashMap};

use proptest::{prelude::*, test_runner::RngSeed};
use types::WalletId;

use super::rogue::patient;
use super::{create, record, second};
use crate::fake::{Fake, WalletState};
use crate::{Protection, Record, SharedWallet};

const NAMES: [&str; 2] = ["x", "y"];
const VALUES: [&str; 2] = ["on", "off"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Without a value, it deletes.
    Write {
        name: &'static str,
        value: Option<&'static str>,
        is_transaction: bool,
    },
    /// Creates a ticket, whose name is never used again.
    Issue,
    /// Edits or deletes the first ticket in a transaction.
    Label,
    Redeem,
    /// Deletes more records than the device's list holds.
    Overflow,
    Sync,
    /// Replaces the device by a new instance, which knows nothing of the past.
    Load,
    Backup,
    Restore(usize),
}

fn steps() -> impl Strategy<Value = Vec<(usize, Step)>> {
    let (name, value) =
        (prop::sample::select(&NAMES), prop::option::weighted(0.8, prop::sample::select(&VALUES)));
    let write = (name, value, any::<bool>());
    let step = prop_oneof![
        32 => write.prop_map(|(name, value, is_transaction)| Step::Write { name, value, is_transaction }),
        24 => prop::sample::select(&[Step::Issue, Step::Label, Step::Redeem, Step::Sync, Step::Load, Step::Backup]),
        1 => Just(Step::Overflow),
        12 => (0..4_usize).prop_map(Step::Restore),
    ];
    prop::collection::vec((0..3_usize, step), 8..30)
}

type Seen = BTreeSet<usize>;

struct Write {
    name: String,
    value: Option<&'static str>,
    seen: Seen,
}

struct Model {
    fake: Fake,
    devices: Vec<(SharedWallet, Seen)>,
    cluster: Seen,
    backups: Vec<(HashMap<WalletId, WalletState>, Seen)>,
    writes: Vec<Write>,
}

impl Model {
    /// With `are_instances`, all three are one member, whose list of deletions is short.
    async fn new(are_instances: bool) -> Self {
        let (fake, first, code) = create().await;
        let mut wallets = vec![first.into_shared()];
        for _ in 0..2 {
            wallets.push(match are_instances {
                true => load(&fake, &wallets[0]).await,
                false => second(&fake, &code).await.into_shared(),
            });
        }
        wallets.iter().for_each(|wallet| wallet.set_deadlines(patient(&fake).deadlines).unwrap());
        let devices = wallets.into_iter().map(|wallet| (wallet, Seen::new())).collect();
        let mut model =
            Self { fake, devices, cluster: Seen::new(), backups: Vec::new(), writes: Vec::new() };
        model.step(0, Step::Write { name: "x", value: Some("off"), is_transaction: false }).await;
        model.step(1, Step::Issue).await;
        model.step(2, Step::Backup).await;
        model
    }

    async fn step(&mut self, device: usize, step: Step) {
        if let Step::Restore(number) = step {
            let (wallets, seen) = self.backups[number % self.backups.len()].clone();
            self.cluster = seen;
            return self.fake.replace(wallets);
        }
        self.sync(device).await;
        let wallet = self.devices[device].0.clone();
        let is_ticket = |name: &String| name.parse::<usize>().is_ok();
        let ticket = records(&wallet).into_iter().map(|it| it.name).find(is_ticket);
        match (step, ticket) {
            (Step::Write { name, value, is_transaction }, _) => {
                self.write(device, name, value, is_transaction).await
            }
            (Step::Issue, _) => {
                self.write(device, &self.writes.len().to_string(), Some("on"), true).await
            }
            (Step::Label, Some(name)) => self.write(device, &name, Some("off"), true).await,
            (Step::Redeem, Some(name)) => self.write(device, &name, None, true).await,
            (Step::Overflow, _) => {
                let names = || (0..9).map(|number| format!("filler {number}"));
                wallet
                    .update(|tx| names().try_for_each(|name| tx.put(record(&name, ""))))
                    .await
                    .unwrap();
                wallet
                    .update(|tx| names().try_for_each(|name| tx.delete(&name).map(drop)))
                    .await
                    .unwrap();
            }
            (Step::Load, _) => self.devices[device].0 = load(&self.fake, &wallet).await,
            (Step::Backup, _) => self.backups.push((self.fake.wallets(), self.cluster.clone())),
            _ => {}
        }
    }

    async fn write(
        &mut self,
        device: usize,
        name: &str,
        value: Option<&'static str>,
        is_transaction: bool,
    ) {
        let (wallet, seen) = &mut self.devices[device];
        match (value, is_transaction) {
            (Some(value), true) => {
                wallet.update(|tx| tx.put_with(record(name, value), false)).await.unwrap()
            }
            (None, true) => wallet.update(|tx| tx.delete(name).map(drop)).await.unwrap(),
            (Some(value), false) => {
                wallet.put(record(name, value)).await.unwrap();
                wallet.settle(name, None).await.unwrap();
            }
            (None, false) if wallet.get(name).is_ok() => wallet.delete(name).await.unwrap(),
            (None, false) => {}
        }
        wallet.push().await.unwrap();
        self.writes.push(Write { name: name.to_owned(), value, seen: seen.clone() });
        seen.insert(self.writes.len() - 1);
        self.cluster.clone_from(seen);
    }

    /// Heals if necessary, and checks the result.
    async fn sync(&mut self, device: usize) {
        let (wallet, seen) = &mut self.devices[device];
        if wallet.pull().await.is_err() {
            wallet.heal("", true).await.unwrap();
        }
        self.cluster.append(seen);
        seen.clone_from(&self.cluster);

        let records = records(wallet);
        let writes = || self.cluster.iter().map(|number| (number, &self.writes[*number]));
        for (number, Write { name, value, .. }) in writes() {
            let is_replaced =
                writes().any(|(_, later)| later.name == *name && later.seen.contains(number));
            match value {
                Some(value) => assert!(
                    is_replaced || has_value(&records, name, value),
                    "write {number} is lost"
                ),
                None => assert!(
                    NAMES.contains(&&**name) || wallet.get(name).is_err(),
                    "ticket {name} is back"
                ),
            }
        }
    }
}

async fn load(fake: &Fake, wallet: &SharedWallet) -> SharedWallet {
    patient(fake).load(&wallet.save().unwrap(), &Protection::FileMode).await.unwrap()
}

fn records(wallet: &SharedWallet) -> Vec<Record> {
    wallet.list().unwrap().into_iter().filter_map(|info| info.record).collect()
}

/// As the current value, as a conflict, or in a separate record.
fn has_value(records: &[Record], name: &str, value: &str) -> bool {
    let named = records.iter().filter(|it| it.name.split(" (conflict").next() == Some(name));
    let mut values =
        named.flat_map(|it| it.conflicts.iter().filter_map(|it| it.record()).chain([it.clone()]));
    values.any(|it| *it.body == value.as_bytes())
}

async fn run(are_instances: bool, steps: &[(usize, Step)], order: [usize; 3]) {
    let mut model = Model::new(are_instances).await;
    for (device, step) in steps {
        model.step(*device, *step).await;
    }
    for device in order {
        model.sync(device).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_edit_after_a_restore_outlives_a_lost_history_that_passed_through_its_value() {
    let write = |value| Step::Write { name: "x", value: Some(value), is_transaction: false };
    let steps = [(0, write("on")), (0, write("off")), (0, Step::Restore(0)), (1, write("on"))];
    run(false, &steps, [0, 1, 2]).await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, max_shrink_iters: 200, rng_seed: RngSeed::Fixed(19), ..Default::default() })]

    #[test]
    fn no_merge_loses_a_write_or_returns_a_ticket(
        are_instances: bool,
        steps in steps(),
        order in Just([0, 1, 2]).prop_shuffle(),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        runtime.block_on(run(are_instances, &steps, order));
    }
}
