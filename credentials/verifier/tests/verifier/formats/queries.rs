//! Validation and matching of DCQL.

use credentials::Format::{Mdoc, SdJwtVc};
use credentials::dcql::{Mismatch, Unsatisfied, VpToken};

use super::*;

#[test]
fn a_query_that_breaks_a_rule_or_a_limit_is_refused_with_the_reason() {
    let one = |members| query_json(SdJwtVc, &members);
    let valid = one(json!({}))["credentials"][0].clone();
    let sets = |sets| merged(one(json!({})), &json!({"credential_sets": sets}));
    let claim = json!({"id": "c", "path": ["x"]});
    for (json, reason) in [
        (json!({}), "missing field `credentials`"),
        (json!({"credentials": []}), "credentials must have 1 to 32"),
        (json!({"credentials": vec![&valid; 33]}), "credentials must have 1 to 32"),
        (json!({"credentials": [valid, valid]}), "occurs twice"),
        (one(json!({"id": "a\u{1b}[2J"})), r#""a\u{1b}[2J" must be"#),
        (one(json!({"meta": {}})), "meta needs vct_values"),
        (one(json!({"multiple": "yes"})), "expected a boolean"),
        (one(json!({"claims": []})), "claims must have 1 to 128"),
        (one(json!({"claims": vec![json!({"path": ["x"]}); 129]})), "claims must have 1 to 128"),
        (one(json!({"claims": [claim, claim]})), "occurs twice"),
        (one(json!({"claims": [{"path": []}]})), "path must have 1 to 16"),
        (one(json!({"claims": [{"path": vec!["x"; 17]}]})), "path must have 1 to 16"),
        (one(json!({"claims": [{"path": ["x", -1]}]})), "integers from 0 on"),
        (one(json!({"claims": [{"path": ["x", {}]}]})), "integers from 0 on"),
        (one(json!({"claims": [{"path": ["x"], "values": []}]})), "values must have"),
        (one(json!({"claims": [{"path": ["x"], "values": [1.5]}]})), "values may be"),
        (one(json!({"claim_sets": [["c"]]})), "unknown id \"c\""),
        (one(json!({"claims": [{"path": ["x"]}], "claim_sets": [["c"]]})), "needs an id"),
        (one(json!({"claims": [claim], "claim_sets": [[]]})), "each list in claim_sets"),
        (one(json!({"trusted_authorities": [{"type": "aki", "values": []}]})), "values must have"),
        (query_json(Mdoc, &json!({"claims": [claim]})), "a name space and an element"),
        (sets(json!([])), "credential_sets must have"),
        (sets(json!([{"options": [["b"]]}])), "unknown id \"b\""),
    ] {
        let error = Query::parse(&json).unwrap_err().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
}

#[test]
fn other_formats_and_authorities_are_valid_match_nothing_and_are_named_to_verifiers() {
    let credential = presentable(issue(&json!({})).as_bytes());
    let list = json!([{"type": "etsi_tl", "values": ["https://list.example"]}]);
    for (members, name, mismatch) in [
        (json!({"format": "ldp_vc", "meta": {}}), "ldp_vc", Mismatch::Format),
        (
            json!({"trusted_authorities": list}),
            "etsi_tl",
            Mismatch::AuthorityKind("etsi_tl".into()),
        ),
    ] {
        let query = Query::parse(&query_json(SdJwtVc, &members)).unwrap();
        assert!(query.require_supported().unwrap_err().to_string().contains(name));
        assert_eq!(credential.select(&query.credentials()[0]).unwrap_err(), mismatch);
    }
    let query = Query::parse(&query_json(Mdoc, &json!({"later": 1}))).unwrap();
    assert_eq!(query.require_supported(), Ok(()));
}

#[test]
fn paths_values_and_claim_sets_select_the_requested_claims_or_say_why_not() {
    let degrees = json!([{"type": "BSc", "year": 1990}, {"type": "MSc"}]);
    let claims =
        json!({"name": "Erika", "adult": true, "degrees": degrees, "mixed": [{"a": 1}, 2]});
    let credential = presentable(issue(&claims).as_bytes());
    let missing = |path: &str| Err(Mismatch::Claim(path.into()));
    let other = |path: &str| Err(Mismatch::Value(path.into()));
    let one = |claim| json!({"claims": [claim]});
    let path = |path| one(json!({"path": path}));
    let named = ["age", "adult", "name"].map(|name| json!({"id": name, "path": [name]}));
    let sets = |sets| json!({"claims": named, "claim_sets": sets});
    for (members, expected) in [
        (json!({}), Ok(json!({}))),
        (json!({"meta": {"vct_values": ["urn:example:2"]}}), Err(Mismatch::Type)),
        (path(json!(["degrees"])), Ok(json!({"degrees": degrees}))),
        (path(json!(["degrees", 1])), Ok(json!({"degrees": [{"type": "MSc"}]}))),
        (path(json!(["degrees", null, "year"])), Ok(json!({"degrees": [{"year": 1990}]}))),
        (path(json!(["degrees", 2])), missing("degrees[2]")),
        (path(json!(["degrees", "0"])), missing("degrees.0")),
        (path(json!(["mixed", null, "a"])), missing("mixed[*].a")),
        (one(json!({"path": ["adult"], "values": [false, true]})), Ok(json!({"adult": true}))),
        (one(json!({"path": ["adult"], "values": ["true", 1]})), other("adult")),
        (
            one(json!({"path": ["degrees", null, "type"], "values": ["MSc"]})),
            Ok(json!({"degrees": [{"type": "MSc"}]})),
        ),
        (json!({"claims": named}), missing("age")),
        (sets(json!([["age"], ["adult"], ["name"]])), Ok(json!({"adult": true}))),
        (sets(json!([["name", "age"], ["age"]])), missing("age")),
    ] {
        let matched = query(SdJwtVc, &members).matches(credential.content());
        assert_eq!(matched.map(|matched| matched.to_json()), expected, "{members}");
    }
}

#[test]
fn an_authority_is_matched_by_the_key_identifier_in_the_chain() {
    let token = credo("sd_jwt_no_key_binding.txt");
    let credential = presentable(token.as_bytes());
    let under = |id: &str| {
        let authorities = json!([{"type": "aki", "values": ["AAAA", id]}]);
        let meta = json!({"vct_values": ["urn:eudi:pid:1"]});
        let query = query(SdJwtVc, &json!({"meta": meta, "trusted_authorities": authorities}));
        query.matches(credential.content()).map(drop)
    };
    assert_eq!(under("1LEo0H-3-Ek95So53hY7MKeVxB4"), Ok(()));
    assert_eq!(under("2LEo0H-3-Ek95So53hY7MKeVxB4"), Err(Mismatch::Authority));
}

/// A query for the credentials a to d. Only d may occur several times.
fn four(sets: &Value) -> Query {
    let one = |id| query_json(SdJwtVc, &json!({"id": id, "multiple": id == "d"}));
    let credentials = ["a", "b", "c", "d"].map(|id| one(id)["credentials"][0].clone());
    Query::parse(&json!({"credentials": credentials, "credential_sets": sets})).unwrap()
}

#[test]
fn a_wallet_answers_the_first_possible_option_of_each_required_set() {
    let optional = |id| json!({"options": [[id]], "required": false});
    let mixed = json!([{"options": [["a"], ["b", "c"]]}, optional("d")]);
    let all_optional = json!([optional("a"), optional("b"), optional("c")]);
    for (sets, available, expected) in [
        (&Value::Null, "abcd", Ok("abcd")),
        (&Value::Null, "abd", Err("c")),
        (&mixed, "abcd", Ok("a")),
        (&mixed, "bcd", Ok("bc")),
        (&mixed, "bd", Err("a")),
        (&all_optional, "bc", Ok("b")),
        (&all_optional, "d", Err("a")),
    ] {
        let query = four(sets);
        let chosen = query.choose(|query| available.contains(query.id()));
        let chosen = chosen.map(|chosen| chosen.iter().map(|query| query.id()).collect::<String>());
        let expected = expected.map(String::from).map_err(|id| Unsatisfied::Missing(id.into()));
        assert_eq!(chosen, expected, "{sets} {available}");
    }
}

#[test]
fn a_response_must_have_the_required_credentials_and_no_others() {
    let query =
        four(&json!([{"options": [["a"], ["b", "c"]]}, {"options": [["d"]], "required": false}]));
    let check = |counts: &[(&str, usize)]| {
        let entry = |(id, count): &(&str, usize)| (id.to_string(), vec![String::new(); *count]);
        query.check_response(&counts.iter().map(entry).collect::<VpToken>())
    };
    assert_eq!(check(&[("b", 1), ("c", 1), ("d", 2)]), Ok(()));
    assert_eq!(check(&[("a", 0), ("b", 1), ("d", 1)]), Err(Unsatisfied::Missing("a".into())));
    assert_eq!(check(&[("a", 2)]), Err(Unsatisfied::TooMany("a".into())));
    assert_eq!(check(&[("a", 1), ("e", 1)]), Err(Unsatisfied::NotRequested("e".into())));
}
