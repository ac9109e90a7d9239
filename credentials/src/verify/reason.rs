//! The results of a verification and their reason codes. Codes are stable: callers branch on them.

use serde::{Serialize, Serializer};

/// The result of a verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// All checks have passed.
    Valid,
    /// A check has failed.
    Invalid,
    /// A check could not be made.
    Unknown,
}

impl Outcome {
    /// The name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Invalid => "invalid",
            Self::Unknown => "unknown",
        }
    }
}

macro_rules! reasons {
    ($($name:ident $code:literal $outcome:ident $sentence:literal)*) => {
        /// The reason for a result.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Reason {
            $(#[doc = $sentence] $name,)*
        }

        impl Reason {
            /// All reasons.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            const fn row(self) -> (&'static str, Outcome, &'static str) {
                match self {
                    $(Self::$name => ($code, Outcome::$outcome, $sentence),)*
                }
            }
        }
    };
}

reasons! {
    Ok "ok" Valid "The credentials come from trusted issuers, are valid today, and answer this request."
    Malformed "malformed" Invalid "The wallet's answer is damaged or too large. Ask the user to try again, or to update the wallet."
    Unsupported "unsupported" Invalid "The credential uses a format or an algorithm that this verifier does not support."
    CredentialMissing "credential_missing" Invalid "The wallet left out a credential that the request requires."
    CredentialNotRequested "credential_not_requested" Invalid "The wallet sent more credentials than the request asks for."
    QueryMismatch "query_mismatch" Invalid "The credential is not of the requested kind, or lacks a requested claim or value."
    ClaimAltered "claim_altered" Invalid "A claim differs from the one that the issuer signed."
    IssuerSignature "issuer_signature" Invalid "The issuer's signature does not match: the credential was altered or forged."
    IssuerUntrusted "issuer_untrusted" Invalid "This verifier does not trust the issuer for this type of credential. Its operator can add the issuer."
    IssuerCertificate "issuer_certificate" Invalid "The issuer's certificate cannot be accepted. The user needs a new credential from the issuer."
    SignerRevoked "signer_revoked" Invalid "The issuer's key is revoked by its authority, or barred by this verifier. The user needs a new credential from the issuer."
    SignerMismatch "signer_mismatch" Invalid "The credential does not fit the certificate of its signer, by a rule of ISO 18013-5. The verifier's operator can waive that rule for the anchor."
    HolderBindingMissing "holder_binding_missing" Invalid "The wallet did not prove that the credential belongs to it."
    HolderSignature "holder_signature" Invalid "The wallet's signature does not match: the credential was copied, or the answer was made for another request."
    WrongAudience "wrong_audience" Invalid "The answer was made for another verifier."
    WrongNonce "wrong_nonce" Invalid "The answer was made for another request. Ask the user to start again."
    PresentationTime "presentation_time" Invalid "The answer is too old, or dated in the future. Ask the user to check the device's clock and to start again."
    PresentationAltered "presentation_altered" Invalid "Claims were added or removed after the wallet signed its answer."
    Expired "expired" Invalid "The credential has expired. The user needs a new one from the issuer."
    NotYetValid "not_yet_valid" Invalid "The credential is not valid yet."
    Revoked "revoked" Invalid "The issuer has revoked the credential. The user needs to contact the issuer."
    Suspended "suspended" Invalid "The issuer has suspended the credential. The user needs to contact the issuer."
    Outdated "outdated" Invalid "The issuer has changed the credential. Ask the user to renew it in the wallet and to try again."
    Declined "declined" Invalid "The user declined the request, or has no credential that fits."
    WalletError "wallet_error" Invalid "The wallet reported an error and sent no credential."
    SessionExpired "session_expired" Unknown "No wallet answered in time. Ask the user to start again."
    TrustedListMissing "trusted_list_missing" Unknown "The verifier could not get a list of trusted issuers, so it cannot tell whether to trust this one. Try again later."
    TrustedListStale "trusted_list_stale" Unknown "The verifier's list of trusted issuers is too old, so it cannot tell whether to trust this one. Try again later."
    CrlMissing "crl_missing" Unknown "The verifier could not get the authority's CRL, so it cannot tell whether the issuer's key is revoked. Try again later."
    CrlStale "crl_stale" Unknown "The verifier's copy of the authority's CRL is too old, so it cannot tell whether the issuer's key is revoked. Try again later."
    StatusListMissing "status_list_missing" Unknown "The verifier could not get the issuer's status list, so it cannot tell whether the credential is revoked. Try again later."
    StatusListStale "status_list_stale" Unknown "The verifier's copy of the issuer's status list is too old, so it cannot tell whether the credential is revoked. Try again later."
    StatusListUntrusted "status_list_untrusted" Unknown "The status list cannot be tied to the credential's issuer, so the verifier cannot tell whether the credential is revoked."
    StatusEntryMissing "status_entry_missing" Unknown "The issuer's status list has no entry for the credential."
    StatusUnsupported "status_unsupported" Unknown "The issuer states the credential's status in a way that this verifier does not understand."
}

impl Reason {
    /// The stable code.
    pub const fn code(self) -> &'static str {
        self.row().0
    }

    /// The result that has this reason.
    pub const fn outcome(self) -> Outcome {
        self.row().1
    }

    /// The meaning, for a support person.
    pub const fn sentence(self) -> &'static str {
        self.row().2
    }

    /// All reasons as a Markdown table.
    pub fn table() -> String {
        let rows = Self::ALL.iter().map(|reason| {
            let (code, outcome, sentence) = reason.row();
            format!("| `{code}` | `{}` | {sentence} |\n", outcome.as_str())
        });
        format!("| code | result | meaning |\n|---|---|---|\n{}", rows.collect::<String>())
    }
}

impl Serialize for Reason {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.code())
    }
}
