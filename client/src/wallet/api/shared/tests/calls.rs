//! The flat methods, the results of transactions, and searches by name.

use std::collections::BTreeSet;
use std::error::Error;

use proptest::prelude::*;

use super::concurrency::{patient_replicas, until_sent};
use super::*;
use crate::Class;

/// In neither NFC nor NFD.
const MIXED: &str = "\u{e4}o\u{308}";

#[tokio::test(start_paused = true)]
async fn the_question_mark_converts_the_error_of_a_transaction() {
    async fn own(wallet: &SharedWallet) -> Result<()> {
        Ok(wallet.transact(|tx| tx.put(record("", ""))).await?)
    }
    async fn boxed(wallet: &SharedWallet) -> Result<(), Box<dyn Error + Send + Sync>> {
        wallet.update(|_| Ok(())).await?;
        Ok(wallet.transact(|_| Err(Box::<dyn Error + Send + Sync>::from("sold out"))).await?)
    }
    /// `anyhow` accepts such errors. Its own implements `Debug` and `Display`, but not `Error`.
    fn is_accepted(error: impl Error + Send + Sync + 'static) -> String {
        error.to_string()
    }
    let (_, wallet, _) = patient_replicas().await;

    assert_eq!(own(&wallet).await.unwrap_err().code(), "usage");
    assert_eq!(boxed(&wallet).await.unwrap_err().to_string(), "sold out");
    assert_eq!(is_accepted(TransactionError::Aborted("sold out")), "sold out");
}

