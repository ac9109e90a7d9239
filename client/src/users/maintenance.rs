//! The rare calls for a user: recovery codes, erasure, key rotation and restores. Instances keep serving meanwhile.

use crypto::RecoveryCode;
use sync::random::rng;

use super::{Result, UserRow, Users, UsersError};
use crate::error::{ClientError, Usage, state::ALTERED};

/// The heads of a wallet that has lost changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LostHeads {
    /// The number of the head that was stored.
    pub stored: u64,
    /// The number of the head that the cluster has.
    pub accepted: u64,
}

impl Users {
    /// Returns the recovery code of a user's wallet, unless it was forgotten.
    pub async fn recovery_code(&self, user: &str) -> Result<Option<RecoveryCode>> {
        self.call("recovery_code", async { self.code_of(user, &self.created_row(user).await?) })
            .await
    }

    /// Removes the recovery code from the row. Call it once the owner has the code.
    pub async fn forget_recovery_code(&self, user: &str) -> Result<()> {
        let forget = |row: &UserRow| match row.is_created {
            true => Ok(UserRow { code: None, ..row.clone() }),
            false => Err(UsersError::NoSuchUser),
        };
        self.call("forget_recovery_code", self.change(user, forget)).await
    }

    /// Protects the row with [`UsersOptions::key`](super::UsersOptions::key). Needs no cluster.
    pub async fn rotate_key(&self, user: &str) -> Result<()> {
        self.call("rotate_key", self.change(user, |row| self.with_first_key(user, row))).await
    }

    /// Binds the state to the user in whose row it stands, as [`SavedState::bind`](crate::SavedState::bind) describes.
    pub async fn bind(&self, user: &str) -> Result<()> {
        let bind = |row: &UserRow| {
            let protection = &self.key_of(row)?.protection;
            Ok(row.with_state(&row.saved_state()?.bind(protection, user.as_bytes())?))
        };
        self.call("bind_user", self.change(user, bind)).await
    }

    /// Returns this instance's copy to a restored cluster, as [`SharedWallet::heal`](crate::SharedWallet::heal) does.
    /// Returns `false` if the instance does not have the wallet open.
    pub async fn heal(&self, user: &str, merges_fork: bool) -> Result<bool> {
        self.call("heal_user", async {
            let Some(wallet) = self.cached_wallet(user).await else { return Ok(false) };
            wallet.heal(&self.0.options.registration_token, merges_fork).await?;
            Ok(true)
        })
        .await
    }

    /// Accepts the wallet as a restored cluster has it, and gives up later changes. All instances load it again.
    pub async fn accept_restore(&self, user: &str) -> Result<Option<LostHeads>> {
        self.call("accept_restore", async {
            loop {
                let row = self.created_row(user).await?;
                let (key, stored) = (self.key_of(&row)?, row.saved_state()?);
                let mut loaded = self.load(user, &stored, key).await;
                let is_lost =
                    loaded.as_ref().is_err_and(|error| matches!(error.code(), "rollback" | "fork"));
                if is_lost {
                    loaded = self.load(user, &stored.forget_head(&key.protection)?, key).await;
                }
                // Also if the cluster agrees with the row, because an instance may have seen a head that it did not store.
                let accepted = loaded?.save()?;
                if self.revise(user, &row, row.with_state(&accepted)).await? {
                    return Ok(is_lost
                        .then(|| LostHeads { stored: stored.seq(), accepted: accepted.seq() }));
                }
            }
        })
        .await
    }

    /// Erases a user's wallet for good, and returns the certificate. Delete the row afterwards. It needs the `code` if
    /// the row has none, unless the wallet is erased already.
    pub async fn erase(&self, user: &str, code: Option<&RecoveryCode>) -> Result<String> {
        const NO_CODE: Usage = Usage::Invalid(
            "the row has no recovery code: give the code, or let the owner erase the wallet",
        );
        self.call("erase_user", async {
            let row = self.created_row(user).await?;
            let (state, stored) = (row.saved_state()?, self.code_of(user, &row)?);
            self.evict(user);
            match self.0.client.erasure_certificate(state.wallet()).await {
                Err(error) if error.is_not_found() => {}
                certificate => return Ok(certificate?),
            }
            let code = code.or(stored.as_ref()).ok_or(ClientError::from(NO_CODE))?;
            self.load(user, &state, self.key_of(&row)?).await?.erase(code).await?;
            Ok(self.0.client.erasure_certificate(state.wallet()).await?)
        })
        .await
    }

    /// Fails for the row of another user.
    pub(super) fn code_of(&self, user: &str, row: &UserRow) -> Result<Option<RecoveryCode>> {
        let key = self.key_of(row)?;
        row.saved_state()?.bind(&key.protection, user.as_bytes())?;
        let Some(encrypted) = &row.code else { return Ok(None) };
        let code = key.codes.open_code(user, encrypted);
        Ok(Some(code.map_err(|_| ClientError::from(ALTERED))?))
    }

    fn with_first_key(&self, user: &str, row: &UserRow) -> Result<UserRow> {
        let (old, new) = (self.key_of(row)?, &self.0.keys[0]);
        if old.id == new.id {
            return Ok(row.clone());
        }
        let state = row.saved_state()?.with_protection(&old.protection, &new.protection)?;
        let code =
            self.code_of(user, row)?.map(|code| new.codes.encrypt_code(&mut rng(), user, &code));
        Ok(UserRow { key_id: new.id.clone(), code, ..row.with_state(&state) })
    }

    async fn change(&self, user: &str, change: impl Fn(&UserRow) -> Result<UserRow>) -> Result<()> {
        loop {
            let row = self.row(user).await?.ok_or(UsersError::NoSuchUser)?;
            let changed = change(&row)?;
            if changed == row || self.revise(user, &row, changed).await? {
                return Ok(());
            }
        }
    }

    async fn revise(&self, user: &str, old: &UserRow, new: UserRow) -> Result<bool> {
        self.swap(user, Some(old), &UserRow { revision: old.revision.wrapping_add(1), ..new }).await
    }
}
