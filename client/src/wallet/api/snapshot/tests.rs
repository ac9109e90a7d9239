use super::*;
use crate::wallet::tests::{self, body, create_on_disk, open, record};

#[tokio::test]
async fn a_read_is_repeated_if_another_process_changes_the_wallet_meanwhile() {
    let (fake, _home, profile, mut wallet) = create_on_disk().await;
    wallet.put(record("licence", "one")).unwrap();
    let env = |in_place| -> Result<Env> {
        let place = crate::place::Place::Directory(Directory::read_only(&profile, in_place)?);
        Ok(Env { place, ..tests::env(&fake) })
    };
    let read = |wallet: &Snapshot| body(wallet, "licence");
    assert_eq!(Snapshot::read_in(env, None, read).unwrap(), "one", "while the wallet is open");
    drop(wallet);
    assert_eq!(Snapshot::read_in(env, None, read).unwrap(), "one");

    let mut calls = 0;
    let seen = Snapshot::read_in(env, None, |wallet| {
        calls += 1;
        if calls == 1 {
            open(&fake, &profile).unwrap().put(record("licence", "two")).unwrap();
        }
        wallet.get("licence").map(|licence| licence.body.to_vec())
    });
    assert_eq!((calls, seen.unwrap().unwrap()), (2, b"two".to_vec()));
}
