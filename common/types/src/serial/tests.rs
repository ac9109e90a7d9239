//! Every type that is stored by serde survives the codec and is read back by its own strict parser.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::fixtures::{device, key, member, wallet};
use crate::*;

/// Checks that a value survives both codecs, and that no cut encoding is read. Returns its length.
fn survives<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T) -> usize {
    let config = bincode::config::standard();
    let bytes = bincode::serde::encode_to_vec(value, config).unwrap();
    let decode = |bytes: &[u8]| bincode::serde::decode_from_slice::<T, _>(bytes, config);
    let (back, len) = decode(&bytes).unwrap();
    assert_eq!((&back, len), (value, bytes.len()));
    assert!((0..len).all(|cut| decode(&bytes[..cut]).is_err()), "{value:?}");
    let json = serde_json::to_string(value).unwrap();
    assert_eq!(&serde_json::from_str::<T>(&json).unwrap(), value);
    len
}

#[test]
fn every_stored_value_survives() {
    let wallet = wallet();
    assert_eq!(survives(&wallet.chain.membership.wallet()), 33);
    survives(&(Some(wallet.heads[0].hash()), NodeId(u64::MAX), GroupId(2), Slot::new(4095)));
    survives(&(Suite::P256, key(9), member(MemberKind::Passphrase, 1)));
    survives(&wallet.chain.links);
    survives(&wallet.chain.membership);
    survives(&wallet.heads);
    survives(&wallet.history);
    survives(&wallet.entries);
    survives(&Ciphertext::new(*b"encrypted"));
    survives(&NodeInfo {
        id: NodeId(3),
        name: "one".into(),
        dc: "north".into(),
        role: Role::Witness,
        peer: "127.0.0.1:1".into(),
        endpoint: "https://127.0.0.1:2".into(),
        incarnation: Incarnation::from_bytes([8; 16]),
        state: NodeState::Draining,
    });
}

#[test]
fn every_rejection_survives_and_has_a_name_of_its_own() {
    let (named, found) = (HeadHash::ZERO, HeadHash::from_bytes([1; 32]));
    let rejections = [
        Rejection::NotFound,
        Rejection::Exists,
        Rejection::Conflict { named, found, found_seq: 7 },
        Rejection::MemberInactive,
        Rejection::RotationDue,
        Rejection::QuotaFull { what: "records".into(), limit: 10_000 },
        Rejection::WrongGroup,
        Rejection::RequestReused,
        Rejection::TooOld,
        Rejection::Erased,
        Rejection::Refused { code: "last_voter".into(), message: "it cannot leave".into() },
    ];
    let names: std::collections::BTreeSet<_> = rejections.iter().map(Rejection::code).collect();
    assert_eq!(names.len(), rejections.len());
    survives(&rejections.to_vec());
}

#[test]
fn invalid_layouts_are_refused() {
    let config = bincode::config::standard();
    let mut bytes = bincode::serde::encode_to_vec(device(1), config).unwrap();
    *bytes.last_mut().unwrap() = 1;
    assert!(bincode::serde::decode_from_slice::<Member, _>(&bytes, config).is_err());
    assert!(bincode::serde::decode_from_slice::<Suite, _>(&[2], config).is_err());
    assert!(serde_json::from_str::<WalletId>(r#""00ff""#).is_err());
    let error = serde_json::from_str::<MemberId>(r#""xx""#).unwrap_err();
    assert!(error.to_string().starts_with("a member id is written in hex"), "{error}");
    let json = serde_json::to_string(&MemberId::from_bytes([171; 16])).unwrap();
    assert_eq!(json, format!("\"{}\"", "ab".repeat(16)));
}
