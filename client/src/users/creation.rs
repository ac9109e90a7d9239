//! Creates the wallet of a user, exactly once for any number of calls and crashes.
//!
//! The keys and the encrypted recovery code are stored first, as a draft. Then the cluster gets the wallet, and the
//! draft is confirmed. A call that finds a draft confirms it if its wallet exists, and replaces it otherwise. No caller
//! sees the code of a draft or writes to its wallet, so a replaced draft loses nothing.

use std::time::Duration;

use rand::RngExt;
use sync::random::rng;

use super::{Result, UserRow, Users};
use crate::error::{ClientError, Refusal};
use crate::place::Storage;
use crate::runtime::sleep;
use crate::wallet::CreateOptions;

/// The pauses in which another instance can complete its draft. Without them, two would keep replacing each other's.
const PAUSES_MS: [u64; 3] = [50, 250, 1_000];

impl Users {
    /// Returns the user's row, and whether this call has created the wallet.
    pub(super) async fn find_or_create(&self, user: &str, token: &str) -> Result<(UserRow, bool)> {
        if let Some(row) = self.row(user).await?.filter(|row| row.is_created) {
            return Ok((row, false));
        }
        let _slot = self.lock_slot(user).await?;
        loop {
            match self.row(user).await? {
                Some(row) if row.is_created => return Ok((row, false)),
                Some(draft) if self.has_arrived(user, &draft).await? => {
                    let row = UserRow { is_created: true, ..draft.clone() };
                    self.swap(user, Some(&draft), &row).await?;
                }
                abandoned => {
                    if let Some(row) = self.try_create(user, abandoned, token).await? {
                        return Ok((row, true));
                    }
                }
            }
        }
    }

    async fn has_arrived(&self, user: &str, draft: &UserRow) -> Result<bool> {
        let (state, key) = (draft.saved_state()?, self.key_of(draft)?);
        for pause in PAUSES_MS.map(Duration::from_millis) {
            sleep(pause.min(self.0.client.deadline().left() / 8)).await;
            match self.load(user, &state, key).await {
                Err(ClientError::Refused(Refusal::NotActive(_))) => {}
                loaded => return Ok(loaded.map(|_| true)?),
            }
        }
        Ok(false)
    }

    /// Returns `None` if another call has stored another wallet.
    async fn try_create(
        &self,
        user: &str,
        abandoned: Option<UserRow>,
        token: &str,
    ) -> Result<Option<UserRow>> {
        let key = &self.0.keys[0];
        let mut options = CreateOptions::new("back end", key.protection.clone());
        (options.registration_token, options.region) = (token.to_owned(), self.0.options.region);
        let new = self.0.client.new_wallet(Storage::Memory, options).await?;
        let code = new.codes().and_then(|codes| codes.recovery.as_ref());
        let draft = UserRow {
            revision: rng().random::<u32>().into(),
            is_created: false,
            key_id: key.id.clone(),
            state: new.save_for(user.as_bytes())?.as_bytes().to_vec(),
            code: code.map(|code| key.codes.encrypt_code(&mut rng(), user, code)),
        };
        if !self.swap(user, abandoned.as_ref(), &draft).await? {
            return Ok(None);
        }

        let wallet = new.create().await?;
        let row = UserRow { is_created: true, ..draft.clone() };
        let mut stored = draft.clone();
        while stored.saved_state()?.wallet() == wallet.id() {
            if stored.is_created {
                return Ok(Some(stored));
            }
            if self.swap(user, Some(&stored), &row).await? {
                return Ok(Some(row));
            }
            let Some(changed) = self.row(user).await? else { return Ok(None) };
            stored = changed;
        }
        if let Some(code) = self.code_of(user, &draft)?
            && let Err(error) = wallet.erase(&code).await
        {
            tracing::warn!(wallet = %wallet.id(), %error, "unused wallet not erased");
        }
        Ok(None)
    }
}
