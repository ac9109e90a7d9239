//! X.509 certificates, their paths and their revocation lists. Wallets and verifiers share these checks.

pub(crate) mod algorithms;
pub(crate) mod crl;
pub(crate) mod info;
pub(crate) mod path;
