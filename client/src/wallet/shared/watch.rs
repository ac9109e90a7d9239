//! The watch of a shared wallet, as a stream of events.
//!
//! A task follows the cluster and stores each change, whether or not the stream is read. The stream only compares the
//! head with the one that it reported last. So a slow reader gets fewer and larger events, holds no lock, and fills no
//! queue. It also learns of changes that another call of this wallet stored first.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{Either, select};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use sync::record::RESERVED_PREFIX;
use sync::{random::rng, verify::Received};
use tokio::sync::{oneshot, watch};
use types::Entries;

use super::SharedWallet;
use crate::client::{Client, Retries};
use crate::error::{Class, ClientError, Result};
use crate::fetch::{self, Held};
use crate::keys::Signer;
use crate::retry::{Failure, backoff};
use crate::runtime::{self, Instant, sleep};
use crate::session::Session;
use crate::wallet::Wallet;

/// Shorter failures, such as the election of a leader, are not reported.
const OFFLINE_AFTER: Duration = Duration::from_secs(1);

/// News of a [`Watch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The local copy has a new head, from another device or from this one.
    Changed {
        /// Sequence number of the head.
        seq: u64,
        /// Sorted names of new and changed records.
        changed: Vec<String>,
        /// Sorted names of deleted records.
        deleted: Vec<String>,
    },
    /// No node answers, for this reason. The watch keeps trying.
    Offline(String),
    /// The local copy has caught up with the cluster: for the first time, or after [`Event::Offline`].
    Online,
}

