//! Finds and verifies the wallet of a member that is no device: a recovery code or passphrase, or a revoker.

use crypto::{MemberKeys, es256::SoftwareKey};
use sync::random::rng;
use sync::restored::preview;
use sync::verify::{Received, Verified, verify};
use types::{Commit, LinkPayload, Member, SignedLink, WalletId};

use super::restored::{continue_pull, send_continuation};
use crate::client::Client;
use crate::error::{Refusal, Result, Usage, Violation};
use crate::fetch;
use crate::keys::Signer;
use crate::session::Session;

/// The wallet of a code, with its present members.
pub(super) struct Opened {
    session: Session,
    pub(super) verified: Verified,
    /// After a restore: the commit that leads to `verified`. It is not sent yet.
    continuation: Option<Commit>,
}

impl Opened {
    async fn read(client: &Client, session: Session, code: &Signer) -> Result<Self> {
        let stored = match fetch::pull(client, &session, &fetch::request(&session, None)).await {
            // Only the journal of a lost cluster knows the wallet.
            Err(error) if error.is_not_found() => None,
            stored => Some(stored?),
        };
        let covered = stored.as_ref().map_or(0, |stored| stored.head.head().links);
        let links = fetch::links(client, &session, covered).await?;
        let (received, continuation) = match stored {
            Some(stored) if links.is_empty() => (stored, None),
            stored => {
                let next = continue_pull(session.wallet, stored.as_ref(), links, code)?;
                (preview(stored, &next), Some(next))
            }
        };
        Ok(Self { verified: verify_as(code, session.wallet, &received)?, session, continuation })
    }

    /// Whether the cluster has links that its head does not cover.
    pub(super) fn is_restored(&self) -> bool {
        self.continuation.is_some()
    }

    /// Returns a state that the cluster has. After a restore, commits the journal's links first.
    pub(super) async fn commit(self, client: &Client, code: &Signer) -> Result<Verified> {
        let Self { session, verified, continuation } = self;
        let Some(continuation) = continuation else { return Ok(verified) };
        send_continuation(client, &continuation, "").await?;
        let received = fetch::pull(client, &session, &fetch::request(&session, None)).await?;
        verify_as(code, session.wallet, &received)
    }
}

/// Finds and verifies the only wallet of a code, or the `chosen` one. Changes nothing.
pub(super) async fn open_by_code(
    client: &Client,
    code: &Signer,
    chosen: Option<WalletId>,
) -> Result<Opened> {
    let key = SoftwareKey::generate(&mut rng());
    let mut found = Vec::new();
    for session in client.open_sessions(code, None, key).await? {
        if chosen.is_none_or(|chosen| session.wallet == chosen) {
            found.push(Box::pin(Opened::read(client, session, code)).await?);
        }
    }
    let ids: Vec<_> = found.iter().map(|found| found.session.wallet).collect();
    match (found.pop(), found.len()) {
        (Some(wallet), 0) => Ok(wallet),
        (None, _) => Err(Refusal::NoWalletForCode.into()),
        _ => Err(Usage::SeveralWallets(ids).into()),
    }
}

fn verify_as(code: &Signer, wallet: WalletId, received: &Received) -> Result<Verified> {
    let verified = verify(wallet, None, &[], code, received)?;
    if !signed_itself_in(code.member(), &verified.links) {
        return Err(Violation::ForgedCode.into());
    }
    Ok(verified)
}

/// Whether a link adds exactly this member and carries its signature. The caller has already verified the signatures
/// of all links.
fn signed_itself_in(member: &Member, links: &[SignedLink]) -> bool {
    let id = member.id();
    links.iter().any(|link| {
        let adds = match &link.link().payload {
            LinkPayload::Genesis(genesis) => genesis.members.contains(member),
            LinkPayload::Add(add) => add.member == *member,
            _ => false,
        };
        adds && link.signatures().iter().any(|signature| signature.member == id)
    })
}
