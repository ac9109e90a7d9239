//! Recovery and revoker codes. The user sees a code before the cluster accepts it, so an accepted code cannot be lost
//! on the way to the screen.

use std::ops::Deref;

use crypto::{CodeText, MemberKeys, RecoveryCode, RevokerCode, SoftwareMember};
use futures::future::BoxFuture;
use sync::draft::{Chain, RecordChanges};
use sync::random::rng;
use types::{MemberId, MemberKind, MemberState, Secret};

use crate::error::{Refusal, Result};
use crate::wallet::api::handles::{Members, RecoverySecrets};
use crate::wallet::exchange::submit::Policy;
use crate::wallet::{Device, Keep, Wallet};

/// Codes that the user must write down now. The SDK deletes them once the cluster has confirmed the wallet.
pub struct Codes {
    /// Recovers the wallet. `None` if the user declined a recovery code.
    pub recovery: Option<RecoveryCode>,
    /// Can revoke devices and nothing else.
    pub revoker: Option<RevokerCode>,
}

impl Codes {
    /// Encodes the codes as two lines: recovery code, revoker code. A missing code is an empty line.
    pub(in crate::wallet) fn to_lines(&self) -> Secret {
        let recovery = self.recovery.as_ref().map(RecoveryCode::reveal);
        let revoker = self.revoker.as_ref().map(RevokerCode::reveal);
        let [recovery, revoker] =
            [&recovery, &revoker].map(|code| code.as_ref().map_or("", CodeText::as_str));
        Secret::new([recovery, "\n", revoker, "\n"].concat().into_bytes())
    }

    /// Parses the output of [`Codes::to_lines`].
    pub(in crate::wallet) fn from_lines(lines: &Secret) -> Option<Self> {
        let mut lines = std::str::from_utf8(lines.expose()).ok()?.lines();
        let recovery = lines.next()?;
        let revoker = lines.next()?;
        let recovery = (!recovery.is_empty()).then(|| RecoveryCode::parse(recovery));
        let revoker = (!revoker.is_empty()).then(|| RevokerCode::parse(revoker));
        Some(Self { recovery: recovery.transpose().ok()?, revoker: revoker.transpose().ok()? })
    }
}

/// The secret that permits a new recovery code.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Authority<'a> {
    /// The present recovery code.
    Code(&'a RecoveryCode),
    /// The recovery passphrase, for an owner who has lost the code.
    #[cfg(feature = "passphrase")]
    Passphrase(&'a crate::wallet::PassphraseAccess),
}

impl RecoverySecrets<'_> {
    /// Replaces the recovery code, and ends the access that the old one has granted.
    ///
    /// Calls `announce` with the new code. A single commit then adds it and changes the wallet key. That commit revokes
    /// the old code, the passphrase, the binding to an account, and the devices of [`Members::admitted_by_code`] that
    /// `keep` does not name. The revoker code on paper stays, because it is as old as the wallet.
    ///
    /// Fails with [`Refusal::NotActive`] if `authority` or a device to keep is no active member; otherwise like
    /// [`Wallet::push`].
    pub async fn renew_code(
        &mut self,
        authority: Authority<'_>,
        keep: &Keep,
        announce: impl FnOnce(&RecoveryCode),
    ) -> Result<()> {
        let announce = |code: &RecoveryCode| {
            announce(code);
            Ok(())
        };
        self.try_renew_code(authority, keep, announce).await?
    }

    /// Like [`Self::renew_code`], but changes nothing if `announce` fails. The inner result is that of `announce`.
    pub async fn try_renew_code<E>(
        &mut self,
        authority: Authority<'_>,
        keep: &Keep,
        announce: impl FnOnce(&RecoveryCode) -> Result<(), E>,
    ) -> Result<Result<(), E>> {
        let signer: std::sync::Arc<SoftwareMember> = match authority {
            Authority::Code(code) => code.member_keys().into(),
            #[cfg(feature = "passphrase")]
            Authority::Passphrase(access) => access.member.clone(),
        };
        self.wallet.check_code(&signer).await?;
        keep.check(&self.wallet.known()?.membership)?;
        let new = RecoveryCode::generate(&mut rng());
        if let Err(error) = announce(&new) {
            return Ok(Err(error));
        }
        self.replace(&signer, &new.member_keys(), keep).await.map(Ok)
    }

    /// Adds a recovery code or passphrase with the authority of `signer`, and revokes the members that it replaces.
    pub(in crate::wallet) fn replace<'a>(
        &'a mut self,
        signer: &'a SoftwareMember,
        new: &'a SoftwareMember,
        keep: &'a Keep,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let kind = new.member().kind();
            // A new code, a member by then, signs the revocations, because a code cannot revoke itself.
            let revoker = if kind == MemberKind::RecoveryCode { new } else { signer };
            let next = |wallet: &mut Wallet| {
                let key = wallet.newest_key(&wallet.links()?)?;
                let known = wallet.known()?;
                let replaced = known.membership.active_members().filter(|old| replaces(kind, old));
                let mut leaving: Vec<MemberId> = replaced.map(|state| state.id).collect();
                let devices =
                    wallet.members().admitted_by_code()?.into_iter().map(|device| device.id);
                leaving.extend(devices.filter(|id| !keep.keeps(id)));
                let mut chain = Chain::of(known);
                let key = key.map_or_else(|| chain.rotate(signer, None), Ok)?;
                chain.add(&[signer, new], new.member(), &key)?;
                leaving.into_iter().try_for_each(|id| chain.revoke(revoker, id))?;
                chain.rotate(&wallet.member, Some(&key))?;
                wallet.draft(chain, RecordChanges::default()).map(Some)
            };
            self.wallet.commit(Policy::MERGING, next).await?;
            self.wallet.mend_keys().await;
            Ok(())
        })
    }
}

impl<W: Deref<Target = Wallet>> Members<W> {
    /// The other active devices that the present recovery code or passphrase has added, and those that they have
    /// paired. Any holder of the code may own them.
    pub fn admitted_by_code(&self) -> Result<Vec<Device>> {
        let members = &self.wallet.known()?.membership;
        let codes = members
            .active_members()
            .filter(|state| state.member.kind() == MemberKind::RecoveryCode);
        let Some(since) = codes.map(|state| state.added).min() else { return Ok(Vec::new()) };
        let secrets = members.members().iter().filter(|state| {
            state.member.kind() != MemberKind::Device && (state.is_active() || state.added >= since)
        });
        self.added_by(secrets.map(|state| state.id).collect())
    }
}

impl Wallet {
    /// Checks that a recovery code or passphrase is active.
    pub(in crate::wallet) fn check_code<'a>(
        &'a mut self,
        old: &'a SoftwareMember,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.refresh_members().await?;
            if self.known()?.membership.active(&old.id()).is_none() {
                return Err(Refusal::NotActive(old.id()).into());
            }
            Ok(())
        })
    }
}

/// Whether a new member of this kind ends an old one. Only a code adds passphrases, and revokers after the genesis.
fn replaces(new: MemberKind, old: &MemberState) -> bool {
    match old.member.kind() {
        MemberKind::Device => false,
        MemberKind::Passphrase => true,
        MemberKind::RecoveryCode => new == MemberKind::RecoveryCode,
        MemberKind::Revoker => new == MemberKind::RecoveryCode && old.added > 0,
    }
}
