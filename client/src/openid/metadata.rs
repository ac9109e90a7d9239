//! Metadata of an issuer (OpenID4VCI, 12.2) and of its authorization server (RFC 8414).
//!
//! Each document must name the identifier from which its URL was made. Members are read when they are needed, so an odd
//! one fails only the step that uses it.

use credentials::Format;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use types::text::printable;

use super::agent::Agent;
use super::error::{HolderError, Result, invalid};
use super::web::{JSON, check_link, get, has, strings};

/// Largest document, in bytes. Some have logos as data URLs.
const METADATA_MAX: usize = 4 << 20;
/// The most copies in a batch.
pub(super) const BATCH_MAX: usize = 32;
const CONFIGURATIONS: &str = "credential_configurations_supported";

/// Where a credential comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
    pub issuer: String,
    pub configuration: String,
    pub authorization_server: String,
    /// Set unless the wallet has used the default client id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub registration: Option<Registration>,
}

/// The values under which an authorization server knows an app.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Registration {
    pub client_id: String,
    /// `None` without a login.
    pub redirect_uri: Option<String>,
}

/// A credential that an issuer offers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Offered {
    /// The id of its configuration in the issuer's metadata. It may have any characters.
    pub id: String,
    /// SD-JWT VC or mdoc.
    pub format: Format,
    /// `vct` or `docType`.
    pub credential_type: String,
    /// The issuer's name for it, as one line.
    pub name: Option<String>,
    /// Whether the issuer demands attested keys, which bind the credential to this device.
    pub needs_attested_keys: bool,
}

/// How the issuer wants copies to be used and replaced (ETSI TS 119 472-3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReusePolicy {
    pub is_once_only: bool,
    pub reissue_unused: Option<u64>,
    pub reissue_lifetime_left_s: Option<u64>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Metadata {
    pub(super) issuer: Value,
    pub(super) server: Value,
}

impl Agent {
    pub(crate) async fn metadata(&self, source: &Source) -> Result<Metadata> {
        self.discover(&source.issuer, Some(&source.authorization_server)).await
    }

    /// Fetches the metadata of the issuer, and of the `wanted` authorization server or else its first one.
    pub(super) async fn discover(&self, id: &str, wanted: Option<&str>) -> Result<Metadata> {
        let name = "openid-credential-issuer";
        let issuer = self.well_known(id, "credential_issuer", [name, name]).await?;
        let mut servers: Vec<_> = strings(&issuer["authorization_servers"]).collect();
        if servers.is_empty() {
            servers.push(id);
        }
        let server = servers.into_iter().find(|server| wanted.is_none_or(|it| it == *server));
        let server = server.ok_or_else(|| {
            let wanted = printable(wanted.unwrap_or_default());
            invalid(format!("the issuer does not list {wanted} as its authorization server"))
        })?;
        check_link(id, server)?;
        let names = ["oauth-authorization-server", "openid-configuration"];
        let server = self.well_known(server, "issuer", names).await?;
        Ok(Metadata { issuer, server })
    }

    /// Asks for the first name before the path of `id`. If that is refused, asks for the second after the path.
    /// Servers differ in whether a slash at the end of `id` stays.
    async fn well_known(&self, id: &str, member: &str, names: [&str; 2]) -> Result<Value> {
        check_link("", id)?;
        let what = format!("the metadata of {}", printable(id));
        if id.contains(['?', '#']) {
            return Err(invalid("the identifier of a server has a query or a fragment"));
        }
        let base = id.trim_end_matches('/');
        let (origin, path) =
            base.split_at(base.match_indices('/').nth(2).map_or(base.len(), |it| it.0));
        let first = format!("{origin}/.well-known/{}{path}", names[0]);
        let others =
            [format!("{first}{}", &id[base.len()..]), format!("{base}/.well-known/{}", names[1])];
        let mut fetched = self.fetch_object(&what, get(&first, JSON)?, METADATA_MAX).await;
        for other in others {
            if other != first && matches!(fetched, Err(HolderError::Refused { .. })) {
                fetched = self.fetch_object(&what, get(&other, JSON)?, METADATA_MAX).await;
            }
        }
        let document = fetched?;
        if document[member] != id {
            return Err(invalid(format!("{what} names another {member}, so it cannot be used")));
        }
        Ok(document)
    }
}

impl Metadata {
    pub(super) fn issuer_id(&self) -> &str {
        self.issuer["credential_issuer"].as_str().unwrap_or_default()
    }

    pub(super) fn server_id(&self) -> &str {
        self.server["issuer"].as_str().unwrap_or_default()
    }

    pub(super) fn issuer_endpoint(&self, name: &str) -> Result<&str> {
        endpoint(self.issuer_id(), &self.issuer, name)
    }

