//! Keys, ciphers and signatures for devices and servers.
//!
//! Encrypted data opens only under its own key and in its own context. Every failure that depends on a secret is
//! [`CryptoError::DoesNotOpen`]. Keys are wiped on drop and cannot be printed, compared or cloned by accident.
//!
//! ```text
//! device    MemberKeys ─ sign ──► links, heads, challenges                            signing
//!               └─ agree ─► KeyGrant ─► WalletKey of a generation ─► records, history wallet_key
//!           RecoveryCode, RevokerCode: a member on paper                              recovery
//!           Handle and passphrase: a member whose keys need the cluster               opaque
//!           Pairing: a channel to a new device                                        pairing
//!           exports, Migration Objects, signatures of issuers                         export, jwe, issuer
//!           one wallet from a backup, for its present members                         extract
//!           proofs, presentations and their encrypted responses                       jws, jwk, ecdh_es
//!           secrets and names as people type and save them                            typed
//!           DeviceKeys, LocalKey, StateKey: at rest                                   device_keys, local, state_key
//! back end  ProtectionKey ─► saved states and recovery codes of users                 protection_key
//! server    EpochKey ─► DataKey of a wallet ─► outer envelopes, audit tokens          server
//!               └─► session tokens, whose requests carry DPoP proofs                  session, dpop
//!           RootKey ─► the key of the audit log, blinded subjects                     note
//!           shares of a key file; access tokens of identity providers                 shamir, jwt
//! operator  es256::SoftwareKey ─ sign ──► manifests and journals of backups           archive
//! ```
//!
//! The crate has no I/O, no clock and no async. Callers pass randomness as an argument, but aws-lc-rs draws
//! the nonces of its signatures itself. Layouts are in `types`, primitives in `hazmat`.
//!
//! `types::Membership` decides who may do what. Callers read and write the files. [`json`] parses proofs, and the JSON
//! that nodes and clients receive.

mod aliases;
pub mod archive;
mod code;
mod device_keys;
pub mod dpop;
pub mod ecdh_es;
mod envelope;
mod error;
pub mod es256;
pub mod export;
pub mod extract;
#[cfg(test)]
mod frozen;
mod hazmat;
mod hpke;
pub mod issuer;
pub mod json;
pub mod jwe;
pub mod jwk;
pub mod jws;
#[cfg(not(target_family = "wasm"))]
pub mod jwt;
mod kdf;
mod local;
mod member_keys;
#[cfg(not(target_family = "wasm"))]
pub mod note;
#[cfg(feature = "opaque")]
pub mod opaque;
mod padding;
pub mod pairing;
mod passphrase;
mod protection_key;
mod recovery;
mod secret;
mod server;
mod session;
pub mod shamir;
mod signing;
mod state_key;
pub mod typed;
#[cfg(test)]
mod vectors;
mod wallet_key;

pub use aliases::*;
pub use code::{CodeError, CodeText};
pub use device_keys::DeviceKeys;
pub use error::CryptoError;
pub use local::LocalKey;
pub use member_keys::{MemberKeys, SoftwareMember, check_member};
pub use protection_key::ProtectionKey;
pub use recovery::{RecoveryCode, RevokerCode};
pub use secret::{Secret32, SecretArray};
#[cfg(not(target_family = "wasm"))]
pub use server::RootKey;
pub use server::{DataKey, EpochKey, FileCipher, KeyringError, OuterPlace, ServerKeyring};
pub use session::{Session, SessionRefused};
pub use signing::{
    SignatureRefused, sign_challenge, sign_head, sign_link, verify_challenge, verify_head,
    verify_link,
};
pub use state_key::StateKey;
pub use wallet_key::WalletKey;
