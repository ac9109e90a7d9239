//! The index of a reader, which is slow and loses its connection.

use futures::stream::BoxStream;
use tokio::time::timeout;

use super::*;
use crate::{Record, Scope, Sharing, SyncPolicy};

const NAMES: [&str; 5] = ["p/a", "p/b", "p/\u{e4}", "p/a\u{308}", "q"];

struct Reader(BoxStream<'static, Result<KeyValueEvent>>, BTreeMap<String, Entry>);

impl Reader {
    /// Returns `false` if no event comes.
    async fn read(&mut self, patience_s: u64) -> bool {
        let Ok(event) = timeout(Duration::from_secs(patience_s), self.0.next()).await else {
            return false;
        };
        match event.unwrap().unwrap() {
            KeyValueEvent::Put(entry) => {
                assert_ne!(self.1.insert(entry.name.clone(), entry.clone()), Some(entry))
            }
            KeyValueEvent::Deleted(name) => assert!(self.1.remove(&name).is_some()),
            _ => {}
        }
        true
    }
}

async fn follow(steps: Vec<(u8, &str)>) {
    let cluster = Cluster::new();
    let writer = cluster.wallet().await.unwrap().key_value();
    writer.put("p/a", "present").await.unwrap();
    let store = replica(cluster.client(), &writer).await;
    store.wallet.put(Record::new("opaque", "p/b", "not pushed")).await.unwrap();
    let mut reader = Reader(store.watch("p/"), BTreeMap::new());

    for (kind, name) in steps {
        match kind {
            0 | 1 => drop(writer.put(name, [kind]).await.unwrap()),
            2 => drop(writer.delete(name).await.unwrap()),
            3 => drop(store.put(name, "own").await.unwrap()),
            4 => drop(reader.read(1).await),
            _ => {
                cluster.set_reachable(false);
                reader.read(5).await;
                cluster.set_reachable(true);
            }
        }
    }

    for _ in 0..2 * NAMES.len() {
        reader.read(10).await;
    }
    let listed = writer.list("p/", None, 10).await.unwrap().entries;
    assert_eq!(reader.1, listed.into_iter().map(|entry| (entry.name.clone(), entry)).collect());
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(16)
    })]

    #[test]
    fn the_index_of_a_reader_ends_up_correct(
        steps in prop::collection::vec((0..6_u8, prop::sample::select(&NAMES[..])), 0..25),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.unwrap().block_on(follow(steps));
    }
}

#[tokio::test(start_paused = true)]
async fn after_many_deletions_a_watch_of_entries_reports_each_and_one_of_the_wallet_fails() {
    let store = Cluster::new().wallet().await.unwrap().key_value();
    store.put("p/a", "present").await.unwrap();
    let mut reader = Reader(store.watch("p/"), BTreeMap::new());
    while reader.read(10).await {}
    let mut events = store.wallet.watch();

    store.delete("p/a").await.unwrap();
    let names = Vec::from_iter((0..1000).map(|number| format!("q/{number}")));
    for _ in 0..10 {
        let put = |tx: &Transaction| {
            names.iter().try_for_each(|name| tx.put(Record::new("opaque", name, [])))
        };
        store.wallet.update(put).await.unwrap();
        store
            .wallet
            .update(|tx| names.iter().try_for_each(|name| tx.delete(name).map(drop)))
            .await
            .unwrap();
    }

    while reader.read(10).await {}
    assert!(reader.1.is_empty());
    assert!(events.next().await.unwrap().unwrap_err().to_string().contains("missed deletions"));
}

#[tokio::test(start_paused = true)]
async fn both_watches_report_a_record_that_leaves_or_enters_the_scope() {
    let (fake, mut tablet, code) = create().await;
    crate::wallet::tests::push(&mut tablet, "p/a", "present").await;
    let phone = crate::wallet::tests::second(&fake, &code).await.into_shared();
    phone.set_scope(Scope::Synced).await.unwrap();
    let mut reader = Reader(phone.key_value().watch("p/"), BTreeMap::new());
    let mut events = phone.watch();
    let mut expect = async |is_present: bool| {
        while reader.read(10).await {}
        assert_eq!(reader.1.contains_key("p/a"), is_present);
        loop {
            if let Event::Changed { changed, deleted, .. } = events.next().await.unwrap().unwrap() {
                return assert_eq!(if is_present { changed } else { deleted }, ["p/a"]);
            }
        }
    };

    tablet.pull().await.unwrap();
    tablet.share("p/a", Sharing { policy: SyncPolicy::BackupOnly, ..Sharing::default() }).unwrap();
    tablet.push().await.unwrap();
    expect(false).await;
    phone.set_scope(Scope::All).await.unwrap();
    expect(true).await;
    phone.set_scope(Scope::Synced).await.unwrap();
    expect(false).await;
}
