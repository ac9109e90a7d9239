use proto::v1::ErrorDetail;

use super::*;
use crate::error::ClientError;
use crate::fake::{detail, refusal};

#[test]
fn the_outcome_decides_whether_a_request_is_retried() {
    let kind = |status: &Status| match Failure::of(status).map_err(ClientError::from) {
        Ok(failure) if failure.in_doubt => "unknown",
        Ok(_) => "not done",
        Err(error) if error.is_unauthenticated() => "session ended",
        Err(_) => "refused",
    };
    for (codes, retry, expected) in [
        (&["conflict", "quota_full", "denied"][..], Retry::Never, "refused"),
        (&["not_leader", "locked", "disk_full"], Retry::Safe, "not done"),
        (&["unknown", "internal"], Retry::SameRequest, "unknown"),
        (&["session", "proof", "challenge"], Retry::Never, "session ended"),
    ] {
        for code in codes {
            assert_eq!(kind(&refusal(detail(code, retry))), expected, "{code}");
        }
    }
    // Without an error detail, an ambiguous result counts as unknown.
    use Code::{Aborted, Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    for code in [Unavailable, Unknown, Internal, Cancelled, DeadlineExceeded, Aborted] {
        assert_eq!(kind(&Status::new(code, "")), "unknown", "{code:?}");
    }
    use Code::{InvalidArgument, OutOfRange, PermissionDenied, Unimplemented};
    for code in [InvalidArgument, PermissionDenied, Unimplemented, OutOfRange] {
        assert_eq!(kind(&Status::new(code, "")), "refused", "{code:?}");
    }
    let unreached = Status::from_error(Box::new(tonic::ConnectError("refused".into())));
    assert_eq!(kind(&unreached), "not done");
}

#[test]
fn a_conflict_contains_the_head_of_the_cluster() {
    let head = HeadHash::from_bytes([3; 32]);
    let found_head = head.as_bytes().to_vec().into();
    let conflict = ErrorDetail { found_seq: 9, found_head, ..detail("conflict", Retry::Never) };
    let refused = Failure::of(&refusal(conflict)).unwrap_err();
    let found = Some(Found { seq: 9, head });
    assert!(matches!(refused, Refusal::Cluster { found: named, .. } if named == found));
}

#[test]
fn the_backoff_doubles_up_to_its_limit_and_differs_between_clients() {
    let waits = || (1..20).map(backoff).collect::<Vec<_>>();
    for (n, wait) in (0..).zip(waits()) {
        let longest = (FIRST_WAIT * (1 << n.min(10))).min(LONGEST_WAIT);
        assert!((longest / 2..=longest).contains(&wait), "wait {n}: {wait:?}");
    }
    assert_ne!(waits(), waits());
}

#[test]
fn text_of_the_server_is_safe_to_print() {
    assert_eq!(printable("a\u{1b}[31mb\nc\u{202e}d"), "a [31mb c d");
    assert_eq!(printable(&"x".repeat(10_000)).len(), 300);
}

#[test]
fn retries_slow_down_after_the_time_of_an_election() {
    let waited =
        |failures| (1..=failures).map(|it| backoff(it).max(outage_backoff(it))).sum::<Duration>();
    assert!(waited(30) < Duration::from_secs(3) && waited(60) > Duration::from_secs(30));
}
