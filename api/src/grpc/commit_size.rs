//! Limits the number of parts in a message with a commit, before the message is decoded.
//!
//! A part of two bytes needs more than thirty bytes of memory once it is decoded. The limit on received bytes does
//! not cover that.

use services::admission::limits::{COMMIT_PARTS_MAX, HEALING_MAX, MESSAGE_MAX};
use services::error::ServiceError;

/// Length of the prefix of a message: compression flag and message length (gRPC over HTTP/2).
const PREFIX: usize = 5;
/// Field numbers: the commit in a request, and the links in a commit.
const PATH: [u64; 2] = [1, 3];

/// The largest body of the method with this path.
pub(super) fn bytes_max(path: &str) -> usize {
    PREFIX + if path == super::forward::HEAL { HEALING_MAX } else { MESSAGE_MAX }
}

/// Rejects a body that has more parts than a commit can have.
pub(super) fn check(body: &[u8]) -> Result<(), ServiceError> {
    if count_fields(body.get(PREFIX..).unwrap_or_default(), &PATH) > COMMIT_PARTS_MAX {
        let problem = format!("a commit has at most {COMMIT_PARTS_MAX} parts");
        return Err(ServiceError::TooLarge(problem));
    }
    Ok(())
}

/// Counts the fields of a protobuf message, and of the nested messages along `path`. Counting ends at invalid
/// data, which the decoder reports.
fn count_fields(mut message: &[u8], path: &[u64]) -> usize {
    let mut fields = 0;
    while let Some((key, rest)) = varint(message) {
        fields += 1;
        message = match key & 7 {
            0 => varint(rest).map(|(_, rest)| rest),
            1 => rest.get(8..),
            2 => varint(rest).and_then(|(length, rest)| {
                let (content, rest) = rest.split_at_checked(usize::try_from(length).ok()?)?;
                if let Some((next, path)) = path.split_first()
                    && key >> 3 == *next
                {
                    fields += count_fields(content, path);
                }
                Some(rest)
            }),
            5 => rest.get(4..),
            _ => None,
        }
        .unwrap_or_default();
    }
    fields
}

fn varint(mut bytes: &[u8]) -> Option<(u64, &[u8])> {
    let value = prost::encoding::decode_varint(&mut bytes).ok()?;
    Some((value, bytes))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;
    use proto::v1::{Commit, PushRequest, SignedHead, SignedLink};
    use types::limits;

    use super::*;

    fn parts(between: usize, links: usize, signatures: usize, removed: usize) -> usize {
        let link =
            SignedLink { link: vec![1].into(), signatures: vec![vec![2].into(); signatures] };
        let commit = Commit {
            head: Some(SignedHead::default()),
            between: vec![vec![0; 32].into(); between],
            links: vec![link; links],
            envelopes: vec![],
            removed: vec![vec![].into(); removed],
        };
        count_fields(&PushRequest { commit: Some(commit), receipt: false }.encode_to_vec(), &PATH)
    }

    #[test]
    fn the_parts_of_a_commit_are_counted() {
        assert_eq!(count_fields(&[], &PATH), 0);
        assert_eq!(parts(0, 0, 0, 0), 2, "the commit and its head");
        assert_eq!(parts(5, 3, 2, 7), 2 + 5 + 3 * (1 + 1 + 2) + 7);
        assert!(parts(limits::BETWEEN_MAX, 1_024, 2, 1_024) <= COMMIT_PARTS_MAX);
        assert!(parts(0, 0, 0, 1_000_000) > COMMIT_PARTS_MAX);
        assert!(parts(0, 10, 100_000, 0) > COMMIT_PARTS_MAX);
    }

    proptest! {
        #[test]
        fn any_input_is_counted_within_bounds(bytes: Vec<u8>) {
            prop_assert!(count_fields(&bytes, &PATH) <= 3 * bytes.len());
        }
    }
}
