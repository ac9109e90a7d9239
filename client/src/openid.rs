//! The wallet's side of OpenID4VCI 1.0, and HTTP with issuers, verifiers and edges. Nothing here touches a wallet.
//!
//! An [`Offer`] becomes a [`Grant`], by its pre-authorized code or by a login. A grant gives batches of credentials, and
//! its refresh token gives the next grant. Callers store grants, sources, copies and deferrals as JSON, so the names of
//! their fields are a stored format.
//!
//! Not supported: signed metadata, proofs other than `jwt` with ES256, and notifications.

mod agent;
mod clocks;
mod encryption;
mod error;
mod grant;
mod issuance;
mod keys;
mod login;
mod metadata;
#[cfg(not(target_family = "wasm"))]
mod native;
mod offer;
mod remedy;
mod replay;
mod web;

pub(crate) use agent::{Agent, TIMEOUT};
pub use error::HolderError;
pub(crate) use grant::{DEFAULT_CLIENT_ID, Grant};
pub(crate) use issuance::{Copy, Deferred, Issued, Order};
pub(crate) use keys::Key;
pub use keys::{Attester, KeyRequest};
pub use login::Authorization;
pub use metadata::Offered;
pub(crate) use metadata::{Metadata, Registration, ReusePolicy, Source};
pub use offer::{Offer, TransactionCode};
pub(crate) use remedy::Remedy;
pub use replay::replay_issuance;
pub use web::Http;
pub(crate) use web::{check_link, form, get, post_form, success};

#[cfg(test)]
mod tests;
