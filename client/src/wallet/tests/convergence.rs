//! Any order of edits, pushes, pulls, crashes and revocations.

use std::collections::BTreeSet;
use std::mem::replace;
use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

#[derive(Clone, Debug)]
enum Step {
    /// Record and field. Field 0 is the body.
    Edit(u8, u8),
    Delete(u8),
    Push(Option<Fault>),
    Pull,
    Crash,
    RevokeNext {
        reencrypts: bool,
    },
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        10 => (0..2_u8, 0..3_u8).prop_map(|(record, field)| Step::Edit(record, field)),
        1 => (0..2_u8).prop_map(Step::Delete),
        8 => prop::sample::select(vec![None, None, Some(Fault::LoseRequest), Some(Fault::LoseResponse)]).prop_map(Step::Push),
        3 => Just(Step::Pull),
        2 => Just(Step::Crash),
        1 => any::<bool>().prop_map(|reencrypts| Step::RevokeNext { reencrypts }),
    ]
}

/// All values in a record and its conflicts. Each edit writes a new one.
fn values(record: &Record) -> BTreeSet<String> {
    let conflicts =
        record.conflicts.iter().flat_map(|conflict| values(&conflict.record().unwrap()));
    let body = String::from_utf8_lossy(&record.body).into();
    record.fields.values().cloned().chain([body]).chain(conflicts).collect()
}

/// One attempt to push, which gets no answer.
async fn push_unanswered(fake: &Fake, wallet: &mut Wallet, fault: &Fault) {
    fake.fail_always(fault);
    wallet.client.deadlines.overall = Duration::ZERO;
    let _ = wallet.push().await;
    wallet.client = fake.client();
    fake.set_faults([]);
}

async fn run(steps: Vec<(usize, Step)>) {
    let (fake, home, profile) = home();
    let (first, code) = create_at(&fake, Storage::Directory(profile)).await;
    // Each device with the edits that only it has acknowledged.
    let mut devices = vec![(first, BTreeSet::new())];
    for name in ["two", "three", "four"] {
        let storage = Storage::Directory(home.path().join(name));
        let (device, _) = recover_at(&fake, storage, &code, (name, Keep::All)).await.unwrap();
        devices.push((device, BTreeSet::new()));
    }
    // The values that no user has seen and then replaced.
    let mut owed = BTreeSet::new();
    for (number, (at, step)) in steps.into_iter().enumerate() {
        let (at, next) = (at % devices.len(), (at + 1) % devices.len());
        let (victim, (wallet, unsent)) = (devices[next].0.device(), &mut devices[at]);
        match step {
            Step::Edit(name, field) => {
                let (name, value) = (name.to_string(), number.to_string());
                let mut edited = wallet.get(&name).unwrap_or(record(&name, ""));
                let replaced = match field {
                    0 => String::from_utf8(replace(&mut *edited.body, value.clone().into())).ok(),
                    _ => edited.fields.insert(field.to_string(), value.clone()),
                };
                wallet.put(edited).unwrap();
                owed.remove(&replaced.unwrap_or_default());
                owed.insert(value.clone());
                unsent.insert(value);
            }
            Step::Delete(name) => {
                if let Ok(seen) = wallet.get(&name.to_string()) {
                    wallet.delete(&seen.name).unwrap();
                    owed = &owed - &values(&seen);
                }
            }
            Step::Push(None) => wallet.push().await.map(|_| unsent.clear()).unwrap(),
            Step::Push(Some(fault)) => push_unanswered(&fake, wallet, &fault).await,
            Step::Pull => drop(wallet.pull().await.unwrap()),
            Step::Crash => {
                // The files as they are while the wallet is open.
                let left = home.path().join(number.to_string());
                copy_profile(&wallet.place.name(), &left, &[]);
                *wallet = open(&fake, &left).unwrap();
            }
            Step::RevokeNext { reencrypts } if at != next => {
                wallet.members_mut().revoke(victim).await.unwrap();
                if reencrypts {
                    wallet.members_mut().reencrypt().await.unwrap();
                }
                let (mut revoked, lost) = devices.remove(next);
                assert!(revoked.pull().await.is_err());
                owed = &owed - &lost;
            }
            Step::RevokeNext { .. } => {}
        }
    }
    for (wallet, _) in &mut devices {
        wallet.push().await.unwrap();
    }
    let expected = second(&fake, &code).await.list().unwrap();
    for (wallet, _) in &mut devices {
        wallet.pull().await.unwrap();
        assert_eq!(wallet.list().unwrap(), expected);
    }
    let records = || expected.iter().map(|info| info.record.as_ref().unwrap());
    assert!(records().is_sorted_by(|one, next| one.name < next.name), "a name occurs twice");
    assert_eq!(&owed - &records().flat_map(values).collect(), BTreeSet::new(), "lost edits");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, max_shrink_iters: 200, rng_seed: RngSeed::Fixed(19), ..Default::default() })]

    #[test]
    fn all_devices_converge_and_no_acknowledged_edit_is_lost(steps in prop::collection::vec((0..4_usize, any_step()), 1..70)) {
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

#[tokio::test(start_paused = true)]
async fn a_record_that_is_deleted_during_its_first_push_stays_deleted() {
    for fault in [Fault::LoseRequest, Fault::LoseResponse] {
        let (fake, mut phone, code) = create().await;
        phone.put(record("note", "private")).unwrap();
        push_unanswered(&fake, &mut phone, &fault).await;

        phone.delete("note").unwrap();
        phone.push().await.unwrap();

        assert_eq!(second(&fake, &code).await.list().unwrap(), []);
    }
}
