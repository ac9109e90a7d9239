//! Watches that share their profile.

#![allow(deprecated, reason = "tests the adapters")]

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;

use tokio::time;

use super::*;
use crate::LocalError;
use crate::error::ProfileError;
use crate::profile::Profile;
use crate::wallet::tests::{assert_error, body, create, create_on_disk, open, push, record};

#[tokio::test]
async fn other_processes_can_change_the_wallet_between_two_reports_of_a_shared_watch() {
    let (fake, _home, profile, mut watching) = create_on_disk().await;
    watching.share_while_watching();
    let (seq, seen) = (Cell::new(0), RefCell::new(Vec::new()));
    let watch = watching.watch(|report| {
        seq.set(report.seq);
        seen.borrow_mut().push((report.changed.clone(), report.removed));
        ControlFlow::Continue(())
    });
    let others = async {
        for name in ["first", "second", "third"] {
            // Each iteration acts as another process: the profile is free and contains the previous changes.
            let mut other = open(&fake, &profile).unwrap();
            if name == "third" {
                other.delete("first").unwrap();
            }
            let pushed = push(&mut other, name, name).await.seq;
            other.put(record("not pushed", name)).unwrap();
            drop(other);
            while seq.get() < pushed {
                time::sleep(Duration::from_millis(1)).await;
            }
        }
    };
    tokio::select! {
        biased; // The watch begins first.
        ended = watch => panic!("{ended:?}"),
        () = others => {}
    }
    let seen = seen.into_inner();
    let changed: Vec<&str> = seen.iter().flat_map(|(changed, _)| changed).map(|s| &**s).collect();
    assert_eq!(changed, ["first", "not pushed", "second", "not pushed", "third"]);
    assert_eq!(seen.iter().map(|(_, removed)| removed).sum::<usize>(), 1);
    assert_error!(watching.get("first"), ClientError::Local(LocalError::Busy));
    drop(watching);
    let now = open(&fake, &profile).unwrap();
    assert_eq!((body(&now, "second"), body(&now, "not pushed")), ("second".into(), "third".into()));
    assert_eq!(now.summary().unwrap().changes, 1);
}

#[tokio::test]
async fn an_unshared_watch_holds_its_profile() {
    let (fake, _home, profile, mut watching) = create_on_disk().await;
    let watch = watching.watch(|_| ControlFlow::Continue(()));
    assert!(time::timeout(Duration::from_millis(50), watch).await.is_err());
    assert_error!(open(&fake, &profile), ClientError::Profile(ProfileError::Busy(_)));
    push(&mut watching, "after", "the watch was dropped").await;
}

/// Every call uses the new settings. The first successful one stores them.
#[tokio::test]
async fn a_profile_stores_only_settings_that_reached_its_wallet() {
    let (fake, _home, profile, wallet) = create_on_disk().await;
    drop(wallet);
    let stored = || Profile::read_only(&profile).unwrap().settings().unwrap().endpoints;
    let open_with = |fake: &crate::fake::Fake, url: &str| {
        let mut wallet = open(fake, &profile).unwrap();
        wallet
            .try_settings(crate::Settings {
                endpoints: vec![url.to_owned()],
                ca_pem: String::new(),
            })
            .unwrap();
        wallet
    };
    let (other, ..) = create().await;
    for url in ["https://pull:1", "https://push:1"] {
        let mut wallet = open_with(&fake, url);
        wallet.put(record("offline", url)).unwrap();
        assert_ne!(stored(), [url], "no request was sent");
        match url {
            "https://push:1" => drop(wallet.push().await.unwrap()),
            _ => drop(wallet.pull().await.unwrap()),
        }
        assert_eq!(stored(), [url]);
    }
    // Another cluster answers, but it does not have this wallet.
    let mut wallet = open_with(&other, "https://elsewhere:1");
    assert!(wallet.pull().await.is_err());
    assert_eq!(stored(), ["https://push:1"]);
}