    pub(super) fn server_endpoint(&self, name: &str) -> Result<&str> {
        endpoint(self.server_id(), &self.server, name)
    }

    pub(crate) fn can_revoke(&self) -> bool {
        self.server["revocation_endpoint"].is_string()
    }

    pub(super) fn configuration(&self, id: &str) -> &Value {
        &self.issuer[CONFIGURATIONS][id]
    }

    /// Drops all other configurations.
    pub(super) fn keep(&mut self, ids: &[&str]) {
        if let Some(Value::Object(all)) = self.issuer.get_mut(CONFIGURATIONS) {
            all.retain(|id, _| ids.contains(&id.as_str()));
        }
    }

    /// Describes a configuration, or says why this wallet cannot receive it.
    pub(crate) fn offered(&self, id: &str) -> Result<Offered> {
        let configuration = self.configuration(id);
        let refuse =
            |problem: String| invalid(format!("the credential {} {problem}", printable(id)));
        let unsupported = |what: &str, found: Vec<&str>, supported: &str| {
            let found = printable(&found.join(" or "));
            Err(refuse(format!("needs the {what} {found}; supported is only {supported}")))
        };
        let (format, member) = match configuration["format"].as_str() {
            Some("dc+sd-jwt") => (Format::SdJwtVc, "vct"),
            Some("mso_mdoc") => (Format::Mdoc, "doctype"),
            Some(other) => return unsupported("format", vec![other], "dc+sd-jwt or mso_mdoc"),
            None => return Err(refuse("is not in the issuer's metadata".into())),
        };
        let credential_type = configuration[member].as_str().filter(|it| printable(it) == *it);
        let credential_type =
            credential_type.ok_or_else(|| refuse(format!("has no usable {member}")))?;

        let methods = &configuration["cryptographic_binding_methods_supported"];
        if strings(methods).count() > 0 && !has(methods, "jwk") && !has(methods, "cose_key") {
            return unsupported("binding method", strings(methods).collect(), "jwk or cose_key");
        }
        let proofs = &configuration["proof_types_supported"];
        if let Some(types) = proofs.as_object().filter(|types| !types.is_empty()) {
            let algorithms = &proofs["jwt"]["proof_signing_alg_values_supported"];
            if !types.contains_key("jwt") {
                return unsupported(
                    "proof type",
                    types.keys().map(String::as_str).collect(),
                    "jwt",
                );
            } else if !has(algorithms, "ES256") {
                return unsupported("proof algorithm", strings(algorithms).collect(), "ES256");
            }
        }
        Ok(Offered {
            id: id.to_owned(),
            format,
            credential_type: credential_type.to_owned(),
            name: display_name(&configuration["credential_metadata"]),
            needs_attested_keys: self.key_demands(id).is_object(),
        })
    }

    pub(super) fn key_demands(&self, id: &str) -> &Value {
        &self.configuration(id)["proof_types_supported"]["jwt"]["key_attestations_required"]
    }

    /// The first option for once-only or limited-time use, or else the first of any method.
    fn reuse_option(&self, id: &str) -> Option<&Value> {
        let policy = &self.configuration(id)["credential_metadata"]["credential_reuse_policy"];
        let options = policy["options"].as_array()?;
        let is_known = |method| matches!(method, "once_only" | "limited_time" | "limited-time");
        options.iter().find(|option| strings(&option["details"]).any(is_known)).or(options.first())
    }

    pub(crate) fn reuse_policy(&self, id: &str) -> Option<ReusePolicy> {
        self.reuse_option(id).map(|option| ReusePolicy {
            is_once_only: has(&option["details"], "once_only"),
            reissue_unused: option["reissue_trigger_unused"].as_u64(),
            reissue_lifetime_left_s: option["reissue_trigger_lifetime_left"].as_u64(),
        })
    }

    /// The number of keys for one batch; 0 if the credential is bound to none.
    pub(super) fn key_count(&self, id: &str) -> usize {
        let configuration = self.configuration(id);
        let is_bound = configuration["proof_types_supported"]["jwt"].is_object()
            || strings(&configuration["cryptographic_binding_methods_supported"]).count() > 0;
        let batch = self.reuse_option(id).unwrap_or(&self.issuer["batch_credential_issuance"]);
        let size = batch["batch_size"].as_u64().unwrap_or(1).clamp(1, BATCH_MAX as u64);
        if is_bound { size as usize } else { 0 }
    }
}

pub(super) fn display_name(described: &Value) -> Option<String> {
    described["display"][0]["name"].as_str().map(printable)
}

fn endpoint<'a>(id: &str, document: &'a Value, name: &str) -> Result<&'a str> {
    let missing = || invalid(format!("the metadata of {} has no {name}", printable(id)));
    let url = document[name].as_str().ok_or_else(missing)?;
    check_link(id, url).map(|()| url)
}
