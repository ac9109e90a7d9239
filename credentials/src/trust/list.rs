//! Signed lists of trusted entities: ETSI TS 119 602, as JSON in a compact JWS.
//!
//! The signer's own certificate is pinned. Type and status of a service give the roles of its certificates. Services of
//! other types, and certificates that cannot be read, are left out. Pointers to other lists are not followed.

use serde_json::Value;

use super::anchor::{Role, TrustError};
use super::path::validity_s;
use crate::compact::Compact;
use crate::encoding::any_base64;
use crate::error::{CredentialError, Problem};
use crate::jws::Jws;
use crate::moment::Moment;
use crate::signer::Signer;
use crate::status::TrustAnchors;

/// Largest token of a trusted list, in bytes.
pub const TRUSTED_LIST_MAX: usize = 8 << 20;

/// The headers of JAdES (ETSI TS 119 182-1) that describe a signature or its signer. With a pinned signer they decide
/// nothing. `sigD` and `b64` change the signed bytes, and are refused.
const JADES: [&str; 9] =
    ["sigT", "iat", "x5t#o", "sigX5ts", "srCms", "sigPl", "srAts", "adoTst", "sigPId"];
const SERVICE_TYPES: &str = "http://uri.etsi.org/19602/SvcType/";
/// The values of `ServiceStatus` for a service in good standing.
const ACTIVE: [&str; 2] = [
    "http://uri.etsi.org/19602/PubEAAProvidersList/SvcStatus/notified",
    "http://uri.etsi.org/TrstSvc/TrustedList/Svcstatus/granted",
];

/// A list of trusted entities.
#[derive(Clone, Debug)]
pub struct TrustedList {
    sequence: u64,
    issued_s: u64,
    next_update_s: u64,
    pub(super) services: Vec<Service>,
}

/// One certificate of a service.
#[derive(Clone, Debug)]
pub(super) struct Service {
    /// Position of the entity in the list.
    pub(super) entity: usize,
    pub(super) roles: &'static [Role],
    pub(super) certificate: Vec<u8>,
}

impl TrustedList {
    /// Reads a list that one of `signers` has signed. `sequence_min` is the sequence number of the newest version so
    /// far, or 0. A list that is past its next update is read too.
    pub fn read(
        token: &[u8],
        signers: &TrustAnchors,
        sequence_min: u64,
    ) -> Result<Self, TrustError> {
        let text = token.strip_prefix(b"\xef\xbb\xbf").unwrap_or(token).trim_ascii();
        match text {
            [b'<', ..] => return Err(TrustError::Xml),
            [b'{', ..] => return Err(malformed("JSON without a signature in compact form")),
            _ if text.len() > TRUSTED_LIST_MAX => {
                return Err(malformed(Problem::TooLarge(TRUSTED_LIST_MAX)));
            }
            _ => {}
        }
        let (payload, signer) = verify(text, signers)?;
        let mut list = Self::of(&payload)?;
        list.next_update_s = list.next_update_s.min(validity_s(signer).end);
        if list.sequence < sequence_min {
            return Err(TrustError::Older { found: list.sequence, held: sequence_min });
        }
        Ok(list)
    }

    /// Parses a payload without a signature, for fuzzing.
    #[doc(hidden)]
    pub fn parse_unverified(json: &[u8]) -> Result<Self, TrustError> {
        Self::of(&crypto::json::parse(json).map_err(|_| malformed("not JSON"))?)
    }

