//! Tests of the chain and authority rules: one by one, as a full matrix, and against a model. The frozen vectors of
//! `crypto` have more refused links.

use super::*;
use crate::fixtures::{
    Chain, device, genesis, grant_to, history, key, member, reader, recovery, revoke, signed,
};
use crate::ids::Locator;
use crate::link::LinkKind;

mod model;

#[test]
fn a_genesis_creates_a_wallet_without_a_key() {
    let members = [recovery(1), device(1), member(MemberKind::Revoker, 1), device(2)];
    let link = signed(&genesis(&members));
    let membership = Membership::genesis(&link).unwrap();
    assert_eq!(membership.wallet(), WalletId::of_genesis(2, &link.hash()));
    assert_eq!((membership.links(), membership.generation()), (1, 0));
    assert_eq!((membership.active_members().count(), membership.grantees().count()), (4, 3));
    let mut by_other = genesis(&members);
    by_other.signer = device(2).id();
    assert_eq!(Membership::genesis(&signed(&by_other)), Err(LinkRefused::GenesisSigner));
    let same_key = Member::device(key(100), *device(1).sign()).unwrap();
    let passphrase = member(MemberKind::Passphrase, 1);
    for (members, refused) in [
        (vec![], LinkRefused::GenesisWithoutDevice),
        (vec![recovery(1)], LinkRefused::GenesisWithoutDevice),
        (vec![device(1), recovery(1), recovery(2)], LinkRefused::GenesisRecoveryCodes),
        (vec![device(1), passphrase], LinkRefused::GenesisPassphrase),
        (vec![device(1), same_key], LinkRefused::KeyReused),
    ] {
        assert_eq!(Membership::genesis(&signed(&genesis(&members))), Err(refused));
    }
    let second = Chain::new(&[device(1)]).links.remove(1);
    assert_eq!(Membership::after(None, &[second]), Err((0, LinkRefused::NoGenesis)));
    assert_eq!(Membership::after(None, &[]), Err((0, LinkRefused::NoGenesis)));
}

#[test]
fn a_link_continues_this_chain_or_is_refused_and_changes_nothing() {
    let chain = Chain::new(&[device(1), device(2)]);
    let right = chain.link(device(1).id(), chain.rotate());
    let out_of_place = Err(LinkRefused::OutOfPlace { expected: 2 });
    for (link, expected) in [
        (right.clone(), Ok(())),
        (Link { n: 1, ..right.clone() }, out_of_place),
        (Link { n: 3, ..right.clone() }, out_of_place),
        (Link { wallet: WalletId::ZERO, ..right.clone() }, Err(LinkRefused::OtherWallet)),
        (Link { prev: LinkHash::ZERO, ..right.clone() }, Err(LinkRefused::OtherChain)),
        (Link { signer: device(3).id(), ..right }, Err(LinkRefused::SignerInactive)),
    ] {
        let mut membership = chain.membership.clone();
        assert_eq!(membership.admit(&signed(&link)), expected);
        assert_eq!(membership == chain.membership, expected.is_err());
    }
    let mut unkeyed = Chain::unkeyed(&[device(1), recovery(1)]);
    let erase = unkeyed.admit(recovery(1).id(), LinkPayload::Erase);
    assert_eq!(erase, Err(LinkRefused::RotateFirst));
}

#[test]
fn a_rotation_makes_the_next_generation_for_exactly_the_active_members() {
    let revoker = member(MemberKind::Revoker, 1);
    let mut chain = Chain::new(&[device(1), device(2), device(3), recovery(1), revoker]);
    chain.admit(device(1).id(), revoke(device(2).id())).unwrap();
    let wallet = chain.membership.wallet();
    let result = |change: &dyn Fn(&mut Rotate)| {
        let mut payload = chain.rotate();
        let LinkPayload::Rotate(rotate) = &mut payload else { unreachable!() };
        change(rotate);
        chain.clone().admit(device(1).id(), payload)
    };
    assert_eq!(result(&|_| {}), Ok(()));
    assert_eq!(result(&|rotate| rotate.seals.truncate(2)), Err(LinkRefused::Seals));
    for extra in [device(2).id(), revoker.id(), device(9).id()] {
        let with_extra = |rotate: &mut Rotate| {
            rotate.seals.push(grant_to(extra));
            rotate.seals.sort_by_key(|grant| grant.member);
        };
        assert_eq!(result(&with_extra), Err(LinkRefused::Seals));
    }
    let skips = |rotate: &mut Rotate| (rotate.generation, rotate.history) = (3, history(wallet, 3));
    assert_eq!(result(&skips), Err(LinkRefused::Generation));
    let foreign = |rotate: &mut Rotate| rotate.history = history(WalletId::ZERO, 2);
    assert_eq!(result(&foreign), Err(LinkRefused::History));
    let mut add = chain.add(device(4));
    let LinkPayload::Add(changed) = &mut add else { unreachable!() };
    changed.generation = 2;
    assert_eq!(chain.admit(device(1).id(), add), Err(LinkRefused::Generation));
}

#[test]
fn no_key_is_used_again_in_a_wallet() {
    let mut chain = Chain::new(&[device(1), device(2), recovery(1)]);
    chain.admit(device(1).id(), revoke(device(2).id())).unwrap();
    let key_of_revoked = *device(2).encryption_key().unwrap();
    for reused in [
        device(1),
        device(2),
        Member::device(*device(2).sign(), key(100)).unwrap(),
        Member::device(key(100), key_of_revoked).unwrap(),
        Member::device(key_of_revoked, key(100)).unwrap(),
        Member::device(key(100), *recovery(1).sign()).unwrap(),
        Member::revoker(key_of_revoked, Locator::ZERO),
    ] {
        assert_eq!(chain.admit(recovery(1).id(), chain.add(reused)), Err(LinkRefused::KeyReused));
    }
}

