use std::path::Path;

use redb::{Database, ReadableTable, TableDefinition};

use crate::error::ClientError;
use crate::fake::Fault;
use crate::local::LocalError;
use crate::wallet::Wallet;
use crate::wallet::tests::{copy_profile, create, create_on_disk, open, push, record};

const WORK: TableDefinition<'_, &[u8; 16], &[u8]> = TableDefinition::new("work");

/// Damages the change with the highest id. Among changes of the same size, a push sends it last.
fn damage_last_change(copy: &Path) {
    let copy = Database::open(copy).unwrap();
    let write = copy.begin_write().unwrap();
    let mut work = write.open_table(WORK).unwrap();
    let (id, mut row) =
        work.last().unwrap().map(|(id, row)| (*id.value(), row.value().to_vec())).unwrap();
    *row.last_mut().unwrap() ^= 1;
    work.insert(&id, row.as_slice()).unwrap();
    drop(work);
    write.commit().unwrap();
}

#[tokio::test]
async fn a_push_reads_each_change_only_when_it_builds_its_commit() {
    let (fake, _home, profile, mut wallet) = create_on_disk().await;
    for number in 0..40 {
        wallet.put(record(&format!("large {number:02}"), &"x".repeat(200_000))).unwrap();
    }
    drop(wallet);
    damage_last_change(&profile.join("local.redb"));

    let partial = open(&fake, &profile).unwrap().push_or_explain().await.unwrap_err();
    assert!(matches!(partial.error, ClientError::Local(LocalError::Damaged("a change"))));
    assert!(
        partial.report.written >= 25,
        "only the last commit, of at most 15 records, is missing"
    );
}

#[tokio::test]
async fn a_batch_is_on_disk_when_it_returns() {
    let (fake, _home, profile, mut wallet) = create_on_disk().await;
    let put = |wallet: &mut Wallet| {
        for number in 0..20 {
            wallet.put(record(&format!("record {number:02}"), "one"))?;
        }
        wallet.put(record("", "without a name"))
    };
    // A killed process leaves the file as it is at that moment.
    let [during, after] = ["during", "after"].map(|name| profile.with_file_name(name));
    let both = |wallet: &mut Wallet| {
        let result = wallet.batch(put).unwrap();
        copy_profile(&profile, &during, &[]);
        result
    };
    assert!(wallet.batch(both).unwrap().is_err());
    copy_profile(&profile, &after, &[]);
    assert!(open(&fake, &during).unwrap().list().unwrap().is_empty(), "the outer batch syncs");
    assert_eq!(open(&fake, &after).unwrap().list().unwrap().len(), 20, "a failure undoes nothing");
}

#[tokio::test(start_paused = true)]
async fn a_large_commit_that_is_stuck_holds_back_no_later_change() {
    for fault in [Fault::LoseRequest, Fault::LoseResponse] {
        let (fake, mut wallet, _) = create().await;
        wallet.put(record("scan", &"x".repeat(300_000))).unwrap();
        fake.fail_always(&fault);
        wallet.push().await.unwrap_err();
        fake.set_faults([]);
        let mut earlier = fake.pushed();
        wallet.delete("scan").unwrap();

        push(&mut wallet, "note", "small").await;

        let (later, (_, stuck)) = (fake.pushed().split_off(earlier.len()), earlier.pop().unwrap());
        assert!(later.iter().all(|(_, head)| *head != stuck), "it is not uploaded again");
        assert_eq!(
            fake.wallet(&wallet.id()).entries.len(),
            2,
            "the note and the name of the device"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_push_sends_smaller_commits_after_a_failure_and_each_record_once() {
    for (fault, commits_min) in [(Fault::LoseRequest, 3), (Fault::LoseResponse, 1)] {
        let (fake, mut wallet, _) = create().await;
        (0..20).for_each(|number| {
            wallet.put(record(&number.to_string(), &"x".repeat(5_000))).unwrap()
        });
        fake.set_faults([fault]);

        let report = wallet.push().await.unwrap();

        assert!(report.commits >= commits_min && report.written == 20, "{report:?}");
        assert!(fake.wallet(&wallet.id()).entries.iter().all(|entry| entry.version == 1));
    }
}
