//! Verifies certificates against the roots of the operating system.
//!
//! iOS does not list its roots, so it verifies the chain itself. Android's own verifier needs a Java VM, so the roots
//! are read from its files; CAs that the user has added or disabled do not count there.

use std::sync::Arc;

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::CryptoProvider;

/// The verifier of this system; `None` if it has no roots.
#[cfg(target_os = "ios")]
pub(super) fn verifier(provider: &Arc<CryptoProvider>) -> Option<Arc<dyn ServerCertVerifier>> {
    Some(Arc::new(rustls_platform_verifier::Verifier::new(provider.clone()).ok()?))
}

/// The verifier of this system; `None` if it has no roots. Skips files and certificates that cannot be read.
#[cfg(not(target_os = "ios"))]
pub(super) fn verifier(provider: &Arc<CryptoProvider>) -> Option<Arc<dyn ServerCertVerifier>> {
    use rustls_native_certs::{load_certs_from_paths, load_native_certs};

    let mut found = load_native_certs().certs;
    let is_replaced = ["SSL_CERT_FILE", "SSL_CERT_DIR"].map(std::env::var_os) != [None, None];
    if cfg!(target_os = "android") && !is_replaced {
        // Android 14 and later keep the current roots in the first directory.
        for directory in ["/apex/com.android.conscrypt/cacerts", "/system/etc/security/cacerts"] {
            if found.is_empty() {
                found = load_certs_from_paths(None, Some(directory.as_ref())).certs;
            }
        }
    }
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(found);
    super::verifier::webpki(roots, provider)
}
