//! Any order of edits, forms, undos, purges, pushes, failed pushes, pulls, crashes and revocations.
//!
//! Each edit writes a new value. The model checks after each step that a device has kept the values which it no longer
//! shows, and that the cluster has never had a value which was private, or which ended before it was sent. At the end,
//! all devices must agree, and have each value that no user has seen and then replaced.

use std::collections::{BTreeSet, HashMap};
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::fake::WalletState;
use crate::wallet::records::edit::is_private;
use crate::{Sharing, SyncPolicy, WalletId};

/// The only record that becomes private. The other devices then drop their earlier values of it.
const DIARY: &str = "2";

type Values = BTreeSet<String>;

#[derive(Clone, Debug)]
enum Step {
    /// Record and field. Field 0 is the body.
    Edit(u8, u8),
    OpenForm(u8),
    SaveForm(u8),
    Delete(u8),
    MakePrivate,
    /// Counts from the newest kept value.
    Undo(usize),
    Purge,
    Push(Option<Fault>),
    Pull,
    Crash,
    RevokeNext {
        reencrypts: bool,
    },
}

fn any_step() -> impl Strategy<Value = Step> {
    let faults = vec![None, None, Some(Fault::LoseRequest), Some(Fault::LoseResponse)];
    prop_oneof![
        12 => (0..3_u8, 0..3_u8).prop_map(|(record, field)| Step::Edit(record, field)),
        3 => (0..2_u8).prop_map(Step::OpenForm),
        3 => (0..3_u8).prop_map(Step::SaveForm),
        2 => (0..3_u8).prop_map(Step::Delete),
        2 => Just(Step::MakePrivate),
        3 => (0..3_usize).prop_map(Step::Undo),
        1 => Just(Step::Purge),
        12 => prop::sample::select(faults).prop_map(Step::Push),
        4 => Just(Step::Pull),
        2 => Just(Step::Crash),
        1 => any::<bool>().prop_map(|reencrypts| Step::RevokeNext { reencrypts }),
    ]
}

/// All values in a record and its conflicts.
fn values(record: &Record) -> Values {
    let conflicts =
        record.conflicts.iter().flat_map(|conflict| values(&conflict.record().unwrap()));
    let body = String::from_utf8_lossy(&record.body).into();
    record
        .fields
        .values()
        .cloned()
        .chain([body])
        .chain(conflicts)
        .filter(|it| !it.is_empty())
        .collect()
}

/// One attempt to push, which gets no answer.
pub(super) async fn push_unanswered(fake: &Fake, wallet: &mut Wallet, fault: &Fault) {
    fake.fail_always(fault);
    wallet.core.exchange.client.deadlines.overall = Duration::ZERO;
    let _ = wallet.push().await;
    wallet.core.exchange.client = fake.client();
    fake.set_faults([]);
}

fn shown(wallet: &Wallet) -> Vec<Record> {
    wallet.list().unwrap().into_iter().filter_map(|info| info.record).collect()
}

fn shared_values(records: &[Record]) -> Values {
    records.iter().filter(|record| !is_private(record)).flat_map(values).collect()
}

fn kept_values(wallet: &Wallet) -> Values {
    let kept = wallet.replaced().unwrap();
    kept.iter().flat_map(|it| values(&wallet.replaced_value(it.number).unwrap())).collect()
}

/// Returns the value that was there.
fn set(record: &mut Record, field: u8, value: &str) -> String {
    match field {
        0 => String::from_utf8(replace(&mut *record.body, value.into())).unwrap(),
        _ => record.fields.insert(field.to_string(), value.into()).unwrap_or_default(),
    }
}

/// A device that reads every head, also one that the same push replaces.
pub(super) struct Observer {
    wallet: Wallet,
    cluster: Fake,
    states: Arc<Mutex<Vec<HashMap<WalletId, WalletState>>>>,
    published: Values,
}

impl Observer {
    pub(super) async fn new(fake: &Fake, code: &RecoveryCode) -> Self {
        let mut wallet = second(fake, code).await;
        let cluster = fake.copy();
        wallet.core.exchange.client = cluster.client();
        wallet.core.exchange.connection.set_session(None);

        let states = Arc::<Mutex<Vec<_>>>::default();
        let (source, copies) = (fake.clone(), states.clone());
        fake.hook(move |_| copies.lock().push(source.wallets()));
        Self { wallet, cluster, states, published: Values::new() }
    }

