//! Fuzz targets: the properties that every parser must have.
//!
//! No input makes a parser panic. A signed or hashed object encodes to the same bytes that were parsed, so it
//! has only one form. Any other value survives encoding and parsing. `make fuzz` runs the targets of `main.rs` with
//! libFuzzer. `tests/corpus.rs` runs them on frozen files and on damaged copies of those, in `make test-slow`.
//!
//! Private parsers of `raft` and `api` are reachable only in builds with `--cfg fuzzing`, which libFuzzer
//! builds set, so the product has no function for fuzzers only. Their own property tests run in all builds.

#![allow(clippy::panic, clippy::expect_used, reason = "a finding is a panic")]

use std::path::PathBuf;
use std::sync::Arc;

use client::Record;
use client::credential::{Credential, Format};
use crypto::{DeviceKeys, EpochKey, RecoveryCode, RevokerCode, ServerKeyring, Session, dpop};
use node::config::Config;
use prost::Message;
use proto::v1;
use store::audit::AuditRecord;
use store::backup::{
    DrillProgress, Layer, Manifest, Reach, Segment, SignedFile, SignedKind, Unfinished, chunk,
};
use store::engine::memory::MemoryEngine;
use store::keys::Key;
use store::{Command, Machine, Reply};
use types::{
    Challenge, Commit, Envelope, GroupId, Head, KeyGrant, Link, Member, MemberSignature,
    PassphraseFront, PublicKey, Secret, SignedHead, SignedLink,
};

mod custody;
mod issuance;
mod presentations;

pub use issuance::{issuance, receive};
pub use presentations::{lists, messages, presentations, selections};

/// Signed and encrypted objects, and their stored forms.
pub fn signed(data: &[u8]) {
    if let Ok(member) = Member::parse(data) {
        assert_eq!(member.encode(), data, "a member has one form");
    }
    if let Ok(head) = Head::parse(data) {
        assert_eq!(head.encode(), data, "a head has one form");
    }
    if let Ok(head) = SignedHead::from_stored(data) {
        assert_eq!(head.to_stored(), data, "a signed head has one form");
    }
    if let Ok(link) = Link::parse(data) {
        assert_eq!(link.encode().as_deref(), Ok(data), "a link has one form");
    }
    if let Ok(link) = SignedLink::from_stored(data) {
        assert_eq!(link.to_stored(), data, "a signed link has one form");
    }
    if let Ok(challenge) = Challenge::parse(data) {
        assert_eq!(challenge.encode(), data, "a challenge has one form");
    }
    if let Ok(grant) = KeyGrant::parse(data) {
        assert_eq!(grant.encode(), data, "a key grant has one form");
    }
    if let Ok(signature) = MemberSignature::parse(data) {
        assert_eq!(signature.encode(), data, "a signature has one form");
    }
    if let Ok(envelope) = Envelope::parse(data) {
        assert!(data.starts_with(&envelope.header.encode()), "a header has one form");
    }
    if let Ok((front, rest)) = PassphraseFront::split(data) {
        assert_eq!([front.encode().as_slice(), rest].concat(), data, "a front has one form");
    }
    let _ = PublicKey::parse(data);
}

/// Texts from unauthenticated clients (codes, tokens, proofs), key files, and texts of the audit log.
pub fn texts(data: &[u8]) {
    let secret = Secret::new(data.to_vec());
    if let Ok(key) = EpochKey::from_file(&secret) {
        assert_eq!(key.to_file().expose(), data, "a key file has one form");
    }
    if let Ok(keys) = DeviceKeys::from_plain(&secret) {
        assert_eq!(keys.to_plain().expose(), data, "device keys have one form");
    }
    let Ok(text) = std::str::from_utf8(data) else { return };
    custody::texts(text);
    if let Ok(code) = RecoveryCode::parse(text) {
        let shown = code.reveal();
        let again = RecoveryCode::parse(shown.as_str()).expect("the printed form is read");
        assert_eq!(again.reveal().as_str(), shown.as_str());
    }
    let _ = RevokerCode::parse(text);
    let request = dpop::Request { method: "POST", uri: "/holdfast.v1.Wallets/Pull", token: "t" };
    assert!(dpop::check(text, &request, 1_700_000_000).is_err(), "the text is not signed");
    let locked = ServerKeyring::locked();
    assert!(Session::check(&locked, text, 0).is_err(), "a locked server accepts no token");
}

/// Replicated and stored data: commands, replies, audit leaves, keys, epochs, activities.
pub fn commands(data: &[u8]) {
    custody::stored(data);
    if let Ok(command) = Command::decode(data) {
        let again = command.encode().ok().and_then(|bytes| Command::decode(&bytes).ok());
        assert_eq!(again, Some(command), "a command comes back");
    }
    if let Ok(reply) = Reply::decode(data) {
        assert_eq!(Reply::decode(&reply.encode()).ok(), Some(reply), "a reply comes back");
    }
    if let Ok((prefix, key)) = Key::decode(data) {
        assert_eq!(&key.encode(prefix)[..], data, "a key has one form");
    }
    if let Ok(leaf) = AuditRecord::parse(data) {
        assert_eq!(leaf.encode().as_slice(), data, "a leaf has one form");
    }
}