#[test]
fn at_most_255_active_members_have_an_encryption_key() {
    let members: Vec<_> = (1..=254).map(device).chain([recovery(1)]).collect();
    let mut chain = Chain::new(&members);
    let (phone, code) = (device(1).id(), recovery(1).id());
    assert_eq!(chain.admit(phone, chain.add(device(300))), Err(LinkRefused::TooManyMembers));
    chain.admit(code, chain.add(member(MemberKind::Revoker, 1))).unwrap();
    chain.admit(phone, revoke(device(2).id())).unwrap();
    chain.admit(phone, chain.add(device(300))).unwrap();
    chain.admit(phone, chain.rotate()).unwrap();
    let longest = chain.links.last().unwrap().bytes().len();
    assert!(longest <= crate::limits::LINK_MAX, "{longest}");
}

#[test]
fn a_member_was_active_between_its_addition_and_its_revocation() {
    let mut chain = Chain::new(&[device(1)]);
    chain.admit(device(1).id(), chain.add(device(2))).unwrap();
    chain.admit(device(1).id(), revoke(device(2).id())).unwrap();
    let [first, second] = chain.membership.members() else { panic!("two members") };
    let active = |state: &MemberState| [0, 1, 2, 3, 4, 9].map(|links| state.is_active_after(links));
    assert_eq!(active(first), [false, true, true, true, true, true]);
    assert_eq!(active(second), [false, false, false, true, false, false]);
}

/// The full table of docs/internals/formats.md, Link: each kind of signer with each change.
#[test]
fn authority_is_the_matrix() {
    use MemberKind::{Device, Passphrase, RecoveryCode, Revoker};
    let mut chain = Chain::new(&[device(1), device(2), recovery(1), member(Revoker, 1)]);
    for new in [member(Passphrase, 1), member(Passphrase, 2), member(Revoker, 2), recovery(2)] {
        chain.admit(recovery(1).id(), chain.add(new)).unwrap();
    }
    let add = |kind| chain.add(member(kind, 50));
    let other = |kind| revoke(member(kind, 2).id());
    let changes = [
        ("rotate", chain.rotate()),
        ("min-suite", LinkPayload::MinSuite(Suite::P256)),
        ("erase", LinkPayload::Erase),
        ("add device", add(Device)),
        ("add code", add(RecoveryCode)),
        ("add passphrase", add(Passphrase)),
        ("add revoker", add(Revoker)),
        ("revoke device", other(Device)),
        ("revoke code", other(RecoveryCode)),
        ("revoke passphrase", other(Passphrase)),
        ("revoke revoker", other(Revoker)),
    ];
    for (kind, allowed) in [
        (Device, vec!["rotate", "min-suite", "add device", "revoke device"]),
        (Passphrase, vec!["rotate", "add device", "add code"]),
        (Revoker, vec!["revoke device"]),
        (RecoveryCode, changes.iter().map(|(name, _)| *name).collect()),
    ] {
        let signer = member(kind, 1).id();
        for (name, payload) in &changes {
            let result = chain.clone().admit(signer, payload.clone());
            let expected = match (allowed.contains(name), *name) {
                (false, _) => Err(LinkRefused::NotAllowed { signer: kind, link: payload.kind() }),
                (true, "min-suite") => Err(LinkRefused::SuiteNotRising),
                (true, _) => Ok(()),
            };
            assert_eq!(result, expected, "a {kind}: {name}");
        }
        let itself = chain.clone().admit(signer, revoke(signer));
        let refused = LinkRefused::NotAllowed { signer: kind, link: LinkKind::Revoke };
        assert_eq!(itself, if kind == RecoveryCode { Ok(()) } else { Err(refused) });
    }
}

#[test]
fn a_reader_gets_each_key_and_is_revoked_like_a_device_but_signs_no_link() {
    let mut chain = Chain::new(&[device(1), device(2)]);
    chain.admit(device(1).id(), chain.add(reader())).unwrap();

    let links = [
        chain.rotate(),
        chain.add(device(3)),
        chain.add(recovery(1)),
        revoke(device(2).id()),
        LinkPayload::Erase,
    ];
    for payload in links {
        let refused = chain.clone().admit(reader().id(), payload);
        assert!(matches!(refused, Err(LinkRefused::NotAllowed { .. })), "{refused:?}");
    }
    assert!(chain.membership.grantees().any(|state| state.member == reader()));
    assert_eq!(chain.admit(device(2).id(), revoke(reader().id())), Ok(()));
    assert_eq!(
        Membership::genesis(&signed(&genesis(&[reader()]))),
        Err(LinkRefused::GenesisWithoutDevice)
    );
}

#[test]
fn a_reader_differs_from_a_device_with_its_keys_only_by_a_kind_that_earlier_versions_refuse() {
    let device = Member::device(*reader().sign(), *reader().encryption_key().unwrap()).unwrap();

    assert_eq!(reader().encode(), [&[6], &device.encode()[1..]].concat());
    assert_eq!(Member::parse(&reader().encode()), Ok(reader()));
    assert_ne!(reader().id(), device.id());
}