    /// The values that the cluster has ever had.
    pub(super) async fn published(&mut self) -> &Values {
        let states = take(&mut *self.states.lock());
        for state in states {
            self.cluster.replace(state);
            self.wallet.pull().await.unwrap();
            self.published.extend(shared_values(&shown(&self.wallet)));
        }
        &self.published
    }
}

struct Device {
    wallet: Wallet,
    /// The edits that only this device has acknowledged.
    unsent: Values,
    form: Option<Record>,
}

struct Model {
    fake: Fake,
    home: TempDir,
    devices: Vec<Device>,
    observer: Observer,
    /// The values that no user has seen and then replaced.
    owed: Values,
    /// The values that ended before the cluster had them. An undo or a form may bring them back.
    withheld: Values,
    /// The values that became private before the cluster had them.
    secret: Values,
}

impl Model {
    async fn step(&mut self, number: usize, at: usize, step: &Step) {
        let before = shown(&self.devices[at].wallet);
        self.act(number, at, step).await;
        let wallet = &self.devices[at].wallet;
        let after = shown(wallet);
        let published = self.observer.published().await;

        let is_on_this_device =
            !matches!(step, Step::Push(_) | Step::Pull | Step::RevokeNext { .. });
        let protected = before.iter().filter(|it| is_on_this_device || !it.name.starts_with(DIARY));
        let mut ended: Values = protected.flat_map(values).collect();
        ended.retain(|value| after.iter().all(|record| !values(record).contains(value)));
        assert_eq!(&ended - &kept_values(wallet), Values::new(), "not kept after {step:?}");

        if is_on_this_device {
            self.withheld.extend(&ended - published);
            self.withheld = &self.withheld - &shared_values(&after);
            let private: Values =
                after.iter().filter(|it| is_private(it)).flat_map(values).collect();
            self.secret.extend(&(&private - &shared_values(&after)) - published);
        }
        assert_eq!(published & &self.withheld, Values::new(), "sent after its end");
        assert_eq!(published & &self.secret, Values::new(), "sent although private");
    }

    async fn act(&mut self, number: usize, at: usize, step: &Step) {
        let next = (at + 1) % self.devices.len();
        let victim = self.devices[next].wallet.device();
        let Device { wallet, unsent, form } = &mut self.devices[at];
        let value = number.to_string();
        match step {
            Step::Edit(name, field) => {
                let name = name.to_string();
                let mut edited = wallet.get(&name).unwrap_or(record(&name, ""));
                self.owed.remove(&set(&mut edited, *field, &value));
                self.owed.extend((!is_private(&edited)).then(|| value.clone()));
                unsent.insert(value);
                wallet.put(edited).unwrap();
            }
            Step::OpenForm(name) => *form = wallet.get(&name.to_string()).ok(),
            Step::SaveForm(field) => {
                let Some(read) = form.take() else { return };
                let mut edited = read.clone();
                self.owed.remove(&set(&mut edited, *field, &value));
                self.owed.insert(value.clone());
                unsent.insert(value);
                wallet.core.records().put_edited(edited, Some(&read)).unwrap();
            }
            Step::Delete(name) => {
                let Ok(seen) = wallet.get(&name.to_string()) else { return };
                wallet.delete(&seen.name).unwrap();
                self.owed = &self.owed - &values(&seen);
            }
            Step::MakePrivate => {
                let Ok(seen) = wallet.get(DIARY) else { return };
                let private = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
                wallet.share(DIARY, private).unwrap();
                self.owed = &self.owed - &values(&seen);
            }
            Step::Undo(index) => {
                let Some(kept) = wallet.replaced().unwrap().into_iter().nth(*index) else { return };
                let before = shown(wallet);
                let name = history::undo::undo(wallet.core.records(), kept.number).unwrap();
                for replaced in before.iter().filter(|record| record.name == name) {
                    self.owed = &self.owed - &values(replaced);
                }
            }
            Step::Purge => {
                let before = wallet.list().unwrap();
                history::purge::purge_and_report(wallet.core.records(), None).unwrap();
                assert_eq!((wallet.list().unwrap(), kept_values(wallet)), (before, Values::new()));
            }
            Step::Push(None) => wallet.push().await.map(|_| unsent.clear()).unwrap(),
            Step::Push(Some(fault)) => push_unanswered(&self.fake, wallet, fault).await,
            Step::Pull => drop(wallet.pull().await.unwrap()),
            Step::Crash => {
                // The files as they are while the wallet is open.
                let left = self.home.path().join(value);
                copy_profile(&wallet.core.exchange.place.name(), &left, &[]);
                *wallet = open(&self.fake, &left).unwrap();
            }
            // The victim has a higher index, so that this device keeps its own.
            Step::RevokeNext { reencrypts } if at < next => {
                wallet.members_mut().revoke(victim).await.unwrap();
                if *reencrypts {
                    wallet.members_mut().reencrypt().await.unwrap();
                }
                let mut revoked = self.devices.remove(next);
                assert!(revoked.wallet.pull().await.is_err());
                self.owed = &self.owed - &revoked.unsent;
            }
            Step::RevokeNext { .. } => {}
        }
    }
}

