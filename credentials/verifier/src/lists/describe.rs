//! Describes anchors and lists for the operator.

use credentials::trust::{CertificateInfo, Role, Rule, Terms, Trust};

use super::cache::{Entry, Kind};
use super::origins::Origins;
use super::store::Store;
use super::version::{Content, Version};
use crate::clock::now_s;
use crate::report::TrustItem;

pub(super) const BARRED: &str = "the setting barred has its key, or that of its authority";

/// A list without its content.
pub(super) fn item_of(entry: &Entry) -> TrustItem {
    match &entry.kind {
        Kind::Status => TrustItem::new("origins", &entry.uri, "status list"),
        Kind::Trusted(..) => TrustItem::new("trusted_lists", &entry.uri, "trusted list"),
        Kind::Crl(_) => TrustItem::new("crl_origins", &entry.uri, "CRL"),
    }
}

/// A list, and each entry of a trusted list.
pub(super) fn describe(store: &Store, entry: &Entry, version: &Version) -> Vec<TrustItem> {
    let ended = match entry.kind {
        Kind::Status => "it has expired; ask its issuer for a new version",
        Kind::Trusted(..) => {
            "it is past its next update, or trusted_lists.signer has expired, so its entries do not count"
        }
        Kind::Crl(_) => {
            "it is past its next update; ask its authority for a new one, or set `waive = [\"crl\"]` for the anchor"
        }
    };
    let mut list = item_of(entry).with_problem((version.end_s() <= now_s()).then_some(ended));
    list.expires_at = Some(version.end_s()).filter(|end_s| *end_s < u64::MAX);
    if let Content::Crl(crl) = &version.content
        && !crl.uris.contains(&entry.uri)
    {
        let scope = |uri| {
            format!(
                "it counts only for certificates that name {uri}; others need `waive = [\"crl\"]`"
            )
        };
        list = list.with_problem(crl.uris.first().map(scope));
    }
    let mut items = vec![list];
    let (Content::Trusted(list), Kind::Trusted(_, terms)) = (&version.content, &entry.kind) else {
        return items;
    };
    for (certificate, roles) in list.services() {
        let mut terms = terms.clone();
        terms.scope.roles.retain(|role| roles.contains(role));
        let item =
            TrustItem::of("trusted_lists", &entry.uri, certificate, "pin its successor in anchors");
        items.push(anchor(item, certificate, &terms, &store.pins, &store.origins));
    }
    for omitted in list.omitted() {
        let problem =
            format!("{omitted}; if you need those issuers, name them in anchors or trusted_lists");
        items
            .push(TrustItem::new("trusted_lists", &entry.uri, "entry").with_problem(Some(problem)));
    }
    items
}

/// Completes the item of an anchor.
pub(super) fn anchor(
    item: TrustItem,
    certificate: &CertificateInfo,
    terms: &Terms,
    pins: &Trust,
    origins: &Origins,
) -> TrustItem {
    let has_no_use = terms.scope.roles.iter().all(|role| *role == Role::Verifier);
    // A root names the CRL of its signers.
    let uris = &certificate.crl_uris;
    let lacks_crl = certificate.is_self_issued
        && !terms.waived.contains(&Rule::Crl)
        && uris.iter().all(|uri| origins.crl_client(uri).is_none());
    let unchecked =
        |uri| format!("its CRL {uri} is not checked; add an HTTP origin of it to crl_origins");
    item.with_scope(&terms.scope)
        .with_problem(pins.bars(certificate).then_some(BARRED))
        .with_problem(certificate.is_version_1.then_some(
            "it has X.509 version 1, so it certifies no signer; pin the signers in anchors",
        ))
        .with_problem(
            has_no_use.then_some("it may sign neither credentials nor status lists; see its roles"),
        )
        .with_problem(uris.first().filter(|_| lacks_crl).map(unchecked))
}