#[tokio::test(start_paused = true)]
async fn a_converted_doubt_can_be_resolved_and_advises_no_repetition() {
    let (fake, wallet, _) = patient_replicas().await;
    fake.set_faults([Fault::LoseResponse, Fault::Refuse("quota_full")]);
    let error = write(&wallet, "two").await.unwrap_err();
    assert_eq!((error.code(), error.class()), ("unknown_outcome", Class::Unavailable));

    let message = ClientError::from(error).to_string();

    let doubt = message.strip_prefix("the transaction may have taken effect: resolve ").unwrap();
    assert!(wallet.resolve(&doubt.parse().unwrap()).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn an_update_resolves_its_doubt_and_returns_the_value_of_the_run_that_counts() {
    for (fault, runs) in [(Fault::LoseResponse, 1), (Fault::LoseRequest, 2)] {
        let (fake, wallet, other) = patient_replicas().await;
        fake.set_faults([fault, Fault::Refuse("quota_full")]);
        let mut run = 0;

        let updated = wallet.update(|tx| {
            run += 1;
            tx.put(record("licence", &run.to_string()))?;
            Ok(run)
        });

        assert_eq!(updated.await.unwrap(), runs);
        assert_eq!(read(&other).await, runs.to_string());
    }
}

#[tokio::test]
async fn a_revocation_does_not_wait_for_a_transaction_without_an_answer() {
    let (fake, phone, tablet) = crate::wallet::tests::two_devices().await;
    let phone = phone.into_shared();
    phone.set_deadlines(concurrency::patient(&fake).deadlines).unwrap();
    fake.set_faults([Fault::Hang]);
    let mut hanging = Box::pin(write(&phone, "two"));
    until_sent(&fake, "Wallets/Push", &mut hanging).await;

    phone.revoke(tablet.device()).await.unwrap();

    assert!(fake.wallet(&phone.id()).membership.active(&tablet.device()).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_response_adds_only_the_changes_that_no_other_call_has_stored() {
    let (_, wallet, other) = patient_replicas().await;
    let (_call, Core { exchange: mut slow, .. }) = wallet.begin().unwrap();
    slow.records.reload().unwrap();
    let held = crate::fetch::Held::of(slow.known().unwrap());
    other.update(|tx| tx.put(record("brief", ""))).await.unwrap();
    write(&other, "two").await.unwrap();
    wallet.pull().await.unwrap();
    wallet.put(record("licence", "edited")).await.unwrap();
    other.update(|tx| tx.delete("brief").and(tx.put(record("new", "")))).await.unwrap();

    let received = slow.fetch_since(held).await.unwrap();
    let report = slow.store(received).await.unwrap();

    assert_eq!(report.changed, ["licence", "new"]);
    let records = Vec::from_iter(wallet.list().unwrap().into_iter().filter_map(|info| info.record));
    assert_eq!(records, [record("licence", "edited"), record("new", "")]);
    assert_eq!(
        slow.records.local.known().unwrap().unwrap().head.hash(),
        other.summary().unwrap().head
    );
}

#[tokio::test(start_paused = true)]
async fn a_batch_and_its_wallet_see_its_changes_at_once() {
    let (_, wallet, _) = patient_replicas().await;
    let seen = wallet.batch(|batch| {
        batch.delete("licence")?;
        batch.put(record("ticket", ""))?;
        Ok::<_, ClientError>((batch.list()?.len(), wallet.summary()?.changes))
    });
    assert_eq!(seen.await.unwrap(), (1, 2));
}

#[tokio::test(start_paused = true)]
async fn a_miss_reads_no_record_and_every_spelling_hits_also_in_an_older_copy() {
    let (fake, store) = (Fake::default(), Arc::new(Flaky::default()));
    let (mut created, _) = create_at(&fake, Storage::Custom(store.clone())).await;
    crate::wallet::tests::push(&mut created, MIXED, "one").await;
    let newer_row = created.local().name_rows(MIXED, &created.info(MIXED).unwrap().id)[1];
    let older =
        [RowChange::new("names", &newer_row, None), RowChange::new("meta", b"spellings", None)];
    store.write(older.into(), true).unwrap();
    let wallet =
        fake.client().open(Storage::Custom(store.clone()), &Protection::FileMode).await.unwrap();
    store.2.store(0, Ordering::Relaxed);

    assert_eq!(wallet.get("F\u{fc}hrerschein").unwrap_err().code(), "no_such_record");

    assert_eq!(store.2.load(Ordering::Relaxed), 0);
    for spelling in [MIXED, "\u{e4}\u{f6}", "a\u{308}o\u{308}", "a\u{308}\u{f6}"] {
        assert_eq!(wallet.get(spelling).unwrap().name, MIXED);
    }
}

#[tokio::test(start_paused = true)]
async fn a_page_after_a_commit_reads_only_its_own_records() {
    let (fake, store) = (Fake::default(), Arc::new(Flaky::default()));
    let wallet = create_at(&fake, Storage::Custom(store.clone())).await.0.into_shared();
    wallet
        .update(|tx| (10..40).try_for_each(|n| tx.put(record(&n.to_string(), ""))))
        .await
        .unwrap();
    wallet.read(|tx| tx.with(|wallet| wallet.page("", None, 1))).await.unwrap();
    write(&wallet, "one").await.unwrap();
    store.2.store(0, Ordering::Relaxed);

    let page = wallet.read(|tx| tx.with(|wallet| wallet.page("2", Some("23"), 3))).await.unwrap();

    assert_eq!((page.len(), store.2.load(Ordering::Relaxed)), (3, 3));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// Each step adds a name or deletes it.
    #[test]
    fn pages_follow_the_commits_of_all_replicas(
        steps in prop::collection::vec(("[ab]{1,2}", any::<bool>(), "[ab]?", "[ab]{0,2}"), 1..10),
    ) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let (_, wallet, other) = patient_replicas().await;
            let mut model = BTreeSet::from(["licence".to_owned()]);
            for (name, is_own, prefix, after) in steps {
                let toggle = |tx: &Transaction| if tx.delete(&name)? { Ok(()) } else { tx.put(record(&name, "")) };
                let writer = if is_own { &wallet } else { &other };
                writer.update(toggle).await.unwrap();
                model = &model ^ &BTreeSet::from([name]);

                let page = wallet.read(|tx| tx.with(|wallet| wallet.page(&prefix, Some(&after), 2))).await.unwrap();
                let names = Vec::from_iter(page.iter().map(|info| &info.record.as_ref().unwrap().name));
                let expected = model.iter().filter(|name| name.starts_with(&prefix) && **name > after);
                assert_eq!(names, Vec::from_iter(expected.take(2)));
            }
        });
    }
}

#[test]
fn the_copy_of_an_error_for_each_watch_keeps_its_class_and_code() {
    use crate::{CryptoError, LocalError, ProfileError};

    let errors: [ClientError; 5] = [
        ProfileError::Open { path: "phone".into(), mode: 0o644, wanted: 0o600 }.into(),
        ProfileError::Damaged { path: "phone".into(), problem: "is empty" }.into(),
        ProfileError::Busy("phone".into()).into(),
        LocalError::Busy.into(),
        CryptoError::KeyUnavailable("down".to_owned()).into(),
    ];
    for error in errors {
        let copy = error.duplicate();
        assert_eq!((copy.class(), copy.code()), (error.class(), error.code()));
    }
}

#[tokio::test]
async fn the_requests_of_a_reencryption_and_of_a_healing_share_one_deadline() {
    let overall = Duration::from_millis(300);
    let (fake, wallet, _) = patient_replicas().await;
    wallet.set_deadlines(crate::Deadlines { overall, ..Default::default() }).unwrap();
    fake.before_pulls(move || std::thread::sleep(overall));

    assert_error!(wallet.reencrypt().await, ClientError::Unavailable(_));
    assert_error!(wallet.heal("", false).await, ClientError::Unavailable(_));
}
