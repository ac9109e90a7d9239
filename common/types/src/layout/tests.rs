//! Tests of every layout: each value has one encoding, and each field its rule.

use super::*;
use crate::challenge::{Challenge, ChallengeUse};
use crate::cost::{Argon2Cost, PassphraseFront};
use crate::envelope::{Envelope, EnvelopeHeader, Purpose};
use crate::fixtures::{
    Chain, device, envelope, genesis, grant_to, history, key, member, recovery, revoke, sign,
    signature, signed,
};
use crate::head::{Head, SignedHead};
use crate::ids::*;
use crate::key_grant::KeyGrant;
use crate::link::{Link, LinkPayload, SignedLink};
use crate::member::{Member, MemberKind};
use crate::signature::MemberSignature;

/// Parses an object and encodes it again.
type Reencode = fn(&[u8]) -> Result<Vec<u8>, FormatError>;

const CHALLENGE: Reencode = |bytes| Ok(Challenge::parse(bytes)?.encode());
const HEAD: Reencode = |bytes| Ok(Head::parse(bytes)?.encode());
const LINK: Reencode = |bytes| Link::parse(bytes)?.encode();
const MEMBER: Reencode = |bytes| Ok(Member::parse(bytes)?.encode());
const GRANT: Reencode = |bytes| Ok(KeyGrant::parse(bytes)?.encode());
const ENVELOPE: Reencode = |bytes| {
    let Envelope { header, header_bytes, salt, commit, ciphertext } = Envelope::parse(bytes)?;
    assert_eq!(header.encode(), header_bytes);
    Ok([header_bytes, salt, commit, ciphertext].concat())
};

const WALLET: WalletId = WalletId::from_bytes([1; 32]);

fn challenge(usage: ChallengeUse) -> Challenge {
    Challenge {
        suite: Suite::P256,
        usage,
        cluster: ClusterId::from_bytes([1; 16]),
        wallet: if usage == ChallengeUse::Session { WALLET } else { WalletId::ZERO },
        member: MemberId::from_bytes([3; 16]),
        nonce: [4; 32],
        ephemeral: key(5),
        expires_s: 6,
    }
}

fn head(seq: u64) -> Head {
    Head {
        suite: Suite::P256,
        wallet: WALLET,
        seq,
        prev: HeadHash::from_bytes([u8::from(seq > 1); 32]),
        history: crate::tree::empty_hash(),
        root: Root::from_bytes([2; 32]),
        links: 2,
        link: LinkHash::from_bytes([3; 32]),
        signer: MemberId::from_bytes([4; 16]),
        time_s: 5,
    }
}

/// A link of each kind, and an addition of each kind of member.
fn links() -> Vec<Link> {
    let mut chain = Chain::new(&[device(1), recovery(1)]);
    let (phone, code) = (device(1).id(), recovery(1).id());
    let mut links = vec![chain.links[0].link().clone(), chain.links[1].link().clone()];
    links.extend(MemberKind::ALL.map(|kind| chain.link(code, chain.add(member(kind, 7)))));
    links.push(chain.link(code, revoke(phone)));
    links.push(chain.link(phone, LinkPayload::MinSuite(Suite::P256)));
    links.push(chain.link(code, LinkPayload::Erase));
    chain.admit(phone, chain.rotate()).unwrap();
    links.push(chain.links[2].link().clone());
    links
}

/// Header that is valid for its purpose.
fn header(purpose: Purpose) -> EnvelopeHeader {
    let (id, version, generation) = (RecordId::from_bytes([2; 16]), 3, 4);
    let all = EnvelopeHeader { id, version, generation, ..EnvelopeHeader::new(purpose, WALLET) };
    match purpose {
        Purpose::History => EnvelopeHeader { id: RecordId::ZERO, version: 0, ..all },
        Purpose::Outer => EnvelopeHeader { generation: 0, ..all },
        Purpose::DeviceKeys => EnvelopeHeader { wallet: WalletId::ZERO, ..all },
        _ => all,
    }
}

fn envelope_of(header: EnvelopeHeader) -> Vec<u8> {
    envelope(header, if header.purpose.is_padded() { 1024 } else { 32 }, 7)
}

/// Checks that encoding a parsed value returns the same bytes, so no two byte strings mean one value. Every cut
/// and every longer input is refused. No changed byte causes a panic.
fn assert_strict(bytes: &[u8], reencode: Reencode) {
    assert_eq!(reencode(bytes).as_deref(), Ok(bytes), "the layout does not round-trip");
    for len in 0..bytes.len() {
        assert!(reencode(&bytes[..len]).is_err(), "accepted when cut to {len} bytes");
    }
    assert!(reencode(&[bytes, &[0]].concat()).is_err(), "accepted with a byte appended");
    let mut changed = bytes.to_vec();
    for at in 0..bytes.len() {
        for flip in [0x01, 0x02, 0x80, 0xff] {
            changed[at] ^= flip;
            if let Ok(again) = reencode(&changed) {
                assert_eq!(again, changed, "byte {at} is not read, or not kept");
            }
            changed[at] ^= flip;
        }
    }
}