/// A snapshot from a peer: each frame follows its length in three bytes.
pub fn snapshots(data: &[u8]) {
    let engine = Arc::new(MemoryEngine::new());
    let mut machine = Machine::open(engine, GroupId(2)).expect("an empty group opens");
    let before = machine.digest();
    let mut sink = machine.begin_install();
    let mut rest = data;
    while let Some((length, behind)) = rest.split_first_chunk::<3>() {
        let length = u32::from_be_bytes([0, length[0], length[1], length[2]]) as usize;
        let (frame, behind) = behind.split_at(length.min(behind.len()));
        if sink.frame(frame).is_err() {
            assert_eq!(machine.digest(), before, "a refused snapshot changes nothing");
            return;
        }
        rest = behind;
    }
    if machine.finish_install(sink).is_ok() {
        let counted = machine.reader().and_then(|reader| reader.recount());
        assert_eq!(counted.ok(), Some(machine.digest()), "the digest is that of the state");
    } else {
        assert_eq!(machine.digest(), before, "a refused snapshot changes nothing");
    }
}

/// A file of an archive. A parsed file encodes to the same bytes.
pub fn backups(data: &[u8]) {
    for (key, _) in chunk::read(data).unwrap_or_default() {
        let _ = store::keys::Key::decode_bare(key);
    }
    let _ = Layer::parse_list(data);
    let _ = DrillProgress::parse(data);
    if let Ok(unfinished) = Unfinished::parse(data) {
        assert_eq!(unfinished.encode(), data, "an unfinished backup has one form");
    }
    if let Ok(file) = SignedFile::parse(SignedKind::Manifest, data)
        && let Ok(manifest) = Manifest::parse(file.content)
    {
        assert_eq!(manifest.encode(), file.content, "a manifest has one form");
    }
    if let Ok(file) = SignedFile::parse(SignedKind::Segment, data)
        && let Ok(segment) = Segment::parse(file.content)
    {
        assert_eq!(segment.encode(), file.content, "a segment has one form");
    }
    if let Ok(file) = SignedFile::parse(SignedKind::Reach, data)
        && let Ok(reach) = Reach::parse(file.content)
    {
        assert_eq!(reach.encode(), file.content, "a reach has one form");
    }
}

/// Requests from unauthenticated clients: one byte selects the message type, the message follows.
pub fn requests(data: &[u8]) {
    let Some((kind, body)) = data.split_first() else { return };
    match kind % 7 {
        0 => drop(v1::CreateRequest::decode(body).map(|request| commit(request.commit))),
        1 => drop(v1::PushRequest::decode(body).map(|request| commit(request.commit))),
        2 => drop(v1::PullRequest::decode(body)),
        3 => drop(v1::OpenSessionRequest::decode(body)),
        4 => drop(v1::SignedHead::decode(body).map(|head| SignedHead::try_from(&head).is_ok())),
        5 => drop(v1::SignedLink::decode(body).map(|link| SignedLink::try_from(&link).is_ok())),
        _ => drop(v1::PullReply::decode(body)),
    }
}

fn commit(commit: Option<v1::Commit>) {
    let Some(Ok(commit)) = commit.as_ref().map(Commit::try_from) else { return };
    let again = v1::Commit::from(&commit);
    assert!(Commit::try_from(&again).is_ok(), "a parsed commit can be sent again");
}

/// Credentials from issuers or attackers, and records from other devices.
pub fn credentials(data: &[u8]) {
    for format in [Format::SdJwtVc, Format::Mdoc, Format::HolderKey, Format::Opaque] {
        let _ = Credential::read_as(format, data);
    }
    let _ = Credential::read(data);
    if let Ok(record) = Record::decode(data) {
        let written = record.encode();
        let again = Record::decode(&written).expect("an encoded record is read");
        assert_eq!(again, record, "a record comes back");
    }
}

/// Messages between peers.
#[cfg(fuzzing)]
pub fn peers(data: &[u8]) {
    raft::fuzzing::peer_messages(data);
}

/// Entries in the log of a group, and the files beside it.
#[cfg(fuzzing)]
pub fn logs(data: &[u8]) {
    raft::fuzzing::stored(data);
}

/// Requests over HTTP/JSON.
#[cfg(fuzzing)]
pub fn json(data: &[u8]) {
    api::fuzzing::request(data);
}

/// A configuration file.
pub fn settings(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    let file = PathBuf::from("/nowhere/config.toml");
    let _ = Config::parse(file, text);
}
