//! Reads the frozen test vectors of format 1, in `common/crypto/vectors/`, with this crate's own API. `vectors/read.py` is a
//! second reader, which shares no code with this one.
//!
//! The files are never edited: every reader of format 1 must accept and refuse exactly these inputs. Each file
//! covers one object of the format and has two lists. An entry of `accept` is parsed, compared with the values
//! beside it, and encoded again. An entry of `refuse` breaks one rule. It is correctly signed and encrypted, unless the
//! rule is about the signature or the key. Its `why` is `update` if a newer version might read it, else `refused`.

use std::error::Error;
use std::process::Command;

use serde_json::{Value, json};
use types::hash::{sha256, tagged_16};
use types::{
    Accepted, Challenge, Commit, Envelope, EnvelopeHeader, FormatError, HeadHash, KeyGrant, Member,
    MemberSignature, Membership, PassphraseFront, Purpose, RecordId, Secret, SignedHead,
    SignedLink, Stored, WalletId, accept,
};

use crate::passphrase::Stretched;
use crate::server::{DataKey, EpochKey, OuterPlace};
use crate::{
    CryptoError, DeviceKeys, LocalKey, MemberKeys, RecoveryCode, RevokerCode, Secret32,
    SecretArray, SoftwareMember, WalletKey, check_member, padding, verify_challenge, verify_head,
    verify_link,
};

type Read<T> = Result<T, Box<dyn Error>>;

/// The vectors of one object.
struct Vectors {
    accept: Vec<Value>,
    refuse: Vec<Value>,
}

impl Vectors {
    /// Reads the file of an object, which must have this hash.
    fn frozen(object: &str, hash: &str) -> Self {
        let file = format!("{}/vectors/v001_{object}.json", env!("CARGO_MANIFEST_DIR"));
        let bytes = std::fs::read(&file).unwrap();
        assert_eq!(hex::encode(sha256([&bytes[..]])), hash, "{file} was edited");
        let mut value: Value = serde_json::from_slice(&bytes).unwrap();
        let mut list = |field: &str| match value[field].take() {
            Value::Array(list) if !list.is_empty() => list,
            _ => panic!("{file} has nothing to {field}"),
        };
        Self { accept: list("accept"), refuse: list("refuse") }
    }

    /// Checks that `read` refuses each entry of `refuse` for the reason beside it. Threads share the entries, because
    /// each one with a passphrase costs up to two runs of Argon2id.
    fn refuse<T>(&self, read: impl Fn(&Value) -> Read<T> + Sync) {
        const THREADS: usize = 4;
        let check = &|entry: &Value| {
            let Err(error) = read(entry) else { panic!("{} is accepted", entry["name"]) };
            let mut causes = std::iter::successors(Some(&*error), |&error| error.source());
            let format = causes.find_map(|error| error.downcast_ref::<FormatError>());
            let is_update = format.is_some_and(FormatError::is_update);
            assert_eq!(is_update, entry["why"] == "update", "{}: {error}", entry["name"]);
        };
        std::thread::scope(|scope| {
            for first in 0..THREADS {
                scope
                    .spawn(move || self.refuse.iter().skip(first).step_by(THREADS).for_each(check));
            }
        });
    }
}

fn bytes(entry: &Value, field: &str) -> Vec<u8> {
    let text = entry[field].as_str().unwrap_or_else(|| panic!("{field} in {}", entry["name"]));
    hex::decode(text).unwrap()
}

fn array<const N: usize>(entry: &Value, field: &str) -> [u8; N] {
    bytes(entry, field).try_into().unwrap()
}

fn number(entry: &Value, field: &str) -> u64 {
    entry[field].as_u64().unwrap()
}

#[test]
fn members() {
    let hash = "787fdc84393c93a6034509bac45168e5d0ae81c60f497ed4401ed63026c680ec";
    let vectors = Vectors::frozen("members", hash);
    let read = |entry: &Value| -> Read<Member> {
        let member = Member::parse(&bytes(entry, "bytes"))?;
        check_member(&member)?;
        Ok(member)
    };
    for entry in &vectors.accept {
        let member = read(entry).unwrap();
        assert_eq!(member.id().as_bytes()[..], bytes(entry, "id"));
        assert_eq!(member.kind() as u64, number(entry, "kind"));
        assert_eq!(member.encode(), bytes(entry, "bytes"));
    }
    vectors.refuse(read);
}

