//! Settings of anchors, trusted lists, origins and the cache.

#![allow(missing_docs, reason = "deploy/verifier.example.toml explains each setting")]

use std::path::{Path, PathBuf};

use credentials::status::TrustAnchors;
use credentials::trust::{Role, Rule, Scope, Terms};
use reqwest::Url;
use serde::{Deserialize, Serialize};

use crate::files::{self, SettingsError};

const URL_MAX: usize = 2048;

/// The parts of the settings that concern lists.
#[derive(Clone, Copy)]
pub struct Config<'a> {
    /// The directory to which paths are relative.
    pub base: &'a Path,
    pub cache: &'a CacheSettings,
    pub anchors: &'a [AnchorSettings],
    pub trusted_lists: &'a [TrustedListSettings],
    pub origins: &'a [OriginSettings],
    pub crl_origins: &'a [String],
    pub barred: &'a [PathBuf],
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct CacheSettings {
    pub directory: PathBuf,
    pub offline_s: u64,
    pub refresh_s: u64,
    pub memory_mib: usize,
    pub lists: usize,
    pub ca: Option<PathBuf>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct AnchorSettings {
    pub file: PathBuf,
    pub owner: Option<String>,
    pub types: Vec<String>,
    #[serde(default = "issuer_roles")]
    pub roles: Vec<Role>,
    #[serde(default)]
    pub waive: Vec<Rule>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TrustedListSettings {
    pub url: String,
    pub signer: PathBuf,
    pub types: Vec<String>,
    #[serde(default = "issuer_roles")]
    pub roles: Vec<Role>,
    #[serde(default)]
    pub waive: Vec<Rule>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct OriginSettings {
    pub url: String,
    pub notice_token: Option<PathBuf>,
    #[serde(default)]
    pub lists: Vec<String>,
}

fn issuer_roles() -> Vec<Role> {
    vec![Role::Issuer, Role::StatusSigner]
}

impl Default for CacheSettings {
    fn default() -> Self {
        let directory = "cache".into();
        Self {
            directory,
            offline_s: 86_400,
            refresh_s: 300,
            memory_mib: 128,
            lists: 1000,
            ca: None,
        }
    }
}

impl CacheSettings {
    pub(super) fn check(&self) -> Result<(), SettingsError> {
        for (setting, value, most) in [
            ("cache.offline_s", self.offline_s, 366 * 86_400),
            ("cache.refresh_s", self.refresh_s, 86_400),
            ("cache.memory_mib", self.memory_mib as u64, 65_536),
            ("cache.lists", self.lists as u64, 10_000),
        ] {
            if !(1..=most).contains(&value) {
                return Err(SettingsError::new(setting, format!("must be from 1 to {most}")));
            }
        }
        Ok(())
    }
}

/// Parses a URL without credentials, whose traffic is encrypted or stays on this machine.
pub(super) fn parse_url(text: &str) -> Option<Url> {
    let is_local = |url: &Url| {
        url.as_str().starts_with("http://localhost") && url.host_str() == Some("localhost")
    };
    let text =
        Some(text).filter(|text| text.len() <= URL_MAX && !text.contains(char::is_control))?;
    net::outbound::parse_url(text)
        .or_else(|| Url::parse(text).ok().filter(|url| is_local(url) && url.username().is_empty()))
}

/// Parses an HTTP URL without credentials.
pub(super) fn parse_crl_url(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok().filter(|_| text.len() <= URL_MAX)?;
    let is_http = ["http", "https"].contains(&url.scheme());
    (is_http && url.username().is_empty() && url.password().is_none()).then_some(url)
}

pub(super) fn url(setting: &str, text: &str) -> Result<Url, SettingsError> {
    let problem = || format!("{text:?} must be {}", net::outbound::URL_RULE);
    parse_url(text).ok_or_else(|| SettingsError::new(setting, problem()))
}

pub(super) fn certificates(setting: &str, file: &Path) -> Result<TrustAnchors, SettingsError> {
    let problem = || {
        format!(
            "{} must have certificates in PEM, or one in DER, and no other or damaged block",
            file.display()
        )
    };
    TrustAnchors::parse(&files::read(setting, file)?)
        .ok_or_else(|| SettingsError::new(setting, problem()))
}

pub(super) fn terms(
    table: &str,
    roles: &[Role],
    types: &[String],
    waived: &[Rule],
) -> Result<Terms, SettingsError> {
    if roles.is_empty() || types.is_empty() {
        return Err(SettingsError::new(table, "needs a role and a type; \"*\" is any type"));
    }
    let mut terms = Terms::from(&Scope { roles: roles.to_vec(), types: types.to_vec() });
    terms.waived = waived.to_vec();
    Ok(terms)
}
