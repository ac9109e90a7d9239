//! Requests of verifiers, and the log of the answers.

use client::HolderError;
use client::credential::openid4vp;
use parking_lot::Mutex;

use crate::credentials::parse_anchors;
use crate::error::{Result, SdkError, of_holder, used_up};
use crate::holder::{Holder, holding};
use crate::wallet::SharedWallet;

/// A request with the answer that the wallet proposes. `present` or `decline` is its last step.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Presentation(Mutex<Option<client::Presentation>>);

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Verifier {
    pub client_id: String,
    pub name: Option<String>,
    pub response_uri: String,
    pub is_trusted: bool,
    /// Why it is not trusted.
    pub note: Option<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Disclosure {
    pub name: String,
    pub credential_type: String,
    pub issuer: String,
    /// All that leaves the wallet.
    pub claims: Vec<DisclosedClaim>,
    pub copy_use: CopyUse,
    /// Why the credential's status is unknown or uncertain.
    pub status_note: Option<String>,
    /// Names of other records that fit, for `preferred`.
    pub alternatives: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct DisclosedClaim {
    pub path: String,
    pub value: String,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum CopyUse {
    Unused,
    /// Meant for another device. `present` needs `allow_borrowed` first.
    Borrowed,
    Reused,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Presentation {
    pub fn verifier(&self) -> Result<Verifier, SdkError> {
        let client::Verifier { client_id, name, response_uri, is_trusted, note, .. } =
            self.0.lock().as_ref().ok_or_else(used_up)?.verifier.clone();
        Ok(Verifier { client_id, name, response_uri, is_trusted, note })
    }

    /// Call it if the user accepts that verifiers may link a borrowed copy to a presentation of another device.
    pub fn allow_borrowed(&self) -> Result<(), SdkError> {
        self.0.lock().as_mut().ok_or_else(used_up)?.allow_borrowed();
        Ok(())
    }

    /// Names of further credentials that the verifier would take, for `preferred`.
    pub fn optional_credentials(&self) -> Result<Vec<String>, SdkError> {
        Ok(self.0.lock().as_ref().ok_or_else(used_up)?.optional.clone())
    }

    pub fn credentials(&self) -> Result<Vec<Disclosure>, SdkError> {
        let convert = |it: client::Disclosure| Disclosure {
            name: it.name,
            credential_type: it.credential_type,
            issuer: it.issuer,
            claims: it
                .claims
                .into_iter()
                .map(|(path, value)| DisclosedClaim { path, value })
                .collect(),
            copy_use: match it.copy {
                client::CopyUse::Unused => CopyUse::Unused,
                client::CopyUse::Borrowed => CopyUse::Borrowed,
                client::CopyUse::Reused => CopyUse::Reused,
            },
            status_note: it.status_note,
            alternatives: it.alternatives,
        };
        Ok(self
            .0
            .lock()
            .as_ref()
            .ok_or_else(used_up)?
            .credentials
            .iter()
            .cloned()
            .map(convert)
            .collect())
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Holder {
    /// Fetches and checks a request, and chooses credentials, first among the `preferred` names. Sends nothing.
    pub async fn request(
        &self,
        link: String,
        preferred: Option<Vec<String>>,
    ) -> Result<Presentation, SdkError> {
        let preferred = preferred.unwrap_or_default();
        let presentation = holding!(self, |holder| holder.request_with(&link, &preferred))?;
        Ok(Presentation(Some(presentation).into()))
    }

    /// Like `request`, for a user who will decline. If no credential fits, the result has none.
    pub async fn request_to_decline(&self, link: String) -> Result<Presentation, SdkError> {
        let presentation = holding!(self, |holder| holder.request_to_decline(&link))?;
        Ok(Presentation(Some(presentation).into()))
    }

    /// Sends the claims; this call is the user's consent. Returns the page to open next, if the verifier names one.
    pub async fn present(&self, presentation: &Presentation) -> Result<Option<String>, SdkError> {
        let presentation = presentation.0.lock().take().ok_or_else(used_up)?;
        holding!(self, |holder| holder.present(presentation))
    }

    pub async fn decline(&self, presentation: &Presentation) -> Result<(), SdkError> {
        let presentation = presentation.0.lock().take().ok_or_else(used_up)?;
        holding!(self, |holder| holder.decline(presentation))
    }

    /// Like `decline`, and returns the page to open next, if the verifier names one.
    pub async fn decline_with_redirect(
        &self,
        presentation: &Presentation,
    ) -> Result<Option<String>, SdkError> {
        let presentation = presentation.0.lock().take().ok_or_else(used_up)?;
        holding!(self, |holder| holder.decline_with_redirect(presentation))
    }
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct RegisteredVerifier {
    pub client_id: String,
    /// Its own certificates in PEM, a JWK or a JWK set.
    pub keys: String,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct LogEntry {
    pub time_s: u64,
    pub device: String,
    pub verifier: String,
    pub verifier_name: Option<String>,
    pub is_trusted: bool,
    pub outcome: Outcome,
    pub credentials: Vec<Logged>,
    /// For `delete_transactions`.
    #[cfg_attr(not(target_family = "wasm"), uniffi(default = ""))]
    pub id: String,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Enum))]
pub enum Outcome {
    Sent,
    Declined,
    Failed,
    Unknown,
}

#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Record))]
pub struct Logged {
    pub credential_type: String,
    pub issuer: String,
    /// Paths, without values.
    pub claims: Vec<String>,
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// The log of presentations, of all devices.
    pub fn transactions(&self) -> Result<Vec<LogEntry>, SdkError> {
        let logged = |client::Logged { credential_type, issuer, claims, .. }| Logged {
            credential_type,
            issuer,
            claims,
        };
        let convert = |entry: client::LogEntry| LogEntry {
            id: entry.id,
            time_s: entry.time_s,
            device: entry.device.to_string(),
            verifier: entry.verifier,
            verifier_name: entry.verifier_name,
            is_trusted: entry.is_trusted,
            outcome: match entry.outcome {
                client::Outcome::Sent => Outcome::Sent,
                client::Outcome::Declined => Outcome::Declined,
                client::Outcome::Failed => Outcome::Failed,
                client::Outcome::Unknown => Outcome::Unknown,
            },
            credentials: entry.credentials.into_iter().map(logged).collect(),
        };
        Ok(self.0.transactions()?.into_iter().map(convert).collect())
    }

    /// Deletes the entries with these ids from that log, and returns how many it has found. Their copies stay used. The
    /// next push deletes them for all devices.
    pub async fn delete_transactions(&self, ids: Vec<String>) -> Result<u64, SdkError> {
        self.change(move |wallet| Ok(wallet.delete_transactions(&ids)? as u64)).await
    }

    /// The number of entries that any device has deleted from that log. Show it after the loss of a device.
    pub fn deleted_transactions(&self) -> Result<u64, SdkError> {
        Ok(self.0.deleted_transactions()? as u64)
    }

    /// Keeps the certificates that make verifiers trusted, from a file in PEM or DER.
    pub async fn set_verifier_anchors(&self, file: Vec<u8>) -> Result<(), SdkError> {
        let anchors = parse_anchors(&file)?;
        self.change(move |wallet| Ok(wallet.set_verifier_anchors(&anchors)?)).await
    }

    /// Replaces the verifiers that this device trusts by their client ids.
    pub async fn set_registered_verifiers(
        &self,
        verifiers: Vec<RegisteredVerifier>,
    ) -> Result<(), SdkError> {
        let read = |it: &RegisteredVerifier| {
            openid4vp::RegisteredVerifier::new(&it.client_id, it.keys.as_bytes())
        };
        let verifiers: Result<Vec<_>, String> = verifiers.iter().map(read).collect();
        let verifiers = verifiers.map_err(|problem| of_holder(HolderError::Usage(problem)))?;
        self.change(move |wallet| Ok(wallet.set_registered_verifiers(&verifiers)?)).await
    }
}
