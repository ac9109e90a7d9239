//! Opens the encrypted key files of this node.

use kms::{KeyFile, Protection, UnlockError};
use types::Secret;

use super::AdminService;
use crate::auth::operator::Operator;
use crate::error::{Result, ServiceError};

impl AdminService {
    /// Opens the key files that have this key-file passphrase.
    pub async fn unlock(&self, operator: &Operator, passphrase: Secret) -> Result<()> {
        let unlock = move |file: &KeyFile| file.unlock(&passphrase).map(|()| 0);
        self.open_files(operator, Protection::Passphrase, unlock).await.map(drop)
    }

    /// Adds a share, or with an empty one discards those that have arrived. Returns how many are missing.
    pub async fn unlock_share(&self, operator: &Operator, share: Secret) -> Result<u32> {
        if share.is_empty() {
            self.cx.keyring.key_files().for_each(KeyFile::discard_shares);
            return Ok(0);
        }
        self.open_files(operator, Protection::Shares, move |file| file.add_share(&share)).await
    }

    /// Tries every file with this protection, and succeeds if one accepts the secret.
    async fn open_files(
        &self,
        operator: &Operator,
        protection: Protection,
        open: impl Fn(&KeyFile) -> Result<u32, UnlockError> + Send + 'static,
    ) -> Result<u32> {
        let _permit = self.unlocking.acquire().await;
        let keyring = &self.cx.keyring;
        let files: Vec<_> =
            keyring.key_files().filter(|file| file.protection == protection).cloned().collect();
        let opened =
            tokio::task::spawn_blocking(move || files.iter().map(open).reduce(Result::or)).await;
        let missing = match opened.map_err(|error| ServiceError::broken("unlock", &error))? {
            Some(Ok(missing)) => missing,
            Some(Err(UnlockError::Passphrase)) => return Err(ServiceError::Passphrase),
            Some(Err(error @ UnlockError::Unreadable(_))) => {
                return Err(ServiceError::broken("unlock", &error));
            }
            Some(Err(error)) => return Err(ServiceError::Refused(error.to_string())),
            None => {
                let secret =
                    if protection == Protection::Shares { "shares" } else { "a passphrase" };
                let problem = format!("this node's epoch key opens without {secret}");
                return Err(ServiceError::Refused(problem));
            }
        };
        if missing == 0 {
            self.keys.refresh_epochs();
            keyring.open_epochs().await?;
            tracing::info!(operator = operator.name, "unlocked");
        }
        Ok(missing)
    }
}
