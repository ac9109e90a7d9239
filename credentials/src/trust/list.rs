//! Signed lists of trusted entities: ETSI TS 119 602, as JSON in a compact JWS.
//!
//! The signer's own certificate is pinned. Type and status of a service give the roles of its certificates. Services of
//! other types, and certificates that cannot be read, are left out and named. Pointers to other lists are not followed.

use std::sync::Arc;

use serde_json::Value;

use super::anchor::{Role, TrustError};
use crate::compact::Compact;
use crate::encoding::any_base64;
use crate::error::Problem;
use crate::jws::Jws;
use crate::moment::Moment;
use crate::status::TrustAnchors;
use crate::x509::info::CertificateInfo;
use types::text::printable;

/// Largest token of a trusted list, in bytes.
pub const TRUSTED_LIST_MAX: usize = 8 << 20;

/// The beginnings of service types, before `/Issuance` or `/Revocation`. The Commission uses both for driving licences.
const SERVICE_TYPES: &str = "http://uri.etsi.org/19602/SvcType/";
const LICENCE_SERVICES: &str = "http://trust.ec.europa.eu/lists/mDL/SvcType";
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
    omitted: Vec<String>,
}

/// One certificate of a service.
#[derive(Clone, Debug)]
pub(super) struct Service {
    /// Position of the entity in the list.
    pub(super) entity: usize,
    pub(super) roles: &'static [Role],
    pub(super) certificate: Arc<CertificateInfo>,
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
        list.next_update_s = list.next_update_s.min(signer.validity_s.end);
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
        let (mut services, mut omitted) = (Vec::new(), Vec::new());
        for (entity, content) in elements(&list["TrustedEntitiesList"]).enumerate() {
            let name = content["TrustedEntityInformation"]["TEName"][0]["value"].as_str();
            let name = name.map_or_else(|| format!("entity {}", entity + 1), printable);
            let read = |service: &Value| read_service(entity, &service["ServiceInformation"]);
            let all = Vec::from_iter(elements(&content["TrustedEntityServices"]).flat_map(read));
            omitted.extend(all.is_empty().then(|| format!("{name} has no service")));
            for service in all {
                match service {
                    Ok(service) => services.push(service),
                    Err(reason) => omitted.push(format!("a service of {name} {reason}")),
                }
            }
        }
        if elements(&scheme["PointersToOtherLoTE"]).next().is_some() {
            omitted.push("pointers to other lists are not followed".into());
        }
        Ok(Self {
            sequence: sequence.ok_or_else(|| missing("LoTESequenceNumber"))?,
            issued_s: time("ListIssueDateTime")?,
            // The last list of a closed scheme has no next update. It must still replace the one before.
            next_update_s: if scheme["NextUpdate"].is_null() { 0 } else { time("NextUpdate")? },
            services,
            omitted,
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
        services.map(|service| &service.certificate.der[..]).collect()
    }

    /// The certificate and the roles of each service.
    pub fn services(&self) -> impl Iterator<Item = (&CertificateInfo, &[Role])> {
        self.services.iter().map(|service| (&*service.certificate, service.roles))
    }

    /// One line for each service or certificate that gives no anchor, and for pointers to other lists.
    pub fn omitted(&self) -> &[String] {
        &self.omitted
    }
}

/// Returns the payload, and the certificate that has signed it.
fn verify(token: &[u8], signers: &TrustAnchors) -> Result<(Value, CertificateInfo), TrustError> {
    let compact = Compact::of_jwt(0, token).map_err(malformed)?;
    let (jws, signature) = Jws::read_unverified(&compact).map_err(malformed)?;
    let signers = signers.certificates().iter().filter_map(|der| CertificateInfo::read(der));
    // A renewed certificate may have the same key.
    let signer = signers
        .filter(|signer| signer.key.as_ref().is_ok_and(|key| signature.is_by(key)))
        .max_by_key(|signer| signer.validity_s.end);
    Ok((jws.payload.into(), signer.ok_or(TrustError::UnknownSigner)?))
}

/// One result for each certificate, and at least one. An error continues a sentence about the service.
fn read_service(entity: usize, service: &Value) -> Vec<Result<Service, String>> {
    let certificates = &service["ServiceDigitalIdentity"]["X509Certificates"];
    let roles = match roles(service) {
        Ok(_) if certificates[0].is_null() => return vec![Err("has no X.509 certificate".into())],
        Ok(roles) => roles,
        Err(reason) => return vec![Err(reason)],
    };
    let read = |certificate: &Value| {
        let der = certificate["val"].as_str().and_then(|text| any_base64(text.as_bytes()));
        let certificate = der.and_then(|der| CertificateInfo::read(&der));
        let certificate = certificate.ok_or("has a certificate that cannot be read")?.into();
        Ok(Service { entity, roles, certificate })
    };
    elements(certificates).map(read).collect()
}

fn roles(service: &Value) -> Result<&'static [Role], String> {
    let kind = service["ServiceTypeIdentifier"].as_str().unwrap_or_default();
    let (provider, function) = match kind.rsplit_once('/').unwrap_or_default() {
        (LICENCE_SERVICES, function) => ("mDL", function),
        (start, function) => (start.strip_prefix(SERVICE_TYPES).unwrap_or_default(), function),
    };
    // Only the lists of public bodies keep withdrawn services. The others drop them, and state no status.
    let is_active = match service.get("ServiceStatus") {
        Some(status) => ACTIVE.iter().any(|active| status == active),
        None => provider != "PubEAA",
    };
    match (provider, function) {
        _ if !is_active => {
            Err("is withdrawn, or has another status than notified or granted".into())
        }
        ("PID" | "PubEAA" | "EAA" | "mDL", "Issuance") => Ok(&[Role::Issuer, Role::StatusSigner]),
        ("PID" | "PubEAA" | "EAA" | "mDL", "Revocation") => Ok(&[Role::StatusSigner]),
        // The second is the name of the German sandbox for registrars that issue access certificates.
        ("WRPAC" | "RegistrarsAndRegistersListSolution", "Issuance") => Ok(&[Role::Verifier]),
        _ => Err(format!("has the type {:?}, which gives no role", printable(kind))),
    }
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn malformed(reason: impl std::fmt::Display) -> TrustError {
    TrustError::Malformed(reason.to_string())
}
