//! Exchanges the bearer token of an identity provider, once, for a session that is bound to the caller's key.
//!
//! The session is a temporary register that names the key for the token. It never changes and is not encrypted, so a
//! node that is locked or has no majority still accepts a session that it knows.

use store::formats::REGISTER_LEVEL;
use store::rows::Retention;
use types::{GroupId, Secret};

use super::Authenticator;
use crate::error::{AccessError, Result};
use crate::registers::{IN_CLEAR, Loaded, register_id};

/// Largest age of a token at its exchange. Entra ID dates its tokens five minutes back.
const EXCHANGE_S: u64 = 900;
/// Largest age of a token in a session. A temporary register lasts at least so long.
const SESSION_S: u64 = 3600;

impl Authenticator {
    /// Checks that the token with this digest belongs to this key, and binds it if it belongs to none yet.
    pub(crate) async fn bind_token(
        &self,
        token: &[u8; 32],
        age_s: u64,
        key: &[u8; 32],
    ) -> Result<()> {
        let refuse =
            |reason: &str| Err(AccessError::Token(format!("{reason}; log in again")).into());
        if age_s >= SESSION_S {
            return refuse("the session of a bearer token lasts an hour");
        }
        let id = register_id("bearer token", token);
        let mut bound = self.cx.node.replica(GroupId::PUBLIC)?.temporary_register(id)?;
        if bound.is_none() {
            if age_s < EXCHANGE_S {
                self.cx.node.require_level(REGISTER_LEVEL).await?;
                let none =
                    Loaded { id, version: 0, is_permanent: false, value: Secret::new(Vec::new()) };
                self.registers.swap_in_clear(&none, key, Retention::Temporary).await?;
            }
            bound = self.cx.read(GroupId::PUBLIC).await?.temporary_register(id)?;
        }
        match bound {
            Some(bound) if bound.value.as_bytes().strip_prefix(&IN_CLEAR) == Some(key) => Ok(()),
            Some(_) => refuse("the bearer token was exchanged already, with another key"),
            None => refuse("a bearer token is exchanged only within 15 minutes of its issue"),
        }
    }
}
