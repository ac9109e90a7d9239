//! Compares the store with a model that has no rows, batches or engine.

use proptest::prelude::*;
use store::read::Changes;
use store::rows::RecordVersion;
use store::{Reader, Reply};
use test_wallet::locator;
use types::ids::{GroupId, RecordId, WalletId};
use types::rejection::Rejection;

use crate::support::history::{WalletModel, World, step};
use crate::support::replica::Replica;

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    /// The replies match the model's, and so do the stored wallets afterwards. Each of the two wallet groups
    /// owns half of the slots and rejects the commands for the other half.
    #[test]
    fn the_store_matches_the_model(steps in prop::collection::vec(step(), 1..80), cursor in 0..40_u64) {
        let mut world = World::new();
        let mut groups = [GroupId(2), GroupId(3)].map(Replica::in_memory);
        groups.iter_mut().for_each(|group| drop(group.apply(&world.bootstrap())));
        for (command, expected) in steps.iter().filter_map(|step| world.take(step)) {
            let replies = groups.each_mut().map(|group| group.apply(&command));
            let (other, own): (Vec<_>, Vec<_>) =
                replies.into_iter().partition(|reply| *reply == Reply::Rejected(Rejection::WrongGroup));
            prop_assert_eq!((other.len(), own), (1, vec![expected]));
        }
        for (wallet, model) in &world.wallets {
            let readers = groups.iter().map(Replica::reader);
            let readers: Vec<_> = readers.filter(|reader| reader.wallet(*wallet).unwrap().is_some()).collect();
            prop_assert_eq!(readers.len(), usize::from(!model.drafts.is_empty()), "a wallet is in one group, or not there");
            for reader in &readers {
                check(reader, *wallet, model, cursor)?;
            }
        }
        groups.iter().for_each(Replica::check);
    }
}

fn check(
    reader: &Reader,
    wallet: WalletId,
    model: &WalletModel,
    cursor: u64,
) -> Result<(), TestCaseError> {
    let draft = model.drafts.last().unwrap();
    let stored = reader.stored(wallet).unwrap().unwrap();
    prop_assert_eq!(Some(stored.row.head), draft.head);
    prop_assert_eq!(&stored.row.history, &draft.history);
    prop_assert_eq!(&stored.membership, &draft.membership);
    prop_assert_eq!(&stored.entries, &draft.entries);
    prop_assert_eq!(stored.row.records as usize, model.bodies.len());
    let bytes = model.bodies.values().map(|body| body.len() as u64).sum::<u64>();
    prop_assert_eq!(stored.row.bytes, bytes);
    for (record, body) in &model.bodies {
        let stored = reader.body(wallet, *record).unwrap().unwrap();
        prop_assert_eq!(stored.as_bytes(), &body[..]);
    }
    for (record, _) in &model.removals {
        prop_assert!(reader.was_removed(wallet, *record).unwrap());
        prop_assert_eq!(reader.body(wallet, *record).unwrap(), None);
        prop_assert_eq!(reader.entry(wallet, *record).unwrap(), None);
    }
    let heads = model.drafts.iter().filter_map(|draft| draft.head);
    let hashes: Vec<_> = heads.map(|head| head.hash()).collect();
    prop_assert_eq!(reader.head_hashes(wallet, 1, u64::MAX).unwrap(), hashes);
    prop_assert_eq!(&reader.trail(wallet).unwrap(), &model.trail);
    let links = reader.links(wallet, 0).unwrap();
    prop_assert_eq!(links.len(), draft.membership.links() as usize);
    prop_assert_eq!(links.last().unwrap().hash, draft.membership.last_link());
    // The policy keeps one wallet per locator.
    prop_assert!(reader.locator(locator("code")).unwrap().len() <= 1);
    prop_assert!(reader.data_key(wallet).unwrap().is_some());

    let seq = cursor % (draft.seq() + 1);
    let changes = reader.changes_since(wallet, seq).unwrap();
    if seq < model.forgotten {
        prop_assert_eq!(changes, Changes::All(draft.entries.clone()));
        return Ok(());
    }
    let before = model.drafts.iter().find(|draft| draft.seq() == seq);
    let had = |id: &RecordId| before.map_or(0, |before| before.entries.version(id));
    let entries = draft.entries.iter().copied();
    let versions = entries.map(|entry| RecordVersion { id: entry.id, version: entry.version });
    let expected: Vec<_> = versions.filter(|entry| entry.version != had(&entry.id)).collect();
    let Changes::Since { changed, mut removed } = changes else { panic!("not all entries") };
    prop_assert_eq!(changed, expected);
    // The order of removals within one push is by id; only the set matters.
    removed.sort_unstable();
    let since = model.removals.iter().filter(|(_, at)| *at > seq);
    let mut expected: Vec<_> = since.map(|(id, _)| *id).collect();
    expected.sort_unstable();
    prop_assert_eq!(removed, expected);
    Ok(())
}
