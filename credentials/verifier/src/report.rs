//! The report on a verifier's trust material. `--check` prints all of it, and the log gets its problems.

use std::fmt;

use credentials::Moment;
use credentials::trust::{CertificateInfo, Role, Scope};
use serde::Serialize;
use serde_json::json;

use crate::clock::now_s;

/// A certificate, a list, or an entry of a list.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct TrustItem {
    /// The setting that names it.
    pub setting: &'static str,
    /// Its file or URL.
    pub source: String,
    /// The name in a certificate, or else the kind of item.
    pub name: String,
    /// The SHA-256 of a certificate, as results give it.
    pub fingerprint: Option<String>,
    /// The roles of an anchor.
    pub roles: Vec<Role>,
    /// The credential types of an anchor.
    pub types: Vec<String>,
    /// Its end, in Unix seconds.
    pub expires_at: Option<u64>,
    /// Why the verifier cannot use or reach it, and the cure.
    pub problem: Option<String>,
}

impl TrustItem {
    pub(crate) fn new(setting: &'static str, source: impl ToString, name: &str) -> Self {
        Self { setting, source: source.to_string(), name: name.into(), ..Self::default() }
    }

    /// `cure` follows the problem, if the certificate has one.
    pub(crate) fn of(
        setting: &'static str,
        source: impl ToString,
        certificate: &CertificateInfo,
        cure: &str,
    ) -> Self {
        Self {
            fingerprint: Some(certificate.fingerprint.clone()),
            expires_at: Some(certificate.validity_s.end),
            problem: certificate.problem(now_s()).map(|problem| format!("{problem}; {cure}")),
            ..Self::new(setting, source, &certificate.name)
        }
    }

    pub(crate) fn with_scope(self, scope: &Scope) -> Self {
        Self { roles: scope.roles.clone(), types: scope.types.clone(), ..self }
    }

    /// An earlier problem stays.
    pub(crate) fn with_problem(self, problem: Option<impl Into<String>>) -> Self {
        Self { problem: self.problem.or(problem.map(Into::into)), ..self }
    }

    pub(crate) fn log_problem(&self) {
        let Self { setting, source, name, problem: Some(problem), .. } = self else { return };
        tracing::warn!(setting, source, name, problem, "trust material has a problem");
    }
}

impl fmt::Display for TrustItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.setting, self.source, self.name)?;
        if !self.roles.is_empty() {
            write!(f, ", roles {}, types {}", json!(self.roles), json!(self.types))?;
        }
        if let Some(end) = self.expires_at.and_then(|it| Moment::from_unix_s(it.try_into().ok()?)) {
            write!(f, ", expires {end}")?;
        }
        self.problem.iter().try_for_each(|problem| write!(f, "\n    warning: {problem}"))
    }
}
