//! Sends the commits that continue a restored wallet. [`sync::restored`] explains them.

use crypto::MemberKeys;
use sync::restored::{continuation, continuation_of_tip};
use sync::verify::{Received, authenticate, verify_tip};
use types::{Commit, LinkPayload, MemberKind, SignedLink, WalletId};

use crate::client::commit::Method;
use crate::clock;
use crate::error::Result;
use crate::wallet::Wallet;
use crate::wallet::exchange::submit::{Policy, Submission};

/// Note with the number of the link that added the lost recovery passphrase.
const LOST_PASSPHRASE: &str = "lost passphrase";

/// The number of the last of these links that adds a recovery passphrase.
pub(super) fn last_passphrase(links: &[SignedLink]) -> Option<u32> {
    links.iter().rev().map(SignedLink::link).find_map(|link| match &link.payload {
        LinkPayload::Add(add) if add.member.kind() == MemberKind::Passphrase => Some(link.n),
        _ => None,
    })
}

/// The continuation of a whole pull. `stored` is `None` if the cluster has no head.
pub(in crate::wallet) fn continue_pull(
    wallet: WalletId,
    stored: Option<&Received>,
    links: Vec<SignedLink>,
    signer: &dyn MemberKeys,
) -> Result<Commit> {
    if let Some(brief) = stored.filter(|stored| stored.lacks_records()) {
        let tip = verify_tip(wallet, None, brief)?;
        return Ok(continuation_of_tip(&tip, links, signer, clock::now_s())?);
    }
    let known = stored.map(|stored| authenticate(wallet, stored)).transpose()?;
    Ok(continuation(known.as_ref(), links, signer, clock::now_s())?)
}

impl Wallet {
    /// Sends a continuation. Also succeeds if another member has moved the head first, so the caller pulls next.
    pub(in crate::wallet) async fn send_continuation(
        &mut self,
        mut commit: Commit,
        token: &str,
    ) -> Result<()> {
        let submission = Submission::new(&self.client, Policy::IMMEDIATE);
        let sent =
            self.submit(&mut commit, Method::Heal { token, is_whole: false }, &submission).await?;
        sent.into_result().or_else(|error| match error.refusal_code() {
            Some("conflict" | "exists") => Ok(()),
            // No genesis follows the first head of another member.
            Some("link_refused") if commit.head.head().seq == 1 => Ok(()),
            _ => Err(error),
        })
    }

    /// Whether the recovery that returned this wallet found it restored from a backup. Devices that were in use since
    /// may have later changes, which [`Wallet::heal`] returns.
    pub fn was_restored(&self) -> bool {
        self.was_restored
    }

    /// The link of a recovery passphrase that this device has returned to a restored cluster. The passphrase also needs
    /// the cluster's record of it, which is as old as the link, and which no device has.
    pub(in crate::wallet) fn lost_passphrase(&self) -> Result<Option<u32>> {
        Ok(self.local.note::<Option<u32>>(LOST_PASSPHRASE)?.flatten())
    }

    pub(super) fn set_lost_passphrase(&self, link: Option<u32>) -> Result<()> {
        Ok(self.local.set_note(LOST_PASSPHRASE, &link)?)
    }

    /// Pulls the present members, before a change that depends on them. Completes a revocation in progress first.
    pub(in crate::wallet) async fn refresh_members(&mut self) -> Result<()> {
        self.finish_revocation().await?;
        self.refresh().await?;
        if self.commit_journal().await? {
            self.refresh().await?;
        }
        Ok(())
    }

    /// Commits the links that the cluster has beyond the known head. Returns whether there are any.
    pub(in crate::wallet) async fn commit_journal(&mut self) -> Result<bool> {
        let links = self.fetch_links(self.known()?.membership.links()).await?;
        if links.is_empty() {
            return Ok(false);
        }
        let commit = continuation(self.known.as_deref(), links, self.reader(), clock::now_s())?;
        self.send_continuation(commit, "").await.map(|()| true)
    }
}
