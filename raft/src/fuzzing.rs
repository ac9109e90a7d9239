//! Fuzz targets for the parsers of this crate, for libFuzzer. Only in builds with `--cfg fuzzing`.
//!
//! No input may cause a panic, and a decoded value must encode to the same bytes. Checksums are corrected
//! first, so that the fuzzer reaches the code behind them.

use bytes::Bytes;
use openraft::raft::{
    AppendResult, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use store::Reply;

use crate::error::ProposeError;
use crate::force_quorum::record::ForcedQuorum;
use crate::log::{entry, watermarks};
use crate::membership::bootstrap::Draft;
use crate::membership::registry::NodeRegistry;
use crate::node::identity;
use crate::node::status::GroupView;
use crate::raft_types::{LogId, Membership, SnapshotMeta, TypeConfig, Vote};
use crate::room::space::Space;
use crate::transport::messages::{
    AppendResponse, FitnessReport, ReachReport, decode_append, encode_append,
};
use crate::wire::{Format, decode, encode};

/// Decodes bytes and encodes the result again.
type Parser = fn(Bytes) -> Option<Bytes>;

fn again<T: Format>(bytes: Bytes) -> Option<Bytes> {
    decode::<T>(&bytes).ok().map(|value| encode(&value))
}

const MESSAGES: &[Parser] = &[
    again::<VoteRequest<TypeConfig>>,
    again::<VoteResponse<TypeConfig>>,
    |bytes| decode_append(bytes).ok().map(|request| encode_append(&request)),
    again::<AppendResponse>,
    again::<AppendResult<TypeConfig>>,
    again::<TransferLeaderRequest<TypeConfig>>,
    again::<LogId>,
    again::<u64>,
    again::<(Vote, SnapshotMeta)>,
    again::<SnapshotResponse<TypeConfig>>,
    again::<GroupView>,
    again::<FitnessReport>,
    again::<Space>,
    again::<ReachReport>,
];

const STORED: &[Parser] = &[
    |bytes| entry::decode_entry(7, bytes).ok().map(|entry| entry::encode_entry(&entry)),
    again::<Vote>,
    again::<LogId>,
    again::<Membership>,
    again::<NodeRegistry>,
    |bytes| {
        let mut file = bytes.to_vec();
        file.extend_from_slice(&crc32c::crc32c(&bytes).to_be_bytes());
        let mut again = ForcedQuorum::decode(&file).ok()?.encode();
        again.truncate(again.len() - 4);
        Some(again.into())
    },
    again::<Draft>,
];

/// Fuzzes messages between peers. The first byte selects the message type.
pub fn peer_messages(data: &[u8]) {
    one_form(MESSAGES, data);
    // A reply may encode a number in two ways; the encoder writes only one of them.
    let written = again::<Result<Reply, ProposeError>>;
    if let Some(once) = data.get(1..).and_then(|rest| written(Bytes::copy_from_slice(rest))) {
        assert_eq!(written(once.clone()), Some(once), "an outcome survives encoding");
    }
}

/// Fuzzes log values and the files beside the log.
pub fn stored(data: &[u8]) {
    one_form(STORED, data);
    let checked = |length: usize| {
        let mut bytes = data.to_vec();
        bytes.resize(length, 0);
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        bytes
    };
    for bytes in [data.to_vec(), checked(watermarks::SLOT - 4)] {
        if let Some((group, watermark)) = watermarks::decode(&bytes) {
            let again = watermarks::decode(&watermarks::encode(group, &watermark));
            assert_eq!(again, Some((group, watermark)), "a watermark survives encoding");
        }
    }
    // An identity file has 56 bytes.
    for bytes in [data.to_vec(), checked(52)] {
        if let Ok(found) = identity::decode(&bytes) {
            let again = identity::decode(&identity::encode(&found));
            assert_eq!(again, Ok(found), "an identity survives encoding");
        }
    }
}

fn one_form(parsers: &[Parser], data: &[u8]) {
    let Some((choice, bytes)) = data.split_first() else { return };
    let bytes = Bytes::copy_from_slice(bytes);
    let again = parsers[usize::from(*choice) % parsers.len()](bytes.clone());
    assert!(
        again.is_none_or(|again| again == bytes),
        "the format has only one encoding of a value"
    );
}