#[test]
fn every_value_has_one_encoding() {
    assert_strict(&crate::fixtures::reader().encode(), MEMBER);
    for kind in MemberKind::ALL {
        assert_strict(&member(kind, 1).encode(), MEMBER);
    }
    for usage in [ChallengeUse::Session, ChallengeUse::Recovery] {
        assert_strict(&challenge(usage).encode(), CHALLENGE);
    }
    for head in [head(1), head(2)] {
        assert_strict(&head.encode(), HEAD);
        let stored: Reencode = |bytes| Ok(SignedHead::from_stored(bytes)?.to_stored());
        assert_strict(&sign(&head).to_stored(), stored);
    }
    for link in links() {
        assert_strict(&link.encode().unwrap(), LINK);
        let stored: Reencode = |bytes| Ok(SignedLink::from_stored(bytes)?.to_stored());
        assert_strict(&signed(&link).to_stored(), stored);
    }
    assert_strict(&grant_to(device(1).id()).encode(), GRANT);
    let parsed: Reencode = |bytes| Ok(MemberSignature::parse(bytes)?.encode());
    assert_strict(&signature(device(1).id()).encode(), parsed);
    let front = PassphraseFront { salt: [3; 16], cost: Argon2Cost::FLOOR };
    let bytes = [front.encode(), vec![7; 9]].concat();
    assert_eq!(PassphraseFront::split(&bytes), Ok((front, &[7; 9][..])));
    for purpose in Purpose::ALL {
        let bytes = envelope_of(header(purpose));
        if purpose.is_padded() || purpose == Purpose::History {
            assert_strict(&bytes, ENVELOPE);
        }
        // The length of other content can only be checked after opening it.
        assert_eq!(ENVELOPE(&bytes).as_ref(), Ok(&bytes));
        assert!((0..Envelope::OVERHEAD).all(|len| ENVELOPE(&bytes[..len]).is_err()), "{purpose}");
    }
}

#[test]
fn sizes_are_frozen() {
    assert_eq!(MemberKind::ALL.map(|kind| member(kind, 1).encode().len()), [145, 161, 173, 91]);
    assert_eq!((Head::LEN, SignedHead::LEN, MemberSignature::LEN), (203, 283, 80));
    assert_eq!((EnvelopeHeader::LEN, Envelope::OVERHEAD, Envelope::HISTORY_LEN), (68, 148, 180));
    assert_eq!((Challenge::LEN, KeyGrant::LEN, Link::FIXED_LEN), (177, 133, 96));
    assert_eq!((Member::LEN_MAX, PassphraseFront::LEN), (173, 28));
    let sizes = links().iter().map(|link| signed(link).to_stored().len() - 4).collect::<Vec<_>>();
    assert_eq!((sizes[2], sizes[9]), (540, 661), "an addition of a device, a rotation for two");
}