/// A stream of [`Event`]s. It ends when the wallet is closed, or after an error that a retry cannot resolve, such as a
/// revocation. Dropping it at any moment is safe.
#[must_use = "a watch begins when it is polled"]
pub struct Watch(BoxStream<'static, Result<Event>>);

impl Stream for Watch {
    type Item = Result<Event>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

/// The last [`Event::Offline`] or [`Event::Online`]. The task sends it again after each change.
type Link = Option<Event>;

impl SharedWallet {
    /// Follows the wallet, and reports every change after the present head.
    pub fn watch(&self) -> Watch {
        self.watch_with(false)
    }

    /// Like [`SharedWallet::watch`], and repeats [`Event::Online`] after each head, also one that only changes members.
    #[cfg(feature = "credentials")]
    pub(crate) fn watch_heads(&self) -> Watch {
        self.watch_with(true)
    }

    fn watch_with(&self, repeats: bool) -> Watch {
        let wallet = self.clone();
        let seen = self.offline(|wallet| Ok(wallet.known()?.entries.clone()));
        let events = stream::once(async move {
            match seen {
                Ok(seen) => {
                    stream::unfold(Reader::start(wallet, seen, repeats), Reader::next).boxed()
                }
                Err(error) => stream::iter([Err(error)]).boxed(),
            }
        });
        Watch(events.flatten().fuse().boxed())
    }
}

struct Reader {
    wallet: SharedWallet,
    seen: Entries,
    reported: Link,
    repeats: bool,
    /// Dropping this ends the task.
    link: watch::Receiver<Link>,
    error: oneshot::Receiver<ClientError>,
}

impl Reader {
    fn start(wallet: SharedWallet, seen: Entries, repeats: bool) -> Option<Self> {
        let ((sender, link), (failed, error)) = (watch::channel(None), oneshot::channel());
        let followed = wallet.clone();
        runtime::spawn(async move {
            let mut is_closed = followed.0.is_closed.subscribe();
            let is_closed =
                pin!(async { is_closed.wait_for(|is_closed| *is_closed).await.is_ok() });
            let is_dropped = pin!(sender.closed());
            let following = Box::pin(follow(&followed, &sender));
            if let Either::Right((error, _)) =
                select(select(is_closed, is_dropped), following).await
            {
                let _ = failed.send(error);
            }
        });
        Some(Self { wallet, seen, reported: None, repeats, link, error })
    }

    async fn next(reader: Option<Self>) -> Option<(Result<Event>, Option<Self>)> {
        let mut reader = reader?;
        let mut has_ended = false;
        while !*reader.wallet.0.is_closed.borrow() {
            let link = reader.link.borrow_and_update().clone();
            let Reader { wallet, seen, .. } = &mut reader;
            let hold = wallet.hold().await;
            match hold.and_then(|_hold| wallet.offline(|wallet| wallet.changes_after(seen))) {
                Ok(Some(event)) => return Some((Ok(event), Some(reader))),
                Err(_) if *reader.wallet.0.is_closed.borrow() => return None,
                Err(error) if !is_passing(&error) => return Some((Err(error), None)),
                _ => {}
            }
            if let Some(event) = link.filter(|link| reader.reported.as_ref() != Some(link)) {
                reader.reported = Some(event.clone());
                return Some((Ok(event), Some(reader)));
            }
            if has_ended {
                return reader.error.try_recv().ok().map(|error| (Err(error), None));
            }
            has_ended = reader.link.changed().await.is_err();
            reader.reported.take_if(|_| reader.repeats && !has_ended);
        }
        None
    }
}

/// Stores the cluster's changes until an error that lasts.
async fn follow(wallet: &SharedWallet, link: &watch::Sender<Link>) -> ClientError {
    let (client, session) = match wallet.take_turn().await {
        Ok(turn) => (turn.wallet.client.clone(), turn.wallet.session.clone()),
        Err(_) => (wallet.0.client.clone(), None),
    };
    let member = match wallet.view() {
        Ok(view) => view.member.clone(),
        Err(error) => return error,
    };
    let client = client.with_retries(Retries::EachNodeOnce);
    let mut follower = Follower { wallet, link, client, member, session, failures: 0 };
    let mut failing_since = None;
    loop {
        let round = follower.stream_then_pull().await;
        failing_since.take_if(|_| round.is_ok() || follower.failures == 0);
        let pause = match round {
            // Up to half a second: where streams do not get through, this loop polls.
            Ok(()) => backoff(follower.failures) * follower.failures.min(5),
            Err(error) if is_passing(&error) => {
                let since: &Instant = failing_since.get_or_insert_with(Instant::now);
                let is_reported = matches!(*link.borrow(), Some(Event::Offline(_)));
                if since.elapsed() >= OFFLINE_AFTER && !is_reported {
                    link.send_replace(Some(Event::Offline(reason(&error))));
                }
                // Up to five seconds, so that thousands of watches do not flood a cluster that returns.
                backoff(follower.failures) * follower.failures.min(50)
            }
            Err(error) => {
                return wallet.view().map_or_else(
                    |closed| closed,
                    |mut view| {
                        let _hold = wallet.0.idle.hold();
                        view.explain_refusal(error)
                    },
                );
            }
        };
        follower.failures = follower.failures.saturating_add(1);
        sleep(pause).await;
    }
}

struct Follower<'a> {
    wallet: &'a SharedWallet,
    link: &'a watch::Sender<Link>,
    client: Client,
    member: Signer,
    session: Option<Session>,
    /// Rounds since a stream last delivered a change.
    failures: u32,
}

impl Follower<'_> {
    /// Follows one stream until it breaks. Then pulls once, which also finds a node that answers.
    async fn stream_then_pull(&mut self) -> Result<()> {
        match self.stream().await {
            Err(error) if !is_passing(&error) => return Err(error),
            _ => {}
        }
        let (session, held) = (self.session().await?, self.held().await?);
        let received = fetch::pull(&self.client, &session, &held.request(&session)).await;
        let received = self.keep_session(received)?;
        self.store(held, received).await
    }

    async fn stream(&mut self) -> Result<()> {
        let (session, mut held) = (self.session().await?, self.held().await?);
        let broken = |status| Failure::of(&status).map(drop).map_err(ClientError::from);
        let mut frames = match fetch::watch(&self.client, &session, held.request(&session)).await {
            Ok(frames) => frames,
            Err(status) => return self.keep_session(broken(status)),
        };
        loop {
            let received = match fetch::next(&mut frames).await {
                Ok(received) => received?,
                Err(status) => return self.keep_session(broken(status)),
            };
            let head = &received.head;
            let next =
                Held { head: Some((head.head().seq, head.hash())), links: head.head().links };
            self.store(held, received).await?;
            (held, self.failures) = (next, 0);
        }
    }

    async fn store(&self, held: Held, received: Received) -> Result<()> {
        if held.head.is_none_or(|(_, hash)| hash != received.head.hash()) {
            let store = async move |wallet: &mut Wallet| {
                Box::pin(wallet.store_watched(held, received)).await
            };
            self.wallet.online(store).await?;
        }
        self.link.send_replace(Some(Event::Online));
        Ok(())
    }

    async fn held(&self) -> Result<Held> {
        let _hold = self.wallet.hold().await?;
        self.wallet.offline(|wallet| Ok(Held::of(wallet.known()?)))
    }

    async fn session(&mut self) -> Result<Session> {
        if let Some(session) = self.session.clone().filter(Session::is_fresh) {
            return Ok(session);
        }
        let key = crypto::es256::SoftwareKey::generate(&mut rng());
        let opened = self.client.open_session(&self.member, self.wallet.id(), key);
        Ok(self.session.insert(Box::pin(opened).await?).clone())
    }

    /// Forgets the session if a node has refused it.
    fn keep_session<T>(&mut self, result: Result<T>) -> Result<T> {
        self.session.take_if(|_| result.as_ref().is_err_and(ClientError::is_unauthenticated));
        result
    }
}