#[test]
fn codes() {
    let hash = "c65d14e11a64f6625ceb947cf429ff3dcb75df7c419c4fd3aa8985ba034e21a2";
    let vectors = Vectors::frozen("codes", hash);
    let read = |entry: &Value, field: &str| -> Read<(SecretArray<16>, SoftwareMember, String)> {
        let text = entry[field].as_str().unwrap();
        Ok(if entry["kind"] == "recovery" {
            let code = RecoveryCode::parse(text)?;
            let (keys, shown) = (code.member_keys(), code.reveal().as_str().to_owned());
            (code.0, keys, shown)
        } else {
            let code = RevokerCode::parse(text)?;
            let (keys, shown) = (code.member_keys(), code.reveal().as_str().to_owned());
            (code.0, keys, shown)
        })
    };
    for entry in &vectors.accept {
        let (seed, keys, shown) = read(entry, "text").unwrap();
        assert_eq!(seed.expose()[..], bytes(entry, "seed"));
        assert_eq!(read(entry, "typed").unwrap().0.expose(), seed.expose());
        assert_eq!(shown, entry["text"]);
        assert_eq!(keys.member().encode(), bytes(entry, "member"));
        assert_eq!(keys.member().locator().unwrap().as_bytes()[..], bytes(entry, "locator"));
        let (sign, encryption) = keys.scalars();
        assert_eq!(sign.expose()[..], bytes(entry, "sign"));
        assert_eq!(json!(encryption.map(|key| hex::encode(key.expose()))), entry["seal"]);
    }
    vectors.refuse(|entry| read(entry, "text"));
}

#[test]
fn challenges() {
    let hash = "934f6c4599a0a1ab5cc636a3dc752e0078c09fe2690ede53ba56ea28ae08498c";
    let vectors = Vectors::frozen("challenges", hash);
    let read = |entry: &Value| -> Read<Challenge> {
        let challenge = Challenge::parse(&bytes(entry, "challenge"))?;
        let member = Member::parse(&bytes(entry, "member"))?;
        let signature = array(entry, "signature");
        verify_challenge(&member, &challenge, &MemberSignature { member: member.id(), signature })?;
        Ok(challenge)
    };
    for entry in &vectors.accept {
        assert_eq!(read(entry).unwrap().encode(), bytes(entry, "challenge"));
    }
    vectors.refuse(read);
}

/// Member with only its encryption key, as if that key were in hardware.
struct Opener {
    member: Member,
    scalar: [u8; 32],
}

impl MemberKeys for Opener {
    fn member(&self) -> &Member {
        &self.member
    }
    fn sign(&self, _: &mut dyn rand::CryptoRng, _: &[u8]) -> Result<[u8; 64], CryptoError> {
        Err(CryptoError::KeyUnavailable("this key only opens".into()))
    }
    fn agree(&self, peer: &types::PublicKey) -> Result<Secret32, CryptoError> {
        let key = crate::hazmat::AgreementKey::from_scalar(&self.scalar).unwrap();
        key.agree(peer.as_bytes()).ok_or(CryptoError::DoesNotOpen)
    }
}

#[test]
fn key_grants() {
    let hash = "fe30f895bb51f3bbd924fe99a4a4f32d70f9b6c74c47821ae19a123003a7f53d";
    let vectors = Vectors::frozen("seals", hash);
    let read = |entry: &Value| -> Read<(KeyGrant, WalletKey)> {
        let member = Member::parse(&bytes(entry, "member"))?;
        let keys = Opener { member, scalar: array(entry, "scalar") };
        let grant = KeyGrant::parse(&bytes(entry, "seal"))?;
        let wallet = WalletId::parse(&bytes(entry, "wallet"))?;
        let (generation, commit) = (number(entry, "generation"), array(entry, "wk_commit"));
        let key = WalletKey::open_grant(&keys, wallet, generation as u32, &commit, &grant)?;
        Ok((grant, key))
    };
    for entry in &vectors.accept {
        let (grant, opened) = read(entry).unwrap();
        assert_eq!(grant.encode(), bytes(entry, "seal"));
        let raw = Secret32::new(&array(entry, "wallet_key"));
        let expected = WalletKey::new(*opened.wallet(), opened.generation(), raw);
        assert_eq!(opened.commit(), expected.commit());
    }
    vectors.refuse(read);
}