async fn run(steps: Vec<(usize, Step)>) {
    let (fake, home, profile) = home();
    let (first, code) = create_at(&fake, Storage::Directory(profile)).await;
    let mut wallets = vec![first];
    for name in ["two", "three", "four"] {
        let storage = Storage::Directory(home.path().join(name));
        wallets.push(recover_at(&fake, storage, &code, (name, Keep::All)).await.unwrap().0);
    }
    let device = |wallet| Device { wallet, unsent: Values::new(), form: None };
    let mut model = Model {
        devices: wallets.into_iter().map(device).collect(),
        observer: Observer::new(&fake, &code).await,
        fake,
        home,
        owed: Values::new(),
        withheld: Values::new(),
        secret: Values::new(),
    };

    for (number, (at, step)) in steps.iter().enumerate() {
        model.step(number, at % model.devices.len(), step).await;
    }
    for step in [Step::Push(None), Step::Push(None), Step::Pull] {
        for at in 0..model.devices.len() {
            model.step(0, at, &step).await;
        }
    }

    let expected = shown(&second(&model.fake, &code).await);
    for device in &model.devices {
        let mut shared = shown(&device.wallet);
        shared.retain(|record| !is_private(record));
        assert_eq!(shared, expected);
    }
    assert!(expected.is_sorted_by(|one, next| one.name < next.name), "a name occurs twice");
    assert_eq!(&model.owed - &shared_values(&expected), Values::new(), "lost edits");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, max_shrink_iters: 200, rng_seed: RngSeed::Fixed(19), ..Default::default() })]

    #[test]
    fn all_devices_converge_and_no_acknowledged_edit_is_lost(steps in prop::collection::vec((prop_oneof![Just(0), 0..4_usize], any_step()), 1..100)) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(run(steps));
    }
}

#[tokio::test(start_paused = true)]
async fn different_fields_merge_and_the_same_field_keeps_both_values() {
    let (_, mut phone, mut tablet) = two_devices().await;
    let set = async |wallet: &mut Wallet, field: &str, value: &str| {
        let mut record = wallet.get("licence").unwrap();
        record.fields.insert(field.into(), value.into());
        wallet.put(record).unwrap();
        wallet.push().await.unwrap();
        wallet.get("licence").unwrap()
    };
    set(&mut phone, "colour", "red").await;
    let merged = set(&mut tablet, "label", "car").await;
    assert_eq!((merged.fields.len(), merged.conflicts.len()), (2, 0));

    let clashed = set(&mut phone, "label", "van").await;
    assert_eq!(
        (&*clashed.fields["label"], clashed.conflicts[0].fields().collect()),
        ("car", vec!["label"])
    );

    set(&mut phone, "colour", "blue").await;
    phone.settle("licence", Some(1)).unwrap();
    assert_eq!(Vec::from_iter(phone.get("licence").unwrap().fields.into_values()), ["blue", "van"]);
}
