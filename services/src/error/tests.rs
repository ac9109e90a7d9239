#![allow(clippy::unwrap_used)]
use std::path::Path;

use proto::v1::error_detail::Retry;
use types::HeadHash;

use super::*;

#[test]
fn the_table_in_the_documentation_equals_the_table_of_codes() {
    let mut table = String::from(
        "| code | gRPC status | HTTP | retry | class | meaning |\n|---|---|---|---|---|---|\n",
    );
    for code in Code::ALL {
        let retry = match code.retry() {
            Retry::Never => "no",
            Retry::Safe => "safe",
            Retry::SameRequest => "same request only",
            Retry::Unspecified => panic!("{} has no retry class", code.name()),
        };
        let (name, status, http) = (code.name(), code.status(), code.http().as_u16());
        let (class, meaning) = (format!("{:?}", code.class()).to_lowercase(), code.meaning());
        table += &format!("| `{name}` | {status:?} | {http} | {retry} | {class} | {meaning} |\n");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/errors.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (_, rest) = text.split_once("<!-- table: begin -->\n").unwrap();
    let (found, _) = rest.split_once("<!-- table: end -->\n").unwrap();
    assert!(found == table, "{} must hold this table:\n{table}", path.display());
}

#[test]
fn codes_are_distinct_names_in_snake_case_with_error_statuses() {
    for code in Code::ALL {
        let name = code.name();
        assert_eq!(Code::named(name), Some(*code), "{name} is used twice");
        assert!(name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_'), "{name}");
        assert_ne!(code.status(), tonic::Code::Ok, "{name}");
        assert!(code.http().is_client_error() || code.http().is_server_error(), "{name}");
    }
}

#[test]
fn a_rejection_keeps_the_code_and_message_of_the_state_machine() {
    let refused =
        |code: &str| Rejection::Refused { code: code.to_owned(), message: "because".to_owned() };
    for rejection in [
        Rejection::NotFound,
        Rejection::Exists,
        Rejection::Conflict { named: HeadHash::ZERO, found: HeadHash::ZERO, found_seq: 1 },
        Rejection::MemberInactive,
        Rejection::RotationDue,
        Rejection::QuotaFull { what: "records".to_owned(), limit: 1 },
        Rejection::WrongGroup,
        Rejection::RequestReused,
        Rejection::TooOld,
        Rejection::Erased,
        refused("node_placed"),
        refused("of_a_newer_release"),
    ] {
        let error = ServiceError::from(rejection.clone());
        let detail = error.detail();
        assert_eq!(
            (detail.code.as_str(), detail.message),
            (rejection.code(), rejection.to_string())
        );
        let is_known = rejection.code() != "of_a_newer_release";
        assert_eq!(error.code().name(), if is_known { rejection.code() } else { "refused" });
    }
}

#[test]
fn a_conflict_names_the_stored_head() {
    let found = HeadHash::from_bytes([7; 32]);
    let conflict = Rejection::Conflict { named: HeadHash::ZERO, found, found_seq: 5 };
    for error in [conflict.clone().into(), ServiceError::from(CommitRefused::from(conflict))] {
        let detail = error.detail();
        assert_eq!((detail.code.as_str(), detail.found_seq), ("conflict", 5));
        assert_eq!(detail.found_head.as_ref(), found.as_bytes());
    }
}

#[test]
fn messages_include_the_causes_of_a_rejection_but_not_of_a_fault() {
    let error = ServiceError::from(CommitRefused::Link { n: 3, why: LinkRefused::Seals });
    assert!(error.detail().message.starts_with("link 3 is refused: a rotation grants the key to"));
    let fault = store::Fault::Inconsistent { group: GroupId(7), what: "an internal detail" };
    let detail = ServiceError::from(fault).detail();
    assert_eq!(detail.code, "internal");
    assert!(!detail.message.contains("internal detail"), "{}", detail.message);
}

#[test]
fn rejected_clients_learn_how_long_to_wait() {
    let busy = ServiceError::Busy { what: "pulls", limit: 3, wait_ms: 200 }.detail();
    assert!(busy.retry_after_ms == 200 && busy.message.contains("3 pulls"));
    let fast = ServiceError::TooFast { what: "recoveries", wait_ms: 1234 }.detail();
    assert_eq!(fast.retry_after_ms, 1234);
}

#[test]
fn the_alerts_count_exactly_the_codes_of_the_class_cluster() {
    let of_cluster = Code::ALL.iter().filter(|code| code.class() == Class::Cluster);
    let counted = Vec::from_iter(of_cluster.map(|code| code.name())).join("|");
    let rules = include_str!("../../../deploy/monitoring/alerts.yml");

    assert!(rules.contains(&format!("code=~\"{counted}\"")), "alerts.yml must count {counted}");
    assert_eq!(rules.matches("code=").count(), 1, "all other rules derive from that one");
    for code in Code::ALL.iter().filter(|code| code.http().is_server_error()) {
        assert_eq!(code.class(), Class::Cluster, "{}", code.name());
    }
}
