//! Whether two credentials of one issuer and type are about the same subject.
//!
//! No claim identifies the subject of every type: one person can have two cars, and twins share most claims. So only
//! equal claims prove the same subject.

use std::collections::BTreeSet;

use credentials::{Claim, Details, claim::one_line};

/// Claims that change with each issuance.
const OF_ISSUANCE: [&str; 8] = [
    "jti",
    "issue_date",
    "issuance_date",
    "date_of_issuance",
    "expiry_date",
    "date_of_expiry",
    "issued_at",
    "expires_at",
];
/// Claims that stay when a person moves or marries.
const OF_PERSON: [&str; 4] =
    ["given_name", "birthdate", "birth_date", "personal_administrative_number"];

/// The names of the claims that differ.
pub(crate) fn changed_claims(old: &Details, new: &Details) -> Vec<String> {
    let mut names = BTreeSet::new();
    for (one, other) in [(old, new), (new, old)] {
        let is_changed = |claim: &&Claim| !other.claims.contains(claim);
        names.extend(one.claims.iter().filter(is_changed).map(|claim| one_line(&claim.name)));
    }
    Vec::from_iter(names)
}

/// Whether the subject is certainly the same, although these claims have changed.
pub(crate) fn is_same(changed: &[String]) -> bool {
    changed.iter().all(|name| OF_ISSUANCE.contains(&name.as_str()))
}

/// Whether these changes point to another person.
pub(crate) fn is_other_person(changed: &[String]) -> bool {
    changed.iter().any(|name| OF_PERSON.contains(&name.as_str()))
}

/// Whether a credential has a claim that tells people apart.
pub(crate) fn names_person(details: &Details) -> bool {
    details.claims.iter().any(|claim| OF_PERSON.contains(&claim.name.as_str()))
}
