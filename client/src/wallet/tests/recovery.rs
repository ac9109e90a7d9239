//! Recovery with the code alone, replacement of the code, and the revoker code.

use std::sync::Mutex;

use crypto::{RevokerCode, SoftwareMember, sign_link};
use sync::draft::{self, Chain, RecordChanges};
use types::{
    Genesis, Link, LinkHash, LinkPayload, MemberSignature, SignedLink, Suite, WalletId, accept,
};

use super::*;
use crate::error::Violation;
use crate::fake::WalletState;

#[tokio::test(start_paused = true)]
async fn a_code_recovers_the_wallet_and_revokes_the_lost_device() {
    let (fake, mut phone, code) = create().await;
    for number in 0..5 {
        push(&mut phone, &format!("record {number}"), &format!("body {number}")).await;
    }
    let found = fake.wallet(&phone.id()).heads.last().unwrap().head().time_s;
    let (mut new, report) = recover(&fake, &code).await.unwrap();
    assert_eq!((report.wallet, report.changes), (phone.id(), 6));
    assert_eq!((report.head_time_s, report.freshness), (found, Freshness::Unproven));
    assert_eq!(report.revoked, [phone.device()]);
    assert_eq!(report.devices[0].name.as_deref(), Some("phone"));
    for number in 0..5 {
        assert_eq!(body(&new, &format!("record {number}")), format!("body {number}"));
    }
    assert_eq!(fake.wallet(&phone.id()).heads.len(), 7, "one commit");
    assert_eq!(phone.push().await.unwrap().commits, 0);
    phone.put(record("late", "too late")).unwrap();
    assert!(phone.pull().await.is_err());
    push(&mut new, "more", "after recovery").await;
}

#[tokio::test(start_paused = true)]
async fn only_a_complete_search_says_that_the_chosen_wallet_does_not_exist() {
    let (fake, phone, code) = create().await;
    let add_device_to = async |wallet| {
        let options = RecoverOptions {
            device_name: "new".to_owned(),
            protection: Protection::FileMode,
            keep: Keep::All,
            wallet: Some(wallet),
        };
        let recovery = Recovery::new(Storage::Memory, env(&fake), code.member_keys().into());
        recovery.add_device(options).await
    };
    let other = WalletId::from_bytes([7; 32]);
    assert_error!(add_device_to(other).await, ClientError::Refused(Refusal::NoWalletForCode));

    fake.lose_a_group();

    assert_error!(add_device_to(other).await, ClientError::Unavailable(_));
    add_device_to(phone.id()).await.unwrap();
}

#[tokio::test(start_paused = true)]
#[allow(deprecated, reason = "covers the calls of released programs")]
async fn a_new_recovery_code_replaces_the_old_one() {
    let (fake, mut phone, old) = create().await;
    push(&mut phone, "licence", "one").await;
    let mut new = None;
    let announce =
        |code: &RecoveryCode| new = Some(RecoveryCode::parse(code.reveal().as_str()).unwrap());
    phone.replace_recovery_code(&old, announce).await.unwrap();

    assert_error!(recover(&fake, &old).await, ClientError::Refused(Refusal::NoWalletForCode));
    assert_eq!(body(&second(&fake, &new.unwrap()).await, "licence"), "one");
    let again = phone.replace_recovery_code(&old, |_| panic!("nothing to announce")).await;
    assert_error!(again, ClientError::Refused(Refusal::NotActive(_)));
}

