//! Recovery and revoker codes. The user sees a code before the cluster accepts it, so an accepted code cannot be lost
//! on the way to the screen.

use futures::future::BoxFuture;
use seal::{CodeText, MemberKeys, RecoveryCode, RevokerCode, SoftwareMember};
use sync::draft::{Chain, RecordChanges};
use sync::random::rng;
use types::{MemberKind, Secret};

use super::Wallet;
use crate::error::{Refusal, Result};

/// Codes that the user must write down now. The SDK deletes them once the cluster has confirmed the wallet.
pub struct Codes {
    /// Recovers the wallet. `None` if the user declined a recovery code.
    pub recovery: Option<RecoveryCode>,
    /// Can revoke devices and nothing else.
    pub revoker: Option<RevokerCode>,
}

impl Codes {
    /// Encodes the codes as two lines: recovery code, revoker code. A missing code is an empty line.
    pub(super) fn to_lines(&self) -> Secret {
        let recovery = self.recovery.as_ref().map(RecoveryCode::reveal);
        let revoker = self.revoker.as_ref().map(RevokerCode::reveal);
        let [recovery, revoker] =
            [&recovery, &revoker].map(|code| code.as_ref().map_or("", CodeText::as_str));
        Secret::new([recovery, "\n", revoker, "\n"].concat().into_bytes())
    }

    /// Parses the output of [`Codes::to_lines`].
    pub(super) fn from_lines(lines: &Secret) -> Option<Self> {
        let mut lines = std::str::from_utf8(lines.expose()).ok()?.lines();
        let (recovery, revoker) = (lines.next()?, lines.next()?);
        let recovery = (!recovery.is_empty()).then(|| RecoveryCode::parse(recovery));
        let revoker = (!revoker.is_empty()).then(|| RevokerCode::parse(revoker));
        Some(Self { recovery: recovery.transpose().ok()?, revoker: revoker.transpose().ok()? })
    }
}

impl Wallet {
    /// Replaces the recovery code. Calls `announce` with the new code, and then adds it, revokes the old one and
    /// changes the wallet key in a single commit. After that the old code is useless. Fails with
    /// [`Refusal::NotActive`] if `old` is not the wallet's recovery code; otherwise like [`Wallet::push`].
    pub async fn replace_recovery_code(
        &mut self,
        old: &RecoveryCode,
        announce: impl FnOnce(&RecoveryCode),
    ) -> Result<()> {
        let old = old.member_keys();
        self.check_code(&old).await?;
        let new = RecoveryCode::generate(&mut rng());
        announce(&new);
        self.replace(old, new.member_keys()).await
    }

    /// Checks that a recovery code is active.
    pub(super) fn check_code<'a>(
        &'a mut self,
        old: &'a SoftwareMember,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.finish_revocation().await?;
            self.refresh().await?;
            if self.known()?.membership.active(&old.id()).is_none() {
                return Err(Refusal::NotActive(old.id()).into());
            }
            Ok(())
        })
    }

    /// Adds a code or a passphrase with the authority of the code `old`, and revokes the others of its kind.
    pub(super) fn replace(
        &mut self,
        old: SoftwareMember,
        new: SoftwareMember,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let next = |wallet: &mut Self| {
                let mut chain = Chain::of(wallet.known()?);
                let key = wallet.wallet_key()?;
                chain.add(&[&old, &new], new.member(), &key)?;
                let mut codes: Vec<_> = chain.membership.active_members().cloned().collect();
                codes.retain(|state| state.member.kind() == new.member().kind());
                // A new code, a member by now, signs the revocation, because a code cannot revoke itself.
                let signer =
                    if new.member().kind() == MemberKind::RecoveryCode { &new } else { &old };
                for code in codes.iter().filter(|state| state.id != new.id()) {
                    chain.revoke(signer, code.id)?;
                }
                chain.rotate(&wallet.member, Some(&key))?;
                wallet.draft(chain, RecordChanges::default()).map(Some)
            };
            self.commit(true, next).await.map(drop)
        })
    }
}
