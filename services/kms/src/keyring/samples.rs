//! Tries this node's seals on data keys of a backup, which has a list of epochs of its own.
//!
//! A failure here says nothing about the health of a seal, and changes no key of the node.

use types::{Ciphertext, WalletId, WrappedKey};

use super::{KeyError, Keyring, Result};
use crate::{Epochs, ProviderError};

impl Keyring {
    /// Whether a cluster with these seals and this list of epochs could open the data key.
    pub async fn try_open(
        &self,
        epochs: &Epochs,
        wallet: WalletId,
        wrapped: &Ciphertext,
    ) -> Result<()> {
        let foreign = || KeyError::of_seal(&self.seals().join(", "), ProviderError::DoesNotOpen);
        let WrappedKey { epoch: number, parts } =
            WrappedKey::parse(wrapped).map_err(|_| foreign())?;
        if epochs.current().is_none() {
            let key = self.first_key()?;
            if key.epoch() != number {
                return Err(KeyError::UnknownEpoch(number));
            }
            return key.open(&wallet, wrapped.as_bytes()).map(drop).map_err(|_| foreign());
        }
        let mut failure = KeyError::UnknownEpoch(number);
        let Some(epoch) = epochs.live().find(|epoch| epoch.name.epoch == number) else {
            return Err(failure);
        };
        for ((name, _), part) in epoch.seals.iter().zip(parts).filter(|(_, part)| !part.is_empty())
        {
            let opened = async {
                let opened = self.seal(name)?.provider.unwrap(&epoch.name, wallet, part).await;
                opened.map_err(|error| KeyError::of_seal(name, error))
            };
            match opened.await {
                Ok(_) => return Ok(()),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}
