//! `client/tests/formats/v001_typescript.hex` must never change. The first TypeScript package wrote it during a push.
//!
//! | record | at the head | in the commit in progress | changed afterwards |
//! |---|---|---|---|
//! | `kept` | "one", with a field | | |
//! | `note` | "theirs", with the conflict "mine" | | |
//! | `edited` | "old" | "sent" | "later" |
//! | `gone` | "old" | deleted | |
//! | `brief` | | "sent" | deleted |
//! | `new` | | | "unsent" |
//! | `never` | | | created and deleted |
//! | `backup` | `backup-only`, so omitted | | |

use super::*;
use crate::fake::{Fake, WalletState};
use crate::store::MemoryStore;
use crate::wallet::tests::{assert_error, body, record};
use crate::{ClientError, Storage, Usage};

fn frozen() -> Vec<u8> {
    let lines = include_str!("../../../../tests/formats/v001_typescript.hex");
    hex::decode(lines.replace('\n', "")).unwrap().strip_prefix(b"HFjs\x01").unwrap().to_vec()
}

fn load(fake: &Fake, saved: &[u8]) -> Result<Wallet> {
    fake.client().load_released_js(saved, Arc::new(MemoryStore::default()))
}

fn assert_records(wallet: &mut Wallet) {
    let names = wallet.list().unwrap().into_iter().map(|info| info.record.unwrap().name);
    let all: Vec<_> = names.map(|name| format!("{name}={}", body(wallet, &name))).collect();
    assert_eq!(all, ["edited=later", "kept=one", "new=unsent", "note=theirs"]);
    assert_eq!(wallet.get("kept").unwrap().fields["colour"], "blue");
    assert_eq!(*wallet.get("note").unwrap().conflicts[0].record().unwrap().body, b"mine");
    assert_eq!(wallet.omitted().unwrap().len(), 1);
    assert_error!(wallet.put(record("backup", "")), ClientError::Usage(Usage::Record { .. }));
}

/// Gives the cluster the wallet, with its commit in progress. Copies of the known head stand in for the earlier ones.
fn accept_pending(fake: &Fake, wallet: &Wallet) {
    let (known, commit) =
        (wallet.known().unwrap(), wallet.core.records().unconfirmed().unwrap().unwrap());
    let accepted = types::accept(Some(&known.stored()), &commit).unwrap();
    let mut state = WalletState::after(None, &commit, accepted);
    state.heads = [vec![known.head; known.head.head().seq as usize], state.heads].concat();
    state.links = [wallet.local().links().unwrap(), state.links].concat();
    fake.replace([(wallet.id(), state)].into());
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn a_released_save_loads_with_all_records_and_opens_again_from_its_store() {
    let (cluster, store) = (Fake::default().client(), Arc::new(MemoryStore::default()));

    assert_records(&mut cluster.load_released_js(&frozen(), store.clone()).unwrap());

    let wallet = cluster.open(Storage::Custom(store), &Protection::FileMode).await.unwrap();
    let check = |wallet: &mut Wallet| {
        assert_records(wallet);
        wallet.summary()
    };
    assert_eq!(wallet.offline(check).unwrap().changes, 4);
}

#[tokio::test(start_paused = true)]
async fn the_commit_in_progress_of_a_released_save_has_one_effect() {
    let fake = Fake::default();
    let mut wallet = load(&fake, &frozen()).unwrap();
    let seq = wallet.summary().unwrap().seq;
    accept_pending(&fake, &wallet);

    wallet.pull().await.unwrap();
    let pushed = wallet.push().await.unwrap();

    assert_eq!((pushed.seq, pushed.written, pushed.removed), (seq + 2, 2, 1));
    assert_eq!(wallet.get("edited").unwrap().conflicts.len(), 0);
    assert_records(&mut wallet);
}

#[test]
fn a_truncated_save_is_refused() {
    let (fake, saved) = (Fake::default(), frozen());
    for length in (0..saved.len()).step_by(997) {
        assert_error!(load(&fake, &saved[..length]), ClientError::Local(LocalError::Damaged(_)));
    }
}
