//! Finds and verifies the wallet of a member that is no device: a recovery code or passphrase, or a revoker.

use std::sync::Arc;

use crypto::{MemberKeys, es256::SoftwareKey};
use sync::random::rng;
use sync::restored::preview;
use sync::verify::{Received, Tip, Verified, verify, verify_tip};
use types::prefer::Prefer;
use types::{Commit, LinkPayload, Member, SignedLink, WalletId};

use crate::client::Client;
use crate::error::{Refusal, Result, Usage, Violation};
use crate::fetch::{self, FOR_CONTROL, Held};
use crate::keys::Signer;
use crate::local::Local;
use crate::place::Place;
use crate::session::Session;
use crate::wallet::audit::compare::HeadCode;
use crate::wallet::exchange::Exchange;
use crate::wallet::exchange::ancestry::head_in;
use crate::wallet::exchange::control::Ahead;
use crate::wallet::exchange::journal::continue_pull;
use crate::wallet::exchange::steps::run_blocking;

/// Reads wallets as a code.
#[derive(Clone)]
pub(crate) struct CodeReader {
    pub(crate) client: Client,
    pub(crate) code: Signer,
    /// Every pull must contain this head.
    pub(super) oldest: Option<HeadCode>,
}

/// The wallet of a code, with its present members. Its head and links are verified, and its records not yet.
pub(crate) struct Opened {
    pub(crate) session: Session,
    pub(crate) received: Arc<Received>,
    pub(crate) tip: Tip,
    /// After a restore: the commit that leads to `tip`. It is not sent yet.
    continuation: Option<Commit>,
}

impl Opened {
    pub(crate) fn ahead(&self) -> Ahead {
        Ahead { tip: self.tip.clone(), links: self.received.links.clone() }
    }

    /// Whether the cluster has links that its head does not cover.
    pub(super) fn is_restored(&self) -> bool {
        self.continuation.is_some()
    }
}

impl CodeReader {
    /// Finds and verifies the only wallet of the code, or the `chosen` one. Changes nothing.
    pub(crate) async fn open(&self, chosen: Option<WalletId>, prefer: Prefer) -> Result<Opened> {
        let key = SoftwareKey::generate(&mut rng());
        let mut found = Vec::new();
        for session in self.client.open_sessions(&self.code, chosen, key).await? {
            if chosen.is_none_or(|chosen| session.wallet == chosen) {
                found.push(Box::pin(self.read(session, prefer)).await?);
            }
        }
        let ids: Vec<_> = found.iter().map(|found| found.session.wallet).collect();
        match (found.pop(), found.len()) {
            (Some(wallet), 0) => self.check_age(wallet),
            (None, _) => Err(Refusal::NoWalletForCode.into()),
            _ => Err(Usage::SeveralWallets(ids).into()),
        }
    }

    /// Returns a state that the cluster has. After a restore, commits the journal's links first.
    pub(crate) async fn commit(&self, opened: Opened, prefer: Prefer) -> Result<Opened> {
        let Some(continuation) = &opened.continuation else { return Ok(opened) };
        Box::pin(self.as_member(&opened).send_continuation(continuation.clone(), "")).await?;
        self.read_again(opened.session, prefer).await
    }

    /// Fetches the records if a brief pull has left them out. Their head must descend from that pull.
    pub(super) async fn with_records(&self, opened: Opened) -> Result<Opened> {
        if !opened.received.lacks_records() {
            return Ok(opened);
        }
        let reader = Self { oldest: Some(HeadCode::of(&opened.tip.head)), ..self.clone() };
        reader.read_again(opened.session, FOR_CONTROL).await
    }

    pub(crate) async fn decrypt(&self, opened: &Opened) -> Result<Verified> {
        let (wallet, code, received) =
            (opened.session.wallet, self.code.clone(), opened.received.clone());
        run_blocking(move || Ok(verify(wallet, None, &[], &code, &received)?)).await
    }

    /// An empty wallet in memory, in which the code signs control operations.
    pub(super) fn as_member(&self, opened: &Opened) -> Exchange {
        self.in_memory(opened, self.code.clone())
    }

    /// An empty wallet in memory, which the code reads and in which `member` signs.
    pub(super) fn in_memory(&self, opened: &Opened, member: Signer) -> Exchange {
        let local = Local::in_memory(opened.session.wallet);
        let mut exchange = Exchange::new(local, member, Place::Memory, self.client.clone());
        exchange.code = Some(self.code.clone());
        exchange.connection.set_session(Some(opened.session.clone()));
        exchange
    }

    async fn read(&self, session: Session, prefer: Prefer) -> Result<Opened> {
        // Together they take one round trip, in which a busy device can hardly add links that look like a journal.
        let links = fetch::links(&self.client, &session, 0, prefer.brief());
        let (stored, links) = futures::future::join(self.pull(&session, prefer), links).await;
        let stored = match stored {
            // Only the journal of a lost cluster knows the wallet.
            Err(error) if error.is_not_found() => None,
            stored => Some(stored?),
        };
        let covered = stored.as_ref().map_or(0, |stored| stored.head.head().links);
        let mut links = links?;
        links.retain(|link| link.link().n >= covered);
        // The listing is of a later head than the pull.
        if links.first().is_some_and(|link| link.link().n > covered) {
            links = fetch::links(&self.client, &session, covered, FOR_CONTROL).await?;
        }
        match stored {
            Some(stored) if links.is_empty() => self.verify(session, stored, None).await,
            stored => {
                let next = continue_pull(session.wallet, stored.as_ref(), links, &self.code)?;
                self.verify(session, preview(stored, &next), Some(next)).await
            }
        }
    }

    async fn read_again(&self, mut session: Session, prefer: Prefer) -> Result<Opened> {
        let received = match self.pull(&session, prefer).await {
            // The destruction of a key epoch ends sessions early.
            Err(error) if error.is_unauthenticated() => {
                let key = SoftwareKey::generate(&mut rng());
                session = self.client.open_session(&self.code, session.wallet, key).await?;
                self.pull(&session, prefer).await?
            }
            received => received?,
        };
        self.check_age(self.verify(session, received, None).await?)
    }

    async fn pull(&self, session: &Session, prefer: Prefer) -> Result<Received> {
        let prefer = prefer.with_head(self.oldest.map_or(0, |oldest| oldest.seq));
        fetch::pull(&self.client, session, &Held::default().request(session), prefer).await
    }

    async fn verify(
        &self,
        session: Session,
        received: Received,
        continuation: Option<Commit>,
    ) -> Result<Opened> {
        let received = Arc::new(received);
        let (wallet, pull) = (session.wallet, received.clone());
        let tip = run_blocking(move || Ok(verify_tip(wallet, None, &pull)?)).await?;
        if tip.membership.active(&self.code.id()).is_none() {
            return Err(Refusal::NotActive(self.code.id()).into());
        }
        if !signed_itself_in(self.code.member(), &received.links) {
            return Err(Violation::ForgedCode.into());
        }
        Ok(Opened { session, received, tip, continuation })
    }

    fn check_age(&self, opened: Opened) -> Result<Opened> {
        if let Some(oldest) = self.oldest {
            oldest.check(head_in(&opened.received, oldest.seq)?)?;
        }
        Ok(opened)
    }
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