#[tokio::test(start_paused = true)]
async fn a_new_recovery_code_revokes_the_members_that_the_old_one_added() {
    let (fake, mut phone, old) = create().await;
    let (kept, mut stranger) = (second(&fake, &old).await, second(&fake, &old).await);
    let (code, revoker) = (old.member_keys(), RevokerCode::generate(&mut rng()).member_keys());
    stranger.pull().await.unwrap();
    let key = stranger.core.exchange.wallet_key().unwrap();
    let bind = |known: &Known| {
        let mut chain = Chain::of(known);
        chain.add(&[&code, &revoker], revoker.member(), &key)?;
        Ok((chain, RecordChanges::default()))
    };
    stranger.commit_directly(bind).await.unwrap();

    let keep = Keep::Devices(vec![kept.device()]);
    phone.recovery().renew_code(Authority::Code(&old), &keep, |_| {}).await.unwrap();

    let active: Vec<_> =
        phone.members().list().unwrap().iter().map(|member| member.active).collect();
    // Phone, old code, kept device, stranger, revoker, new code.
    assert_eq!(active, [true, false, true, false, false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_keeps_an_unknown_device_changes_nothing() {
    let (fake, mut phone, code) = create().await;
    let keep = Keep::Devices(vec![MemberId::from_bytes([7; 16])]);

    let refused = recover_at(&fake, Storage::Memory, &code, ("new", keep)).await;

    assert_error!(refused, ClientError::Refused(Refusal::NotActive(_)));
    assert!(phone.pull().await.unwrap().unchanged);
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_conflicts_with_a_push_signs_again() {
    let (fake, mut phone, code) = create().await;
    push(&mut phone, "licence", "one").await;
    // The phone's next push arrives between the pull and the commit of the recovery.
    let later = fake.copy();
    phone.core.exchange.client = later.client();
    push(&mut phone, "licence", "two").await;
    let (cluster, later) = (fake.clone(), Mutex::new(Some(later.wallets())));
    fake.hook(move |when| {
        let later = if when == "before" { later.lock().unwrap().take() } else { None };
        later.into_iter().for_each(|wallets| cluster.replace(wallets));
    });
    assert_eq!(body(&second(&fake, &code).await, "licence"), "two");
    let pushed = fake.pushed();
    let [.., (_, refused), (_, accepted)] = pushed[..] else { panic!("{pushed:?}") };
    assert_ne!(refused, accepted);
}

#[tokio::test(start_paused = true)]
async fn a_wallet_that_the_code_never_signed_is_refused() {
    let (fake, _phone, code) = create().await;
    let (stranger, _) = create_at(&fake, Storage::Memory).await;
    // The cluster claims that the code belongs to the stranger's wallet.
    let theirs = fake.wallet(&stranger.id());
    fake.tamper(move |pull| {
        pull.head = *theirs.heads.last().unwrap();
        pull.links = theirs.links.clone();
        pull.head_hashes = theirs.heads.iter().map(|head| head.hash()).collect();
        pull.envelopes = theirs.bodies.values().map(|(_, body)| body.clone()).collect();
    });
    let refused = recover(&fake, &code).await;
    assert_error!(refused, ClientError::Integrity(Violation::Follow(_)));
}

/// A wallet that an attacker created with the public key of a recovery code.
fn forged_wallet(code: &SoftwareMember) -> WalletState {
    let stranger = SoftwareMember::generate_device(&mut rng());
    let members = vec![*stranger.member(), *code.member()];
    let genesis = Link {
        suite: Suite::P256,
        wallet: WalletId::ZERO,
        n: 0,
        prev: LinkHash::ZERO,
        signer: stranger.id(),
        payload: LinkPayload::Genesis(Genesis { region: 0, nonce: [7; 32], members }),
    };
    // The attacker signs for itself and reuses that signature for the code.
    let signed = sign_link(&mut rng(), &[&stranger, code], &genesis).unwrap();
    let own = signed.signatures()[0];
    let signatures = vec![own, MemberSignature { member: code.id(), ..own }];
    let genesis = SignedLink::new(&genesis, signatures).unwrap();
    let mut chain = Chain::after(genesis).unwrap();
    chain.rotate(&stranger, None).unwrap();
    let nothing = RecordChanges::default();
    let commit = draft::commit(None, chain, nothing, &stranger, 0).unwrap().commit;
    WalletState::after(None, &commit, accept(None, &commit).unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_wallet_forged_with_the_public_key_of_a_code_is_refused() {
    let (_, _phone, code) = create().await;
    let forged = forged_wallet(&code.member_keys());
    let fake = Fake::default();
    fake.replace([(forged.membership.wallet(), forged)].into());
    let refused = recover(&fake, &code).await;
    assert_error!(refused, ClientError::Integrity(Violation::LinkSignature { n: 0, .. }));
}

#[tokio::test(start_paused = true)]
async fn a_revoker_revokes_a_device_and_the_next_push_rotates_the_key() {
    let fake = Fake::default();
    let mut shown = None;
    let announce = |codes: &Codes| {
        let (recovery, revoker) = (codes.recovery.as_ref(), codes.revoker.as_ref());
        let recovery = RecoveryCode::parse(recovery.unwrap().reveal().as_str()).unwrap();
        let revoker = RevokerCode::parse(revoker.unwrap().reveal().as_str()).unwrap();
        shown = Some((recovery, revoker));
    };
    let with_revoker = CreateOptions { revoker: true, ..options("phone") };
    let created = Wallet::create_in(Storage::Memory, env(&fake), with_revoker, announce).await;
    let (mut phone, (code, revoker)) = (created.unwrap(), shown.unwrap());
    push(&mut phone, "licence", "one").await;
    let mut tablet = second(&fake, &code).await;

    let mut revoker = Revoker::open_in(env(&fake), &revoker).await.unwrap();
    assert_eq!(revoker.wallet(), phone.id());
    let seen: Vec<_> = revoker.devices().iter().map(|device| device.kind.to_string()).collect();
    assert_eq!(seen, ["device", "recovery code", "revoker", "device"]);
    // The head changes before the revocation arrives.
    push(&mut tablet, "licence", "two").await;
    revoker.revoke(phone.device()).await.unwrap();
    let again = revoker.revoke(phone.device()).await;
    assert_error!(again, ClientError::Refused(Refusal::NotActive(_)));
    let code = revoker.devices()[1].id;
    assert_error!(revoker.revoke(code).await, ClientError::Refused(Refusal::Link(_)));

    assert!(phone.pull().await.is_err());
    tablet.pull().await.unwrap();
    assert_eq!(tablet.summary().unwrap().generation, 2);
    push(&mut tablet, "licence", "three").await;
    assert_eq!(tablet.summary().unwrap().generation, 3);
    assert_eq!(body(&tablet, "licence"), "three");
}
