//! Attacks of a hostile cluster on a device. The device reports each one by name and leaves its local copy unchanged.

use crypto::{SoftwareMember, WalletKey, sign_head, sign_link};
use sync::draft::{self, Chain};
use sync::keyring::Keyring;
use types::{
    Add, Entry, FollowRefused, Head, Link, LinkPayload, LinkRefused, MemberSignature, RecordHeader,
    SignedHead, SignedLink, Suite,
};

use super::*;
use crate::error::Violation::{self, Follow};
use crate::fake::{PullContents, WalletState};

/// A phone and a tablet with the same wallet. The phone is two commits behind.
async fn phone_behind_tablet() -> (Fake, Wallet, Wallet) {
    let (fake, phone, mut tablet) = two_devices().await;
    tablet.put(record("second", "one")).unwrap();
    push(&mut tablet, "licence", "two").await;
    push(&mut tablet, "third", "one").await;
    (fake, phone, tablet)
}

/// Returns the phone's error for a pull that `tamper` has modified.
async fn attack(tamper: impl FnMut(&mut PullContents) + Send + 'static) -> Violation {
    attack_with(|_, _, _| tamper).await
}

/// Like [`attack`], for attacks that need the devices.
async fn attack_with<T: FnMut(&mut PullContents) + Send + 'static>(
    prepare: impl FnOnce(WalletState, &Wallet, &Wallet) -> T,
) -> Violation {
    let (fake, mut phone, tablet) = phone_behind_tablet().await;
    let before = (phone.summary().unwrap(), phone.list().unwrap());
    fake.tamper(prepare(fake.wallet(&phone.id()), &phone, &tablet));
    let error = phone.pull().await.unwrap_err();
    assert_eq!(error.exit_code(), 4, "{error}");
    assert_eq!((phone.summary().unwrap(), phone.list().unwrap()), before);
    match error {
        ClientError::Integrity(violation) => violation,
        other => panic!("refused for another reason: {other}"),
    }
}

fn name_of(violation: &Violation) -> String {
    violation.to_string().split(':').next().unwrap_or_default().to_owned()
}

#[tokio::test(start_paused = true)]
async fn a_rollback_is_refused() {
    let (fake, mut phone, _tablet) = phone_behind_tablet().await;
    let old = fake.wallets();
    push(&mut phone, "fourth", "one").await;
    fake.replace(old);
    let expected = FollowRefused::Rollback { found: 5, held: 6 };
    let refused = phone.pull().await.unwrap_err();
    assert!(matches!(&refused, ClientError::Integrity(Follow(found)) if *found == expected));
}

#[tokio::test(start_paused = true)]
async fn two_histories_are_never_merged_again() {
    let (fake, mut phone, mut tablet) = two_devices().await;
    let fork = fake.copy();
    tablet.core.exchange.client = fork.client();
    tablet.core.exchange.connection.set_session(None);
    push(&mut phone, "mine", "of the phone").await;
    for value in ["one", "two", "three"] {
        push(&mut tablet, "mine", value).await;
    }
    fake.replace(fork.wallets());
    assert_error!(phone.pull().await, ClientError::Integrity(Follow(FollowRefused::Fork)));
}

#[tokio::test(start_paused = true)]
async fn another_wallet_is_refused() {
    let (fake, stranger, _) = create().await;
    let theirs = *fake.wallet(&stranger.id()).heads.last().unwrap();
    let swapped = attack(move |pull| pull.head = theirs).await;
    assert_eq!(swapped, Follow(FollowRefused::OtherWallet));
}

#[tokio::test(start_paused = true)]
async fn missing_swapped_and_repeated_parts_are_refused() {
    let hash = attack(|pull| _ = pull.head_hashes.remove(0));
    assert_eq!(hash.await, Follow(FollowRefused::Fork));

    let body = attack(|pull| drop(pull.envelopes.pop()));
    assert_eq!(name_of(&body.await), "altered entries");

    let swapped = attack(|pull| {
        let entry = |envelope: &Vec<u8>| RecordHeader::parse(envelope).unwrap().entry();
        let mut entries: Vec<Entry> = pull.envelopes.iter().map(entry).collect();
        entries.sort_by_key(|entry| entry.id);
        let hashes = [entries[0].body_hash, entries[1].body_hash];
        [entries[1].body_hash, entries[0].body_hash] = hashes;
        pull.entries = Some(entries);
    });
    assert_eq!(name_of(&swapped.await), "altered entries");

    let twice = attack(|pull| pull.envelopes.push(pull.envelopes[0].clone()));
    assert_eq!(twice.await, Violation::Malformed("a record is given twice"));
}

#[tokio::test(start_paused = true)]
async fn an_altered_or_withheld_body_is_refused_with_the_complete_list_too() {
    let (fake, mut phone, _tablet) = phone_behind_tablet().await;
    fake.send_all_entries();
    fake.tamper(|pull| *pull.envelopes[0].last_mut().unwrap() ^= 1);
    assert_error!(phone.pull().await, ClientError::Integrity(Follow(FollowRefused::Body { .. })));
    fake.tamper(|pull| drop(pull.envelopes.remove(0)));
    assert_error!(phone.pull().await, ClientError::Integrity(Violation::Withheld(_)));
    fake.tamper(|_| {});
    phone.pull().await.unwrap();
    assert_eq!(body(&phone, "licence"), "two");
}

