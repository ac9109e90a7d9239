//! Turns the settings into the policy of the API, and reads the files that they name.

use crate::{
    config::{Config, shared::digest},
    error::FileError,
    files::{authorities, decode, read_secret},
    settings::{Oidc, RegistrationMode, Settings},
};
use proto::v1::ProviderReply;
use services::{Cosigner, LogPolicy, OidcPolicy, Policy, Registration, Rotation};
use std::{collections::BTreeSet, time::Duration};
use types::Secret;

pub(super) fn policy(config: &Config) -> Result<Policy, FileError> {
    let settings = &config.settings.registration;
    let mut shared = config.shared_digests();
    let registration = match settings.mode {
        RegistrationMode::Open => Registration::Open,
        RegistrationMode::Invitation => Registration::Invitation,
        RegistrationMode::Oidc => Registration::Oidc,
        RegistrationMode::Token => {
            let secret = decode(&settings.token_file, &read_secret(&settings.token_file)?)?;
            let text = std::str::from_utf8(secret.expose()).unwrap_or_default();
            let mut tokens = text.lines().map(str::trim).filter(|line| !line.is_empty()).peekable();
            if tokens.peek().is_none() {
                let problem = "no registration token; write one per line, or set registration.mode = \"open\"";
                return Err(FileError::new(&settings.token_file, problem));
            }
            let sorted = Vec::from_iter(BTreeSet::from_iter(tokens.clone()));
            let sorted = Secret::new(sorted.join("\n").into_bytes());
            shared.insert("registration.token_file".into(), digest(sorted.expose()));
            Registration::tokens(tokens)
        }
    };
    let Settings { oidc, rotation, audit, .. } = &config.settings;
    let cosigners: Result<_, _> =
        audit.cosigners.iter().map(|text| Cosigner::parse(text)).collect();
    Ok(Policy {
        registration,
        limits: config.request_limits(),
        staff: provider(oidc, &oidc.issuer, &oidc.client_id, &oidc.acr_values)?
            .map(|strict| for_staff(oidc, strict)),
        owners: provider(oidc, &oidc.owner_issuer, &oidc.owner_client_id, &oidc.owner_acr_values)?,
        rotation: Rotation {
            every: Duration::from_secs(rotation.every_s),
            keep: Duration::from_secs(rotation.keep_s),
            is_default: !config.chooses_rotation(),
        },
        shared,
        log: LogPolicy {
            is_public: audit.public,
            cosigners: cosigners.map_err(|error| FileError::at("audit.cosigners", error))?,
        },
        status: config.status_policy(),
        reflection: config.settings.listen.reflection,
        awaits_restore: config.settings.listen.await_restore,
    })
}

fn provider(
    oidc: &Oidc,
    issuer: &str,
    client_id: &str,
    acr_values: &[String],
) -> Result<Option<OidcPolicy>, FileError> {
    if issuer.is_empty() {
        return Ok(None);
    }
    let client = net::outbound::client(authorities(&oidc.ca)?.as_deref(), OidcPolicy::TIMEOUT)
        .map_err(|error| FileError::at("oidc.ca", error))?;
    let login = ProviderReply {
        issuer: issuer.into(),
        client_id: client_id.into(),
        audience: oidc.audience.clone(),
        acr_values: acr_values.into(),
        max_age_s: oidc.max_age_s,
        algorithms: oidc.algorithms.clone(),
        ..ProviderReply::default()
    };
    Ok(Some(OidcPolicy { login, group_roles: Vec::new(), client }))
}

/// Adds the settings that adapt to the provider of staff. That of owners keeps the strict rules.
fn for_staff(oidc: &Oidc, strict: OidcPolicy) -> OidcPolicy {
    let (group_roles, oidc) = (oidc.roles_of_groups().unwrap_or_default(), oidc.clone());
    let login = ProviderReply {
        scope: oidc.scope,
        resource_parameter: oidc.resource_parameter,
        amr_values: oidc.amr_values,
        claim_prefix: oidc.claim_prefix,
        always_mfa: oidc.always_mfa,
        allows_bearer: oidc.allow_bearer,
        token_types: oidc.token_types,
        groups_claim: if group_roles.is_empty() { String::new() } else { oidc.groups_claim },
        ..strict.login
    };
    OidcPolicy { login, group_roles, ..strict }
}
