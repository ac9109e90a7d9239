//! The verifier's own certificates: one for TLS, and those for access and registration, which requests to wallets carry.

use std::path::Path;
use std::sync::Arc;

use credentials::openid4vp::x509_hash;
use credentials::pem;
use credentials::trust::CertificateInfo;
use crypto::es256::SoftwareKey;
use crypto::jws::{self, Segments};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, version};
use serde_json::{Value, json};

use crate::clock::now_s;
use crate::files::{self, SettingsError};
use crate::report::TrustItem;
use crate::settings::{IdentityFiles, KeyFiles};

/// Wallets limit the size of a request.
const REGISTRATION_MAX: usize = 32 << 10;

/// The identity that wallets see.
pub(crate) struct Identity {
    pub(crate) client_id: String,
    pub(crate) chain: Vec<Vec<u8>>,
    pub(crate) key: SoftwareKey,
    pub(crate) verifier_info: Vec<Value>,
}

pub(crate) fn identity(
    files: &IdentityFiles,
    base: &Path,
    report: &mut Vec<TrustItem>,
) -> Result<Identity, SettingsError> {
    let (certified, key, leaf) = load("identity", &base.join(&files.cert), &base.join(&files.key))?;
    let key = SoftwareKey::from_pkcs8(key.secret_der()).map_err(|_| {
        let problem = "must be a P-256 key in PKCS #8; convert one with `openssl pkcs8 -topk8 -nocrypt -in FILE`";
        SettingsError::new("identity.key", problem)
    })?;
    let problem = "it is self-signed, and most wallets refuse that; get an access certificate for identity.cert";
    let item = TrustItem::of("identity", files.cert.display(), &leaf, "replace identity.cert");
    report.push(item.with_problem(leaf.is_self_issued.then_some(problem)));
    for authority in certified.cert[1..].iter().filter_map(|der| CertificateInfo::read(der)) {
        report.push(TrustItem::of("identity.cert", files.cert.display(), &authority, "replace it"));
    }
    let registration =
        files.registration.as_ref().map(|file| registration(&base.join(file), report));
    Ok(Identity {
        client_id: x509_hash(&leaf.der),
        chain: certified.cert.iter().map(|certificate| certificate.to_vec()).collect(),
        key,
        verifier_info: Vec::from_iter(registration.transpose()?),
    })
}

/// The entry of `verifier_info`. Wallets check the certificate, so its text passes unchanged.
fn registration(file: &Path, report: &mut Vec<TrustItem>) -> Result<Value, SettingsError> {
    const SETTING: &str = "identity.registration";
    let text = crypto::typed::decode(&files::read(SETTING, file)?).unwrap_or_default();
    let token = String::from_iter(text.lines().map(str::trim));
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.=".contains(&byte);
    // All wallets get this text, so it must not be a key or a caller's token.
    let claims =
        Segments::split(token.as_bytes()).ok().and_then(|it| jws::json(it.payload).ok()?);
    let is_cose = matches!(
        jws::decode(token.trim_end_matches('=')).as_deref(),
        Ok([0xd8, 0x3d, ..] | [0xd2, 0x84, ..])
    );
    let is_token = claims.is_some() || is_cose;
    if !is_token || token.len() > REGISTRATION_MAX || !token.bytes().all(is_allowed) {
        let problem = format!(
            "must hold one JWT, or a tagged CWT in base64url, of at most {REGISTRATION_MAX} bytes"
        );
        return Err(SettingsError::of_file(SETTING, file, problem));
    }
    let mut item = TrustItem::new(SETTING, file.display(), "registration certificate");
    item.expires_at = claims.and_then(|claims| claims["exp"].as_u64());
    let has_expired = item.expires_at.is_some_and(|end_s| end_s <= now_s());
    report.push(
        item.with_problem(has_expired.then_some("it has expired; ask the registrar for a new one")),
    );
    Ok(json!({ "format": "registration_cert", "data": token }))
}

pub(crate) fn tls(
    files: &KeyFiles,
    base: &Path,
    report: &mut Vec<TrustItem>,
) -> Result<ServerConfig, SettingsError> {
    let (certified, _, leaf) = load("tls", &base.join(&files.cert), &base.join(&files.key))?;
    report.push(TrustItem::of("tls", files.cert.display(), &leaf, "replace tls.cert"));
    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&version::TLS13])
        .map_err(|error| SettingsError::new("tls", error))?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)));
    // Each waiting device has a connection of its own, and HTTP/2 would add to the memory of each.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

/// Reads a chain and the key of its leaf.
fn load(
    section: &str,
    cert: &Path,
    key: &Path,
) -> Result<(CertifiedKey, PrivateKeyDer<'static>, CertificateInfo), SettingsError> {
    let setting = format!("{section}.cert");
    let chain = files::read_certificates(&setting, cert)?;
    let leaf = CertificateInfo::read(&chain[0])
        .ok_or_else(|| SettingsError::of_file(&setting, cert, "holds no certificate in PEM"))?;

    let (setting, file) = (format!("{section}.key"), key);
    let blocks = pem::blocks(files::read_secret(&setting, file)?.expose()).unwrap_or_default();
    let block = blocks.iter().find(|block| block.label.ends_with("PRIVATE KEY"));
    let key = (block.and_then(|block| PrivateKeyDer::try_from(block.der.to_vec()).ok()))
        .ok_or_else(|| SettingsError::of_file(&setting, file, "holds no private key in PEM"))?;
    let chain = chain.into_iter().map(Into::into).collect();
    let certified =
        CertifiedKey::from_der(chain, key.clone_key(), &default_provider()).map_err(|error| {
            let problem = format!("does not fit the first certificate of {section}.cert: {error}");
            SettingsError::of_file(&setting, file, problem)
        })?;
    Ok((certified, key, leaf))
}
