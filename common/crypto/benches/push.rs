//! Benchmarks of the cryptography of one push: a record encrypted and opened, a head signed and verified, and the second
//! encryption on the server.
#![allow(clippy::unwrap_used, missing_docs)]

use criterion::{Criterion, criterion_group, criterion_main};
use holdfast_crypto::{
    DataKey, MemberKeys, OuterPlace, SoftwareMember, WalletKey, sign_head, sign_link, verify_head,
};
use types::{
    Entries, Frontier, Genesis, Head, HeadHash, Link, LinkHash, LinkPayload, Membership, RecordId,
    Suite, WalletId,
};

/// Bytes of a record, as in the comparison with etcd.
const SIZE: usize = 512;

fn records(criterion: &mut Criterion) {
    let (wallet, id) = (WalletId::from_bytes([7; 32]), RecordId::from_bytes([8; 16]));
    let (key, data) = (WalletKey::generate(&mut rand::rng(), wallet), [9; SIZE]);
    let encrypted = key.encrypt_record(&mut rand::rng(), &id, 1, &data).unwrap();
    criterion.bench_function("encrypt a record", |timer| {
        timer.iter(|| key.encrypt_record(&mut rand::rng(), &id, 1, &data).unwrap());
    });
    criterion.bench_function("open a record", |timer| {
        timer.iter(|| key.open_record(&id, 1, &encrypted).unwrap());
    });

    let (server, place) =
        (DataKey::generate(&mut rand::rng()), OuterPlace { table: 1, key: &[8; 16], version: 1 });
    criterion.bench_function("encrypt a record on the server", |timer| {
        timer.iter(|| server.encrypt(&mut rand::rng(), &wallet, &place, &encrypted));
    });
}

fn heads(criterion: &mut Criterion) {
    let device = SoftwareMember::generate_device(&mut rand::rng());
    let genesis = Genesis { region: 0, nonce: [1; 32], members: vec![*device.member()] };
    let link = Link {
        suite: Suite::P256,
        wallet: WalletId::ZERO,
        n: 0,
        prev: LinkHash::ZERO,
        signer: device.id(),
        payload: LinkPayload::Genesis(genesis),
    };
    let link = sign_link(&mut rand::rng(), &[&device], &link).unwrap();
    let membership = Membership::genesis(&link).unwrap();
    let head = Head {
        suite: Suite::P256,
        wallet: link.wallet(),
        seq: 1,
        prev: HeadHash::ZERO,
        history: Frontier::EMPTY.root(),
        root: Entries::EMPTY.root(),
        links: 1,
        link: link.hash(),
        signer: device.id(),
        time_s: 1_790_000_000,
    };
    let signed = sign_head(&mut rand::rng(), &device, &head).unwrap();
    criterion.bench_function("sign a head", |timer| {
        timer.iter(|| sign_head(&mut rand::rng(), &device, &head).unwrap());
    });
    criterion.bench_function("verify a head", |timer| {
        timer.iter(|| verify_head(&membership, &signed).unwrap());
    });
}

criterion_group!(benches, records, heads);
criterion_main!(benches);