#[test]
fn envelopes() {
    let hash = "0210fb9df042537e77aa5522f073e0dd5891724980e13aa4a1b0fc18eefa2f3c";
    let vectors = Vectors::frozen("envelopes", hash);
    for entry in &vectors.accept {
        let encrypted = bytes(entry, "bytes");
        assert_eq!(open(entry, &encrypted).unwrap(), bytes(entry, "content"), "{}", entry["name"]);
        let front = if entry["passphrase"].is_string() { PassphraseFront::LEN } else { 0 };
        let header = Envelope::parse(&encrypted[front..]).unwrap().header.encode();
        assert!(encrypted[front..].starts_with(&header));
    }
    vectors.refuse(|entry| {
        let place = vectors.accept.iter().find(|place| place["name"] == entry["of"]);
        open(place.unwrap(), &bytes(entry, "bytes"))
    });
}

/// Opens `encrypted` in the context of the accepted envelope `entry` and returns the content.
fn open(entry: &Value, encrypted: &[u8]) -> Read<Vec<u8>> {
    let wallet = WalletId::parse(&bytes(entry, "wallet"))?;
    let id = RecordId::parse(&bytes(entry, "id"))?;
    let (version, generation) = (number(entry, "version"), number(entry, "generation") as u32);
    let key = || Secret32::new(&array(entry, "key"));
    let passphrase = || Secret::new(entry["passphrase"].as_str().unwrap().as_bytes().to_vec());
    let content = match number(entry, "purpose") {
        1 => WalletKey::new(wallet, generation, key()).open_record(&id, version, encrypted)?,
        2 => {
            let commit = array(entry, "wk_commit");
            let opened =
                WalletKey::new(wallet, generation, key()).open_history(encrypted, &commit)?;
            assert_eq!(opened.generation(), generation - 1);
            return Ok(bytes(entry, "content"));
        }
        3 => {
            let inner = bytes(entry, "inner_key");
            let place = OuterPlace { table: number(entry, "table") as u8, key: &inner, version };
            return Ok(DataKey::from_key(key()).open(
                &wallet,
                &place,
                &encrypted.to_vec().into(),
            )?);
        }
        4 => LocalKey::from_key(key()).open(&wallet, &id, version, encrypted)?,
        5 => {
            let (front, _) = PassphraseFront::split(encrypted)?;
            let header = EnvelopeHeader::new(Purpose::Export, wallet);
            let stretched = Stretched::under(front, &passphrase(), b"export");
            let header = EnvelopeHeader { id, version, ..header };
            let content = padding::unpad(&stretched.open(&header, encrypted)?)?;
            let manifest = tagged_16("holdfast/1 export", &[content.expose()]);
            assert!(version > 1 || *id.as_bytes() == manifest);
            content
        }
        6 => {
            let device = types::MemberId::from_bytes(*id.as_bytes());
            DeviceKeys::open(&passphrase(), &device, encrypted)?.to_plain()
        }
        7 => {
            let (epoch, key) = (generation.to_be_bytes(), key());
            let file = [&b"HFek\x01\x00\x01"[..], &epoch, key.expose()].concat();
            let opened = EpochKey::from_file(&Secret::new(file))?;
            let opened = DataKey::from_key(opened.open(&wallet, encrypted)?);
            return Ok(opened.key().expose().to_vec());
        }
        _ => {
            let opened = EpochKey::from_encrypted_file(&passphrase(), encrypted)?;
            assert_eq!(opened.epoch(), generation);
            return Ok(opened.to_file().expose()[11..].to_vec());
        }
    };
    Ok(content.expose().to_vec())
}

fn signed_link(entry: &Value) -> Read<SignedLink> {
    Ok(SignedLink::parse(&bytes(entry, "link"), &bytes(entry, "signatures"))?)
}