#[tokio::test(start_paused = true)]
async fn a_forged_head_is_refused() {
    let violation = attack_with(|_, phone, _| {
        let stranger = SoftwareMember::generate_device(&mut rng());
        let signer = phone.device();
        move |pull: &mut PullContents| {
            // The content is authentic, but the time and the signature are forged.
            let head = Head { time_s: 1, signer: stranger.id(), ..*pull.head.head() };
            let forged = sign_head(&mut rng(), &stranger, &head).unwrap();
            let signature = MemberSignature { member: signer, ..*forged.signature() };
            pull.head = SignedHead::new(&Head { signer, ..head }, signature).unwrap();
            *pull.head_hashes.last_mut().unwrap() = pull.head.hash();
        }
    });
    assert_eq!(name_of(&violation.await), "forged head");
}

/// A link that adds an unknown device in the name of `signer`.
fn add_intruder(wallet: &WalletState, intruder: &SoftwareMember, signer: MemberId) -> Link {
    let membership = &wallet.membership;
    let key = WalletKey::generate(&mut rng(), membership.wallet());
    let seal = Some(key.grant_to(&mut rng(), intruder.member()).unwrap());
    let add = Add { member: *intruder.member(), generation: membership.generation(), seal };
    Link {
        suite: Suite::P256,
        wallet: membership.wallet(),
        n: membership.links(),
        prev: membership.last_link(),
        signer,
        payload: LinkPayload::Add(add),
    }
}

#[tokio::test(start_paused = true)]
async fn inserted_and_forged_links_are_refused() {
    let intruder = &SoftwareMember::generate_device(&mut rng());
    // A device that no member of the wallet added.
    let inserted = attack_with(|wallet, _, _| {
        let link = add_intruder(&wallet, intruder, intruder.id());
        let link = sign_link(&mut rng(), &[intruder], &link).unwrap();
        move |pull: &mut PullContents| pull.links.push(link.clone())
    });
    let inserted = inserted.await;
    let inactive = LinkRefused::SignerInactive;
    assert!(matches!(&inserted, Follow(FollowRefused::Link { why, .. }) if *why == inactive));
    assert_eq!(name_of(&inserted), "forged membership");

    // The same link in the name of a member, without that member's signature.
    let forged = attack_with(|wallet, _, tablet| {
        let link = add_intruder(&wallet, intruder, tablet.device());
        let by = |member| MemberSignature { member, signature: [1; 64] };
        let link = SignedLink::new(&link, vec![by(tablet.device()), by(intruder.id())]).unwrap();
        // The link comes with the best head that an attacker without keys can produce.
        move |pull: &mut PullContents| {
            let links = wallet.membership.links() + 1;
            let head = Head { links, link: link.hash(), ..*pull.head.head() };
            pull.head = SignedHead::new(&head, *pull.head.signature()).unwrap();
            *pull.head_hashes.last_mut().unwrap() = pull.head.hash();
            pull.links.push(link.clone());
        }
    });
    assert!(matches!(forged.await, Violation::LinkSignature { .. }));
}

#[tokio::test(start_paused = true)]
async fn a_missing_link_is_refused() {
    let (fake, _phone, code) = create().await;
    fake.tamper(|pull| drop(pull.links.pop()));
    let recovered = recover(&fake, &code).await;
    assert_error!(recovered, ClientError::Integrity(Follow(FollowRefused::Links)));
}

/// Pushes the tablet's changes on top of `known`, without validation by the cluster.
fn force_push(fake: &Fake, tablet: &mut Wallet, known: &Known, key: &WalletKey) {
    let ids =
        Vec::from_iter(tablet.core.records().unsent().unwrap().iter().map(|change| change.id));
    let changes = tablet.local().encrypt_changes(&ids, Some(known), key, usize::MAX).unwrap();
    let chain = Chain::of(known);
    let draft =
        draft::commit(Some(known), chain, changes, &tablet.core.exchange.member, 0).unwrap();
    fake.force(&draft.commit);
}

/// The device signs correctly but encrypts with the key before the last. This would help a server that colludes with
/// a revoked device.
#[tokio::test(start_paused = true)]
async fn a_stale_wallet_key_is_refused() {
    let (fake, mut phone, mut tablet) = two_devices().await;
    let links = tablet.local().links().unwrap();
    let keyring = Keyring::open(&tablet.core.exchange.member, tablet.id(), &links, 1).unwrap();
    tablet.put(record("secret", "encrypted for the revoked too")).unwrap();
    let known = tablet.known().unwrap().clone();
    force_push(&fake, &mut tablet, &known, keyring.get(1).unwrap());
    let refused = phone.pull().await;
    assert_error!(refused, ClientError::Integrity(Follow(FollowRefused::BodyGeneration { .. })));
}

/// A faulty device signed a head with an old version of the record.
#[tokio::test(start_paused = true)]
async fn a_record_with_an_older_version_is_refused() {
    let (fake, mut phone, mut tablet) = two_devices().await;
    push(&mut phone, "licence", "two").await;
    tablet.pull().await.unwrap();
    let mut known = tablet.known().unwrap().clone();
    known.entries = known.entries.with([], &[tablet.list().unwrap()[0].id]);
    tablet.put(record("licence", "three")).unwrap();
    let key = tablet.core.exchange.wallet_key().unwrap();
    force_push(&fake, &mut tablet, &known, &key);
    let refused = phone.pull().await;
    assert_error!(refused, ClientError::Integrity(Follow(FollowRefused::RecordRollback { .. })));
}

#[tokio::test(start_paused = true)]
async fn the_hash_of_the_current_head_need_not_be_repeated() {
    let (fake, mut phone, _tablet) = phone_behind_tablet().await;
    fake.tamper(|pull| assert!(pull.head_hashes.pop().is_some()));
    phone.pull().await.unwrap();
    assert!(phone.local().known().unwrap().is_some(), "the local copy is complete");
}
