//! The rules that tie an mdoc to its signer (ISO/IEC 18013-5, 9.3.1, 9.3.3 and annex B).
//!
//! A holder can withhold `issuing_country`. The result names the signer's country, so callers need not ask for it.

use crate::dcql::Content;
use crate::format::Format;
use crate::moment::{CLOCK_SKEW_S, Moment};
use crate::trust::{Rule, TrustPath};

const LICENCE: &str = "org.iso.18013.5.1.mDL";
const LICENCE_SPACE: &str = "org.iso.18013.5.1";
const LICENCE_SIGNING: &str = "1.0.18013.5.1.2";

/// The first rule that a credential breaks on this path. The text has no claim.
pub(super) fn broken_rule(
    content: &Content,
    signed: Option<Moment>,
    path: &TrustPath<'_>,
) -> Option<&'static str> {
    let signer = path.certificates.first().filter(|_| content.format == Format::Mdoc)?;
    let anchor = path.certificates.last()?;
    let applies = |rule| content.credential_type == LICENCE && path.enforces(rule);
    let differs = |element: &str, certified: &Option<String>| {
        content.claims[LICENCE_SPACE]
            .get(element)
            .is_some_and(|it| it.as_str() != certified.as_deref())
    };
    let has_other_place = differs("issuing_country", &signer.country)
        || signer.state.is_some() && differs("issuing_jurisdiction", &signer.state);
    let has_foreign_anchor = signer.country != anchor.country
        || signer.state.is_some() && anchor.state.is_some() && signer.state != anchor.state;
    let has_other_purpose =
        signer.purposes.as_ref().is_some_and(|all| all.iter().all(|oid| oid != LICENCE_SIGNING));
    let period_s = signer.validity_s.start.saturating_sub(CLOCK_SKEW_S)..signer.validity_s.end;
    let signed_s = signed.and_then(|signed| u64::try_from(signed.unix_s()).ok());

    if applies(Rule::Country) && has_other_place {
        Some("rule country: the licence has another country or jurisdiction than its signer")
    } else if applies(Rule::Country) && has_foreign_anchor {
        Some("rule country: the signer has another country or jurisdiction than its anchor")
    } else if applies(Rule::KeyUsage) && has_other_purpose {
        Some("rule key_usage: the signer's certificate is not one for driving licences")
    } else if path.enforces(Rule::SigningTime) && !signed_s.is_some_and(|it| period_s.contains(&it))
    {
        Some("rule signing_time: the mdoc was not signed while its signer's certificate was valid")
    } else {
        None
    }
}
