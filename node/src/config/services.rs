//! Checks the settings of other services: key providers, identity providers, cosigners and the collector of traces.

use super::{Checker, is_host_and_port};
use crate::{
    error::FileError,
    settings::{
        self, EPOCH_MAX_S, EpochKeyFile, EpochKeySource, RegistrationMode, Settings, TransitLogin,
    },
};
use crypto::jwt::ALGORITHMS;
use net::outbound::{URL_RULE, parse_url};
use std::path::PathBuf;

impl Checker<'_> {
    pub(super) fn seals(&self, settings: &mut Settings) -> Result<(), FileError> {
        self.seal("epoch_key", &mut settings.epoch_key)?;
        if let Some(second) = &mut settings.second_key {
            self.seal("second_key", second)?;
            if second.seal_name() == settings.epoch_key.seal_name() {
                let allowed = "a name that the first seal does not have";
                return Err(self.is("second_key.name", &second.seal_name(), allowed));
            }
        }
        let settings::RotationSettings { every_s, keep_s } = settings.rotation;
        if every_s + keep_s > EPOCH_MAX_S {
            let allowed = format!("at most {EPOCH_MAX_S} together with rotation.every_s");
            return Err(self.is("rotation.keep_s", &keep_s, &allowed));
        }
        Ok(())
    }

    fn seal(&self, table: &str, seal: &mut EpochKeyFile) -> Result<(), FileError> {
        let key = |name| format!("{table}.{name}");
        // Kubernetes gives the token of a service account to the pod's group.
        match seal.login {
            TransitLogin::Kubernetes => self.existing(&key("file"), &mut seal.file)?,
            _ => self.secret(&key("file"), &mut seal.file)?,
        }
        self.optional(&key("ca"), &mut seal.ca)?;
        if seal.name.len() > 32
            || !seal.name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            let allowed = "at most 32 letters, digits and hyphens";
            return Err(self.is(&key("name"), &seal.name, allowed));
        }
        self.in_range(&key("sessions"), seal.sessions, 1..=256)?;
        self.in_range(&key("timeout_ms"), seal.timeout_ms, 100..=60_000)?;
        match seal.source {
            source if source != EpochKeySource::Transit && seal.login != TransitLogin::Token => {
                Err(self.invalid(&key("login"), "is set without a transit engine", "\"token\""))
            }
            EpochKeySource::Transit
                if seal.login != TransitLogin::Token && seal.role.is_empty() =>
            {
                let allowed = "the role id of AppRole, or the name of a Kubernetes role";
                Err(self.is(&key("role"), &"", allowed))
            }
            EpochKeySource::Pkcs11 if seal.token.is_empty() => {
                Err(self.is(&key("token"), &"", "the label of a token"))
            }
            EpochKeySource::Pkcs11 => self.existing(&key("module"), &mut seal.module),
            EpochKeySource::Transit if parse_url(&seal.url).is_none() => {
                Err(self.invalid(&key("url"), "is no such URL", URL_RULE))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn oidc(&self, settings: &mut Settings) -> Result<(), FileError> {
        let oidc = &mut settings.oidc;
        self.optional("oidc.ca", &mut oidc.ca)?;
        for (key, issuer) in
            [("oidc.issuer", &oidc.issuer), ("oidc.owner_issuer", &oidc.owner_issuer)]
        {
            if !issuer.is_empty() && parse_url(issuer).is_none() {
                return Err(self.invalid(key, "is no such URL", URL_RULE));
            }
            if !issuer.is_empty() && oidc.audience.is_empty() {
                let allowed = "the name of this cluster at the identity provider";
                return Err(self.is("oidc.audience", &"", allowed));
            }
        }
        if oidc.algorithms.is_empty()
            || !oidc.algorithms.iter().all(|name| ALGORITHMS.contains(&name.as_str()))
        {
            let allowed = format!("some of {ALGORITHMS:?}");
            return Err(self.is("oidc.algorithms", &oidc.algorithms, &allowed));
        }
        if !["resource", "audience", "none"].contains(&oidc.resource_parameter.as_str()) {
            let allowed = "\"resource\", \"audience\" or \"none\"";
            return Err(self.is("oidc.resource_parameter", &oidc.resource_parameter, allowed));
        }
        if oidc.roles_of_groups().is_none() {
            let allowed = "a list of \"GROUP=ROLE\", with the roles operator, auditor, issuer, support and backend";
            return Err(self.is("oidc.group_roles", &oidc.group_roles, allowed));
        }
        if settings.registration.mode == RegistrationMode::Oidc && oidc.owner_issuer.is_empty() {
            let allowed = "an identity provider, because registration.mode is \"oidc\"";
            return Err(self.is("oidc.owner_issuer", &"", allowed));
        }
        Ok(())
    }

    pub(super) fn audit(&self, audit: &mut settings::Audit) -> Result<(), FileError> {
        for cosigner in &audit.cosigners {
            services::Cosigner::parse(cosigner).map_err(|error| {
                let problem = format!("has an invalid entry: {error}");
                self.invalid("audit.cosigners", problem, "a list of \"URL KEY\"")
            })?;
        }
        for place in &mut audit.earlier_exports {
            self.archive("audit.earlier_exports", place)?;
        }
        self.archive("audit.export_to", &mut audit.export_to)
    }

    pub(super) fn optional(&self, key: &str, path: &mut PathBuf) -> Result<(), FileError> {
        if path.as_os_str().is_empty() { Ok(()) } else { self.existing(key, path) }
    }

    pub(super) fn telemetry(&self, telemetry: &mut settings::Telemetry) -> Result<(), FileError> {
        if telemetry.expiries().is_none() {
            let allowed =
                "a list of \"NAME=YYYY-MM-DD\", with different names of letters, digits and -_.";
            return Err(self.is("telemetry.expires", &telemetry.expires, allowed));
        }
        let settings::Telemetry { endpoint, ca, sample_ratio, .. } = telemetry;
        if !(0.0..=1.0).contains(sample_ratio) {
            let problem = format!("is {sample_ratio}");
            let allowed = "a number from 0.0 to 1.0";
            return Err(self.invalid("telemetry.sample_ratio", problem, allowed));
        }
        let secure = endpoint.strip_prefix("https://");
        if secure.is_some() == ca.as_os_str().is_empty() {
            let problem = format!("is {ca:?} while telemetry.endpoint is {endpoint:?}");
            let allowed = "the CA certificate of an https:// collector, and \"\" for any other";
            return Err(self.invalid("telemetry.ca", problem, allowed));
        }
        let host = secure.or_else(|| endpoint.strip_prefix("http://")).unwrap_or_default();
        if !endpoint.is_empty() && !is_host_and_port(host) {
            let allowed = "http://HOST:PORT or https://HOST:PORT";
            return Err(self.is("telemetry.endpoint", endpoint, allowed));
        }
        if secure.is_some() { self.existing("telemetry.ca", ca) } else { Ok(()) }
    }
}
