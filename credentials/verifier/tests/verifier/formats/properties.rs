//! Every presentation verifies, answers its query, and reveals exactly the listed claims.

use credentials::Format::{Mdoc, SdJwtVc};
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, subsequence};
use testkit::forge::MdocForge;

use super::*;

/// An object for [`issue`], in which about two of three parts are disclosures.
fn claims() -> impl Strategy<Value = Value> {
    fn object(part: BoxedStrategy<Value>) -> impl Strategy<Value = Value> {
        btree_map("[a-d]", (prop::bool::weighted(0.7), part), 1..4).prop_map(|members| {
            let mark = |is_hidden| if is_hidden { "?" } else { "" };
            let member = |(name, (is_hidden, value))| (format!("{}{name}", mark(is_hidden)), value);
            members.into_iter().map(member).collect()
        })
    }
    let part = any::<u16>().prop_map(Value::from).prop_recursive(3, 24, 3, |part| {
        let element = (prop::bool::weighted(0.7), part.clone())
            .prop_map(|(is_hidden, value)| if is_hidden { json!({"!": value}) } else { value });
        prop_oneof![object(part), vec(element, 0..4).prop_map(Value::from)]
    });
    object(part.boxed())
}

/// Every part of a value below `path`, with its path and the text of that path.
fn parts<'v>(value: &'v Value, path: &[Value], text: &str) -> Vec<(Vec<Value>, String, &'v Value)> {
    let members = value.as_object().into_iter().flatten();
    let members = members.filter(|(name, _)| !["cnf", "vct"].contains(&name.as_str()));
    let members = members.map(|(name, member)| (json!(name), format!("{text}.{name}"), member));
    let elements = value.as_array().into_iter().flatten().enumerate();
    let elements = elements.map(|(at, element)| (json!(at), format!("{text}[{at}]"), element));
    let mut found = Vec::new();
    for (step, text, child) in members.chain(elements) {
        let path = [path, &[step]].concat();
        found.extend(parts(child, &path, &text));
        found.push((path, text, child));
    }
    found
}

fn leaves(claims: &Value) -> Vec<String> {
    let leaves = parts(claims, &[], "").into_iter();
    let leaves = leaves.filter(|(.., value)| parts(value, &[], "").is_empty());
    leaves.map(|(_, path, value)| format!("{}={value}", &path[1..])).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn an_sd_jwt_reveals_the_listed_claims_and_needs_each_disclosure(
        claims in claims(), choices in vec((any::<Index>(), any::<bool>()), 1..4),
    ) {
        let credential = presentable(issue(&claims).as_bytes());
        let all = credential.content().claims();
        let all = parts(&all, &[], "");
        let path = |(choice, takes_all): &(Index, bool)| {
            let mut path = choice.get(&all).0.clone();
            if let Some(last) = path.last_mut().filter(|last| *takes_all && last.is_number()) {
                *last = Value::Null;
            }
            Value::from(path)
        };
        let query = asking(SdJwtVc, &choices.iter().map(path).collect());
        let wanted = query.matches(credential.content()).unwrap().to_json();

        let selection = credential.select(&query).unwrap();
        let verified = verify(SdJwtVc, &present(&selection, 8)).unwrap();

        prop_assert_eq!(lines(selection.holder_claims()), leaves(&verified.content.claims()));
        prop_assert_eq!(&query.matches(&verified.content).unwrap().to_json(), &wanted);
        let token = selection.without_binding();
        for disclosure in token.split_terminator('~').skip(1) {
            let shorter = token.replace(&format!("~{disclosure}~"), "~");
            let answer = Unverified::read(SdJwtVc, &shorter).ok().and_then(|read| {
                let mut content = read.verify(&issuer_key(7), &CHALLENGE, false, NOW_S).unwrap().content;
                content.is_bound = true;
                query.matches(&content).ok().map(|matched| matched.to_json())
            });
            prop_assert_ne!(answer.as_ref(), Some(&wanted), "a disclosure is not needed");
        }
    }

    #[test]
    fn an_mdoc_reveals_the_requested_elements_only(
        requested in subsequence(vec!["a", "b", "c", "d", "e"], 1..=5),
        values in any::<[i64; 5]>(), long_lengths: bool, indefinite: bool,
    ) {
        let items = (0..).zip(["a", "b", "c", "d", "e"]).zip(values);
        let items = items.map(|((id, name), value)| (id, name.into(), value.into())).collect();
        let file = MdocForge { items, long_lengths, indefinite, ..MdocForge::default() }.issue();
        let query = asking(Mdoc, &requested.iter().map(|name| json!(["org.example", name])).collect());

        let selection = presentable(&file).select(&query).unwrap();
        let revealed = verify(Mdoc, &present(&selection, 7)).unwrap().content.claims();

        prop_assert_eq!(lines(selection.holder_claims()), leaves(&revealed));
        prop_assert!(revealed["org.example"].as_object().unwrap().keys().eq(&requested));
    }
}