fn is_passing(error: &ClientError) -> bool {
    error.class() == Class::Unavailable || error.is_unauthenticated()
}

/// The message of a call also names its deadline, which a watch does not have.
fn reason(error: &ClientError) -> String {
    match error {
        ClientError::Unavailable(crate::Unavailable::NotDone { last, .. }) => last.clone(),
        error => error.to_string(),
    }
}

impl Wallet {
    /// Stores the changes after `held`. Other calls may have moved the head since.
    async fn store_watched(&mut self, held: Held, received: Received) -> Result<()> {
        let (own, seq) = (self.known()?.head, received.head.head().seq);
        if held.head.is_some_and(|(_, hash)| hash == own.hash()) {
            self.prepare_keys(&received.links).await?;
            self.verify_and_store(&received)?;
        } else if seq > own.head().seq || self.local.head_hash(seq)? != received.head.hash() {
            self.refresh().await?;
        }
        // Keep no wallet key in memory during the wait, which can be long.
        self.key = None;
        self.update_kept_file();
        self.refile()
    }

    /// Compares the head with `seen`, and updates that. Returns `None` if no record of the user differs.
    fn changes_after(&self, seen: &mut Entries) -> Result<Option<Event>> {
        let now = self.known()?;
        if now.entries == *seen {
            return Ok(None);
        }
        let changed = self.changed_names(seen)?;
        let is_gone = |id| seen.get(&id).is_some() && now.entries.get(&id).is_none();
        let mut deleted = BTreeSet::new();
        if seen.iter().any(|entry| is_gone(entry.id)) {
            let removed = self.local.removed()?.into_iter().filter(|removed| is_gone(removed.id));
            deleted.extend(removed.filter_map(|removed| removed.name));
        }
        deleted.retain(|name| {
            !name.starts_with(RESERVED_PREFIX) && changed.binary_search(name).is_err()
        });
        seen.clone_from(&now.entries);
        let (seq, deleted) = (now.head.head().seq, Vec::from_iter(deleted));
        Ok((changed.len() + deleted.len() > 0).then_some(Event::Changed { seq, changed, deleted }))
    }
}