#[test]
fn every_field_has_its_rule() {
    let links: Vec<_> = links().iter().map(|link| link.encode().unwrap()).collect();
    let first = head(1).encode();
    let [session, other] = [ChallengeUse::Session, ChallengeUse::Recovery].map(challenge);
    let (session, other) = (session.encode(), other.encode());
    let [phone, passphrase] =
        [MemberKind::Device, MemberKind::Passphrase].map(|kind| member(kind, 1));
    let (phone, passphrase) = (phone.encode(), passphrase.encode());
    let grant = grant_to(device(1).id()).encode();
    let cases: &[(Reencode, &[u8], usize, u8, &str)] = &[
        (HEAD, &first, 0, b'X', "head, byte 0: the magic is another object's"),
        (HEAD, &first, 4, 0, "byte 4: the format must not be 0"),
        (HEAD, &first, 4, 2, "byte 4: format 2 is newer than this version, which knows up to 1"),
        (HEAD, &first, 6, 0, "byte 5: the suite must not be 0"),
        (HEAD, &first, 5, 1, "byte 5: suite 257 is newer"),
        (HEAD, &first, 46, 0, "byte 39: the sequence number must be 1 or more"),
        (HEAD, &first, 46, 2, "byte 47: the previous hash must be 0 in the first head"),
        (HEAD, &first, 50, 1, "byte 47: the previous hash must be 0 in the first head"),
        (CHALLENGE, &session, 7, 0, "byte 7: the use must be 1 (a device) or 2"),
        (CHALLENGE, &session, 7, 3, "byte 7: the use must be 1 (a device) or 2"),
        (CHALLENGE, &session, 7, 2, "byte 24: the wallet must be set for use 1"),
        (CHALLENGE, &other, 7, 1, "byte 24: the wallet must be set for use 1"),
        (CHALLENGE, &session, 104, 2, "byte 104: the public key must be uncompressed"),
        (MEMBER, &phone, 0, 0, "byte 0: the member kind must not be 0"),
        (MEMBER, &phone, 0, 5, "byte 0: member kind 5 is newer"),
        (MEMBER, &phone, 1, 1, "byte 1: the flags must be 0"),
        (MEMBER, &phone, 2, 1, "byte 2: the number of keys must be 2, or 1 for a revoker"),
        (MEMBER, &phone, 3, 2, "byte 3: the key use must be 1 (sign) for the first key"),
        (MEMBER, &phone, 5, 16, "byte 4: the key algorithm must be 0001 for signing"),
        (MEMBER, &phone, 7, 64, "byte 6: the key length must be 65"),
        (MEMBER, &phone, 73, 1, "byte 73: the key use must be 1 (sign) for the first key"),
        (MEMBER, &phone, 78, 3, "byte 78: the public key must be uncompressed"),
        (MEMBER, &phone, 144, 16, "byte 143: the extension length must be that of the member's"),
        (MEMBER, &passphrase, 162, 0, "byte 161: the Argon2id memory must be 65536 to 1048576 KiB"),
        (MEMBER, &passphrase, 162, 17, "byte 161: the Argon2id memory must be 65536 to 1048576"),
        (MEMBER, &passphrase, 168, 2, "byte 165: the Argon2id passes must be 3 to 16"),
        (MEMBER, &passphrase, 168, 17, "byte 165: the Argon2id passes must be 3 to 16"),
        (MEMBER, &passphrase, 172, 3, "byte 169: the Argon2id lanes must be 4"),
        (GRANT, &grant, 17, 2, "byte 16: key grant's suite 2 is newer"),
        (GRANT, &grant, 19, 112, "byte 18: the key grant's length must be 113"),
        (GRANT, &grant, 20, 2, "byte 20: the encapsulated key must be uncompressed"),
        (LINK, &links[0], 7, 1, "byte 7: the wallet must be 0 in a genesis"),
        (LINK, &links[0], 42, 1, "byte 39: the number must be 0 for a genesis, and for it alone"),
        (LINK, &links[0], 43, 1, "byte 43: the previous hash must be 0 in a genesis"),
        (LINK, &links[1], 42, 0, "byte 39: the number must be 0 for a genesis, and for it alone"),
        (LINK, &links[1], 75, 0, "byte 75: the link kind must not be 0"),
        (LINK, &links[1], 75, 7, "byte 75: link kind 7 is newer"),
        (LINK, &links[1], 95, 0, "byte 92: the payload length must be that of what follows"),
        (LINK, &links[1], 99, 0, "byte 96: the generation must be 1 or more"),
        (LINK, &links[1], 99, 2, "byte 132: the history length must be 0 in generation 1"),
        (LINK, &links[2], 98, 9, "member, byte 98: member kind 9 is newer"),
        (LINK, &links[7], 97, 0, "byte 96: the lowest suite must not be 0"),
        (LINK, &links[7], 97, 2, "byte 96: lowest suite 2 is newer"),
        (LINK, &links[9], 99, 3, "byte 134: the history must be of the generation that its link"),
        (LINK, &links[9], 141, 7, "byte 134: the history must be an envelope of purpose 2"),
        (LINK, &links[9], 335, 2, "byte 335: the encapsulated key must be uncompressed"),
    ];
    for (reencode, bytes, at, value, rule) in cases {
        let mut bytes = bytes.to_vec();
        bytes[*at] = *value;
        let error = reencode(&bytes).unwrap_err();
        assert!(error.to_string().contains(rule), "{error}, not {rule}");
        assert_eq!(error.is_update(), rule.contains("newer"));
    }
    for (at, most) in [(162, 16), (168, 16)] {
        let mut bytes = passphrase.clone();
        bytes[at] = most;
        assert!(Member::parse(&bytes).is_ok(), "byte {at}: {most} is allowed");
    }
    let cut = Member::parse(&passphrase[..100]).unwrap_err().to_string();
    assert_eq!(cut, "member, byte 78: the bytes end before the public key does; they were cut");
}

