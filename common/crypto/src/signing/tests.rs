//! Tests of signatures and key grants. The frozen vectors have the refused inputs.

use rand::SeedableRng;
use rand::rngs::StdRng;
use types::{ClusterId, Genesis, HeadHash, LinkHash, RecordId, Root, Suite, TreeHash, WalletId};

use super::*;
use crate::{RecoveryCode, SoftwareMember, WalletKey};

/// A wallet of one device and a recovery code.
fn wallet(rng: &mut StdRng) -> (SoftwareMember, SoftwareMember, SignedLink, Membership) {
    let device = SoftwareMember::generate_device(rng);
    let code = RecoveryCode::generate(rng).member_keys();
    let members = vec![*device.member(), *code.member()];
    let link = Link {
        suite: Suite::P256,
        wallet: WalletId::ZERO,
        n: 0,
        prev: LinkHash::ZERO,
        signer: device.id(),
        payload: LinkPayload::Genesis(Genesis { region: 1, nonce: [2; 32], members }),
    };
    let genesis = sign_link(rng, &[&code, &device], &link).unwrap();
    let members = Membership::genesis(&genesis).unwrap();
    (device, code, genesis, members)
}

#[test]
fn links_and_heads_verify_with_the_signatures_of_their_members() {
    let mut rng = StdRng::seed_from_u64(1);
    let (device, code, genesis, members) = wallet(&mut rng);
    assert_eq!(verify_link(&members, &genesis), Ok(()));
    let incomplete = sign_link(&mut rng, &[&device], genesis.link()).map(drop);
    assert!(matches!(incomplete, Err(CryptoError::KeyUnavailable(_))));

    let mut head = Head {
        suite: Suite::P256,
        wallet: members.wallet(),
        seq: 1,
        prev: HeadHash::ZERO,
        history: TreeHash::ZERO,
        root: Root::ZERO,
        links: 1,
        link: members.last_link(),
        signer: device.id(),
        time_s: 0,
    };
    let signed = sign_head(&mut rng, &device, &head).unwrap();
    assert_eq!(verify_head(&members, &signed), Ok(()));
    let refused = sign_head(&mut rng, &code, &head).map(drop);
    assert!(matches!(refused, Err(CryptoError::Format(_))), "the head names another signer");
    let stranger = SoftwareMember::generate_device(&mut rng);
    head.signer = stranger.id();
    let signed = sign_head(&mut rng, &stranger, &head).unwrap();
    assert_eq!(verify_head(&members, &signed), Err(SignatureRefused::NotAMember(stranger.id())));
}

#[test]
fn a_challenge_is_answered_by_the_member_and_for_the_use_that_it_names() {
    let mut rng = StdRng::seed_from_u64(1);
    let (device, code, _, members) = wallet(&mut rng);
    let challenge = Challenge {
        suite: Suite::P256,
        usage: ChallengeUse::Session,
        cluster: ClusterId::from_bytes([1; 16]),
        wallet: members.wallet(),
        member: device.id(),
        nonce: [2; 32],
        ephemeral: *device.member().sign(),
        expires_s: 10,
    };
    let answer = sign_challenge(&mut rng, &device, &challenge).unwrap();
    assert_eq!(verify_challenge(device.member(), &challenge, &answer), Ok(()));
    let other = verify_challenge(code.member(), &challenge, &answer);
    assert_eq!(other, Err(SignatureRefused::WrongChallenge));
    let later =
        verify_challenge(device.member(), &Challenge { expires_s: 11, ..challenge }, &answer);
    assert_eq!(later, Err(SignatureRefused::BadSignature(device.id())));
}

#[test]
fn wallet_keys_open_from_grants_and_history() {
    let mut rng = StdRng::seed_from_u64(1);
    let (device, code, _, members) = wallet(&mut rng);
    let wallet = members.wallet();
    let members = [*device.member(), *code.member()];
    let first = WalletKey::generate(&mut rng, wallet);
    let second = first.successor(&mut rng);
    assert_eq!((first.generation(), second.generation()), (1, 2));
    let rotate_1 = first.rotate(&mut rng, None, &members).unwrap();
    let rotate_2 = second.rotate(&mut rng, Some(&first), &members).unwrap();
    let id = RecordId::from_bytes([3; 16]);
    let largest = vec![1; types::limits::RECORD_DATA_MAX];
    let record = first.encrypt_record(&mut rng, &id, 1, &largest).unwrap();
    assert_eq!(record.len(), types::limits::RECORD_ENVELOPE_MAX);

    for keys in [&device, &code] {
        let grant = rotate_2.seals.iter().find(|grant| grant.member == keys.id()).unwrap();
        let opened = WalletKey::open_grant(keys, wallet, 2, &rotate_2.wk_commit, grant).unwrap();
        let before = opened.open_history(&rotate_2.history, &rotate_1.wk_commit).unwrap();
        assert_eq!(before.open_record(&id, 1, &record).unwrap().expose(), largest);
        let wrong_commitment = opened.open_history(&rotate_2.history, &rotate_2.wk_commit);
        assert_eq!(wrong_commitment.map(drop), Err(CryptoError::DoesNotOpen));
        assert_eq!(opened.open_record(&id, 1, &record).map(drop), Err(CryptoError::DoesNotOpen));
    }
}