#[test]
fn links() {
    let hash = "8063945d72e0ca7044bd589099344a0f07c6777ea030232a8af275000007b411";
    let vectors = Vectors::frozen("links", hash);
    let admit = |before: Option<&Membership>, link: &SignedLink| -> Read<Membership> {
        let after =
            Membership::after(before, std::slice::from_ref(link)).map_err(|(_, why)| why)?;
        verify_link(&after, link)?;
        Ok(after)
    };
    let mut memberships: Vec<Membership> = vec![];
    for entry in &vectors.accept {
        let link = signed_link(entry).unwrap();
        let after = admit(memberships.last(), &link).unwrap();
        assert_eq!(link.link().encode(), Ok(bytes(entry, "link")));
        assert_eq!(link.hash().as_bytes()[..], bytes(entry, "hash"));
        assert_eq!(after.wallet().as_bytes()[..], bytes(entry, "wallet"));
        assert_eq!(u64::from(after.generation()), number(entry, "generation"));
        assert_eq!(after.rotation_due(), entry["rotation_due"]);
        let mut active: Vec<_> = after.active_members().map(|state| state.id.to_string()).collect();
        active.sort();
        assert_eq!(json!(active), entry["active"]);
        memberships.push(after);
    }
    vectors.refuse(|entry| {
        let before = (number(entry, "after") as usize).checked_sub(1).map(|at| &memberships[at]);
        admit(before, &signed_link(entry)?)
    });
}

/// State after a commit.
type Held = (SignedHead, Accepted);

fn take(held: &[Held], entry: &Value) -> Read<Held> {
    let list = |field: &str| entry[field].as_array().unwrap().iter();
    let decoded =
        |field: &str| list(field).map(|text| hex::decode(text.as_str().unwrap()).unwrap());
    let commit = Commit {
        head: SignedHead::parse(&bytes(entry, "head"), &bytes(entry, "signature"))?,
        between: decoded("between").map(|hash| HeadHash::parse(&hash)).collect::<Result<_, _>>()?,
        links: list("links").map(signed_link).collect::<Result<_, _>>()?,
        envelopes: decoded("envelopes").map(Into::into).collect(),
        removed: decoded("removed").map(|id| RecordId::parse(&id)).collect::<Result<_, _>>()?,
    };
    let before = (number(entry, "after") as usize).checked_sub(1).map(|at| &held[at]);
    let stored = before.map(|(head, held)| Stored {
        head: head.head(),
        head_hash: head.hash(),
        history: &held.history,
        membership: &held.membership,
        entries: &held.entries,
    });
    let accepted = accept(stored.as_ref(), &commit)?;
    for link in &commit.links {
        verify_link(&accepted.membership, link)?;
    }
    verify_head(&accepted.membership, &commit.head)?;
    Ok((commit.head, accepted))
}

#[test]
fn commits() {
    let hash = "a8253343f227e9c3ba670cb8fcb8ad718b82775f20fcaa2f4cd5ad9bd40b8c69";
    let vectors = Vectors::frozen("commits", hash);
    let mut held: Vec<Held> = vec![];
    for entry in &vectors.accept {
        let (head, accepted) = take(&held, entry).unwrap();
        assert_eq!(head.bytes(), bytes(entry, "head"));
        assert_eq!(head.hash().as_bytes()[..], bytes(entry, "hash"));
        let entries = accepted.entries.iter();
        let entries = entries
            .map(|entry| json!([entry.id.to_string(), entry.version, entry.body_hash.to_string()]));
        assert_eq!(Value::from_iter(entries), entry["entries"]);
        if number(entry, "after") as usize == held.len() {
            held.push((head, accepted));
        }
    }
    vectors.refuse(|entry| take(&held, entry));
}

mod system {
    use super::*;

    #[test]
    #[ignore = "make test-system"]
    fn the_second_reader_accepts_and_refuses_the_same() {
        let python = std::env::var("HOLDFAST_INTEROP").unwrap_or_default() + "/venv/bin/python";
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/vectors/read.py");
        let output = Command::new(&python).arg(script).output();
        let missing = |error| format!("{python}: {error}");
        let Some(output) = testkit::available(output.map_err(missing)) else { return };
        let said = String::from_utf8_lossy(&output.stdout);
        println!("{said}{}", String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "the second reader disagrees");
        assert!(said.contains("364 vectors, 0 wrong"), "the second reader read other vectors");
    }
}