    fn of(payload: &Value) -> Result<Self, TrustError> {
        // The schema has this outer member, and some lists lack it.
        let list = payload.get("LoTE").unwrap_or(payload);
        let scheme = &list["ListAndSchemeInformation"];
        let missing = |name: &str| malformed(format_args!("{name} is missing or invalid"));
        let time = |name: &str| {
            let moment = scheme[name].as_str().and_then(Moment::parse);
            moment.and_then(|it| u64::try_from(it.unix_s()).ok()).ok_or_else(|| missing(name))
        };
        let sequence = scheme["LoTESequenceNumber"].as_u64();
        let mut services = Vec::new();
        for (entity, content) in elements(&list["TrustedEntitiesList"]).enumerate() {
            for service in elements(&content["TrustedEntityServices"]) {
                let service = &service["ServiceInformation"];
                let Some(roles) = roles(service) else { continue };
                let certificates = elements(&service["ServiceDigitalIdentity"]["X509Certificates"])
                    .filter_map(|certificate| any_base64(certificate["val"].as_str()?.as_bytes()))
                    .filter(|certificate| !validity_s(certificate).is_empty());
                services.extend(certificates.map(|certificate| Service {
                    entity,
                    roles,
                    certificate,
                }));
            }
        }
        Ok(Self {
            sequence: sequence.ok_or_else(|| missing("LoTESequenceNumber"))?,
            issued_s: time("ListIssueDateTime")?,
            // The last list of a closed scheme has no next update. It must still replace the one before.
            next_update_s: if scheme["NextUpdate"].is_null() { 0 } else { time("NextUpdate")? },
            services,
        })
    }

    /// The sequence number, which grows with each version.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// When this version was issued, in Unix seconds.
    pub fn issued_s(&self) -> u64 {
        self.issued_s
    }

    /// When this version becomes stale, in Unix seconds: at its next update, or when its signer's certificate expires.
    pub fn next_update_s(&self) -> u64 {
        self.next_update_s
    }

    /// The certificates that have a role, in DER.
    pub fn anchors(&self, role: Role) -> Vec<&[u8]> {
        let services = self.services.iter().filter(|service| service.roles.contains(&role));
        services.map(|service| &service.certificate[..]).collect()
    }
}

/// Returns the payload, and the certificate that has signed it.
fn verify<'s>(token: &[u8], signers: &'s TrustAnchors) -> Result<(Value, &'s [u8]), TrustError> {
    let token = [token, b"~"].concat();
    let compact = Compact::split(&token).map_err(malformed)?;
    for certificate in signers.certificates() {
        let Ok(signer) = Signer::of_chain(0, vec![certificate.clone()]) else { continue };
        match Jws::read_knowing(&JADES, &compact, Some(signer), |_| None) {
            Ok(Jws { unsupported: Some(problem), .. }) => return Err(malformed(problem)),
            Ok(Jws { payload, .. }) => return Ok((Value::Object(payload), certificate)),
            Err(CredentialError { problem: Problem::BadSignature, .. }) => {}
            Err(error) => return Err(malformed(error)),
        }
    }
    // The reason may be an algorithm such as RSA, for which no pinned key can be read.
    match Jws::read_knowing(&JADES, &compact, None, |_| None) {
        Ok(Jws { unsupported: Some(problem), .. }) => Err(malformed(problem)),
        _ => Err(TrustError::UnknownSigner),
    }
}

fn roles(service: &Value) -> Option<&'static [Role]> {
    let kind = service["ServiceTypeIdentifier"].as_str()?.strip_prefix(SERVICE_TYPES)?;
    let (provider, function) = kind.split_once('/')?;
    // Only the lists of public bodies keep withdrawn services. The others drop them, and state no status.
    let is_active = match service.get("ServiceStatus") {
        Some(status) => ACTIVE.iter().any(|active| status == active),
        None => provider != "PubEAA",
    };
    match (provider, function) {
        _ if !is_active => None,
        ("PID" | "PubEAA" | "EAA", "Issuance") => Some(&[Role::Issuer, Role::StatusSigner]),
        ("PID" | "PubEAA" | "EAA", "Revocation") => Some(&[Role::StatusSigner]),
        // The second is the name of the German sandbox for registrars that issue access certificates.
        ("WRPAC" | "RegistrarsAndRegistersListSolution", "Issuance") => Some(&[Role::Verifier]),
        _ => None,
    }
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn malformed(reason: impl std::fmt::Display) -> TrustError {
    TrustError::Malformed(reason.to_string())
}
