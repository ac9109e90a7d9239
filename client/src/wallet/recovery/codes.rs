//! Replaces the recovery code. The user sees a code before the cluster accepts it, so an accepted code cannot be lost
//! on the way to the screen.

use std::sync::Arc;

use crypto::{RecoveryCode, SoftwareMember};
use sync::random::rng;

use super::keep::Keep;
use super::replacement::replace;
use crate::error::Result;
use crate::wallet::exchange::Exchange;
use crate::wallet::members::ownership::check_code;

/// The secret that permits a new recovery code.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Authority<'a> {
    /// The present recovery code.
    Code(&'a RecoveryCode),
    /// The recovery passphrase, for an owner who has lost the code.
    #[cfg(feature = "passphrase")]
    Passphrase(&'a super::passphrase::PassphraseAccess),
}

/// Replaces the recovery code, and ends the access that the old one has granted. The revoker code on paper stays,
/// because it is as old as the wallet. See [`crate::SharedWallet::try_renew_code`].
pub(crate) async fn renew_code<E>(
    exchange: &mut Exchange,
    authority: Authority<'_>,
    keep: &Keep,
    announce: impl FnOnce(&RecoveryCode) -> Result<(), E>,
) -> Result<Result<(), E>> {
    let signer: Arc<SoftwareMember> = match authority {
        Authority::Code(code) => code.member_keys().into(),
        #[cfg(feature = "passphrase")]
        Authority::Passphrase(access) => access.member.clone(),
    };
    check_code(exchange, &signer).await?;
    keep.check(&exchange.known()?.membership)?;

    let new = RecoveryCode::generate(&mut rng());
    if let Err(error) = announce(&new) {
        return Ok(Err(error));
    }
    replace(exchange, &signer, &new.member_keys(), keep).await.map(Ok)
}
