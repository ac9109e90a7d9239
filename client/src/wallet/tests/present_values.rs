//! A push sends only present values.

use super::convergence::{Observer, push_unanswered};
use super::rogue::patient;
use super::*;
use crate::{Sharing, SyncPolicy};

#[tokio::test(start_paused = true)]
async fn a_value_that_ends_after_a_failed_push_never_reaches_the_cluster() {
    for end in ["deletion", "edit", "private", "discard"] {
        let (fake, mut phone, code) = create().await;
        let mut observer = Observer::new(&fake, &code).await;
        phone.pull().await.unwrap();
        phone.put(record("note", "secret")).unwrap();
        push_unanswered(&fake, &mut phone, &Fault::LoseRequest).await;

        let private = Sharing { policy: SyncPolicy::DeviceOnly, ..Sharing::default() };
        match end {
            "deletion" => phone.delete("note").unwrap(),
            "edit" => phone.put(record("note", "harmless")).unwrap(),
            "private" => phone.share("note", private).unwrap(),
            _ => phone.discard().unwrap(),
        }
        push(&mut phone, "other", "later").await;

        let published = observer.published().await;
        assert!(
            published.contains("later") && !published.contains("secret"),
            "{end}: {published:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_deletion_stops_the_retries_of_a_push_in_progress() {
    let (fake, mut phone, code) = create().await;
    let mut observer = Observer::new(&fake, &code).await;
    phone.pull().await.unwrap();
    phone.set_deadlines(patient(&fake).deadlines).unwrap();
    let phone = phone.into_shared();
    phone.put(record("note", "secret")).await.unwrap();
    phone.put(record("other", "later")).await.unwrap();
    let attempts = fake.pushed().len();
    fake.fail_always(&Fault::LoseRequest);

    let delete = async {
        while fake.pushed().len() == attempts {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        phone.delete("note").await.unwrap();
        fake.set_faults([]);
    };
    let (pushed, ()) = tokio::join!(phone.push(), delete);

    assert_eq!(pushed.unwrap().written, 1);
    assert_eq!(Vec::from_iter(observer.published().await), ["later"]);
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