#[test]
fn every_purpose_has_its_rules() {
    use Purpose::{DataKey, DeviceKeys, Export, History, Local, Outer, Record};
    let (none, id) = (WalletId::ZERO, RecordId::from_bytes([1; 16]));
    for (wrong, rule) in [
        (EnvelopeHeader { version: 0, ..header(Record) }, "version must be 1"),
        (EnvelopeHeader { version: 0, ..header(Export) }, "version must be 1"),
        (EnvelopeHeader { generation: 0, ..header(Record) }, "generation must be 1"),
        (EnvelopeHeader { generation: 1, ..header(History) }, "generation must be 2"),
        (EnvelopeHeader { generation: 1, ..header(Outer) }, "generation must be 0"),
        (EnvelopeHeader { version: 1, ..header(History) }, "version must be 0"),
        (EnvelopeHeader { id, ..header(History) }, "id must be 0"),
        (EnvelopeHeader { wallet: WALLET, ..header(DeviceKeys) }, "wallet must be 0"),
        (EnvelopeHeader { wallet: none, ..header(Outer) }, "wallet must be set"),
        (EnvelopeHeader { wallet: none, ..header(DataKey) }, "wallet must be set"),
    ] {
        let error = Envelope::parse(&envelope_of(wrong)).unwrap_err().to_string();
        assert!(error.contains(rule), "{wrong:?}: {error}");
    }
    for (purpose, len) in [(Record, 1000), (Local, 0), (Export, 16 << 20), (History, 31)] {
        let error = Envelope::parse(&envelope(header(purpose), len, 0)).unwrap_err().to_string();
        assert!(error.contains("the ciphertext must be"), "{purpose}: {error}");
    }
    for (number, rule) in [(0, "purpose must not be 0"), (9, "purpose 9 is newer")] {
        let mut bytes = envelope_of(header(Record));
        bytes[7] = number;
        assert!(Envelope::parse(&bytes).unwrap_err().to_string().contains(rule));
    }
}

#[test]
fn key_grants_belong_to_the_members_of_their_link() {
    let refused = |at: usize, change: &dyn Fn(&mut LinkPayload)| {
        let mut link = links().swap_remove(at);
        change(&mut link.payload);
        Link::parse(&link.encode().unwrap()).unwrap_err().to_string()
    };
    let unsorted = refused(9, &|payload| {
        let LinkPayload::Rotate(rotate) = payload else { unreachable!() };
        rotate.seals.swap(0, 1);
    });
    assert!(unsorted.contains("the key grants are not strictly ascending"), "{unsorted}");
    for (at, rule) in [(2, "the key grant must be to the member"), (5, "bytes follow the end")] {
        let error = refused(at, &|payload| {
            let LinkPayload::Add(add) = payload else { unreachable!() };
            add.seal = Some(grant_to(device(8).id()));
        });
        assert!(error.contains(rule), "{error}");
    }
    let too_many = genesis(&(0..256).map(device).collect::<Vec<_>>()).encode().unwrap_err();
    assert_eq!(too_many.problem, Problem::TooMany { field: "members", max: 255 });
    assert!(Member::device(key(1), key(1)).is_err(), "one key for both uses");
    assert_eq!(history(WALLET, 2).len(), Envelope::HISTORY_LEN);
}

#[test]
fn exactly_the_required_members_sign_a_link_in_order() {
    let link = genesis(&[device(1), device(2), recovery(1)]);
    let required = link.required_signers();
    let [first, second, third] = required[..] else { panic!("{required:?}") };
    assert!(first == device(1).id() && second < third);
    let sign = |signers: &[MemberId]| {
        SignedLink::new(&link, signers.iter().copied().map(signature).collect())
    };
    assert!(sign(&required).is_ok());
    for wrong in [
        &[][..],
        &[first, second],
        &[first, third, second],
        &[second, first, third],
        &[first, second, second],
        &[first, second, third, device(9).id()],
    ] {
        assert!(sign(wrong).is_err(), "{wrong:?}");
    }
}

#[test]
fn flags_texts_and_sized_bytes_are_read_as_written() {
    let (long, truncated) = ("ä".repeat(200), "ä".repeat(127));
    let bytes = Writer::default().flag(true).text("a").sized([7; 3]).text(&long).finish();
    let mut reader = Reader::new("sample", &bytes);
    assert_eq!(reader.flag("flag"), Ok(true));
    assert_eq!(reader.text("text"), Ok("a".to_owned()));
    assert_eq!(reader.sized("bytes"), Ok(&[7; 3][..]));
    assert_eq!(reader.text("text"), Ok(truncated));
    reader.finish().unwrap();

    assert!(Reader::new("sample", &[2]).flag("flag").is_err(), "a flag is 0 or 1");
    assert!(Reader::new("sample", &[1, 0xff]).text("text").is_err(), "a text is UTF-8");
    assert!(Reader::new("sample", &[0, 0, 0, 2, 7]).sized("bytes").is_err(), "one byte is missing");
}
