//! The watches of a wallet, as streams of events.
//!
//! One task follows the cluster for all of them, and stores each change whether or not they are read. A watch only
//! compares the head with the one that it reported last. So a slow reader gets fewer and larger events, holds no lock,
//! and fills no queue. It also learns of changes that another call of this wallet stored first.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::{Either, select};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use tokio::sync::watch;

use super::SharedWallet;
use crate::error::{Result, Usage};
use crate::local::Known;
use crate::runtime;
use crate::wallet::core::Core;
use crate::wallet::core::follower::{Follower, Progress, Source, is_passing, news_since, reason};
use crate::wallet::records::Records;
use crate::wallet::records::store::{Difference, PullReport};

/// The pause of a watch after its storage or its task has failed.
const RETRY: Duration = Duration::from_millis(100);
const FELL_BEHIND: Usage = Usage::Invalid(
    "this watch has missed deletions, because more than 10,000 records were removed before it was read: begin a new \
     watch, and list the records again",
);

/// News of a [`Watch`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// The local copy has a new head, from another device or from this one.
    Changed {
        /// Sequence number of the head.
        seq: u64,
        /// Sorted names of new and changed records, and of those that have entered the scope of this device.
        changed: Vec<String>,
        /// Sorted names of deleted records, and of those that have left the scope.
        deleted: Vec<String>,
    },
    /// No node answers, for this reason. The watch keeps trying.
    Offline(String),
    /// The local copy has caught up with the cluster: for the first time, or after [`Event::Offline`].
    Online,
    /// The cluster had lost changes, and has them again: see [`SharedWallet::heal_automatically`].
    Healed,
}

/// A stream of [`Event`]s. It ends when the wallet is closed, or after an error that a retry cannot resolve, such as a
/// revocation. It also ends with an error if 10,000 deletions pass between two reads, because the device then lacks the
/// earlier names. Dropping it at any moment is safe.
#[must_use = "a watch begins when it is polled"]
pub struct Watch(BoxStream<'static, Result<Event>>);

impl Stream for Watch {
    type Item = Result<Event>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

/// The last news of the task. The task ends with the last receiver.
pub(super) type Feed = watch::Receiver<Option<Result<Progress>>>;

impl SharedWallet {
    /// Follows the wallet, and reports every change after the present head. All watches share one stream.
    pub fn watch(&self) -> Watch {
        self.watch_events(false)
    }

    /// Like [`SharedWallet::watch`], and repeats [`Event::Online`] after each head, also one that only changes members.
    #[cfg(feature = "credentials")]
    pub(crate) fn watch_heads(&self) -> Watch {
        self.watch_events(true)
    }

    /// Like [`SharedWallet::watch`], with the report of a pull for each new head, also one that only changes members.
    /// It is silent while no node answers. While the storage or the keys fail, it yields their errors and keeps trying.
    pub fn watch_reports(&self) -> BoxStream<'static, Result<PullReport>> {
        let reports = self.watch_with::<Result<PullReport>>(
            Source::Pull,
            |records, seen, progress, is_new| {
                let is_live = matches!(progress, Some(Progress::Stored { is_live: true }));
                let failure = progress.filter(|_| is_new).and_then(|news| news.local_failure());
                Ok(news_since(records, seen, is_live)?.map(Ok).or(failure.map(Err)))
            },
        );
        reports.map(|report| report?).boxed()
    }

    /// Calls `describe` after each news until it returns `None`. It gets the records at the head, and the reason for
    /// which the watch is offline, if it is.
    pub(crate) fn watch_records<T: Send + 'static>(
        &self,
        mut describe: impl FnMut(&Records, Option<String>) -> Result<Option<T>> + Send + 'static,
    ) -> BoxStream<'static, Result<T>> {
        self.watch_with(Source::NewStream, move |records, _, progress, _| match progress {
            Some(Progress::Stored { .. }) => describe(&records.overlay(), None),
            Some(Progress::Offline(error)) => describe(&records.overlay(), Some(reason(&error))),
            None => Ok(None),
        })
    }

    fn watch_events(&self, repeats: bool) -> Watch {
        self.0.refiles.store(true, Ordering::Relaxed);
        let healing = self.0.healing.clone();
        let mut healings = healing.count();
        let mut was_online = None;
        let mut scope_position = self.begin().map_or(0, |(_, core)| core.records().scope_log_end());
        Watch(self.watch_with(Source::NewStream, move |records, seen, progress, is_new| {
            if repeats && is_new && was_online == Some(true) {
                was_online = None;
            }
            let is_healed = healings < healing.count();
            let changed = event_since(records, seen, scope_position)?;
            scope_position = records.scope_log_end();
            let event = match (changed, progress) {
                (None, _) if is_healed => {
                    healings += 1;
                    return Ok(Some(Event::Healed));
                }
                (None, Some(Progress::Stored { .. })) => Event::Online,
                (None, Some(Progress::Offline(error))) => Event::Offline(reason(&error)),
                (changed, _) => return Ok(changed),
            };
            let is_online = event == Event::Online;
            Ok((was_online.replace(is_online) != Some(is_online)).then_some(event))
        }))
    }

    /// `describe` gets the head of its last call, the task's progress, and whether that is new.
    fn watch_with<T: Send + 'static>(
        &self,
        first: Source,
        describe: impl FnMut(&Records, &Known, Option<Progress>, bool) -> Result<Option<T>>
        + Send
        + 'static,
    ) -> BoxStream<'static, Result<T>> {
        let wallet = self.clone();
        let seen = self.inspect_core(|core| core.exchange.known().cloned());
        let begin = async move {
            let seen = seen?;
            let shared = wallet.feed(first);
            Ok(Reader {
                wallet,
                seen,
                feed: Feed::clone(&shared),
                shared,
                describe: Box::new(describe),
            })
        };
        let items = stream::once(begin).flat_map(|reader: Result<Reader<T>>| match reader {
            Ok(reader) => stream::try_unfold(reader, Reader::next).boxed(),
            Err(error) => stream::iter([Err(error)]).boxed(),
        });
        items.fuse().boxed()
    }

    /// Joins the running task, or starts one.
    fn feed(&self, first: Source) -> Arc<Feed> {
        let mut feeds = self.0.feeds.lock();
        feeds.retain(|_, feed| feed.strong_count() > 0);
        let running = feeds.entry(runtime::id()).or_default();
        let is_alive = |feed: &Arc<Feed>| {
            feed.has_changed().is_ok() && !matches!(*feed.borrow(), Some(Err(_)))
        };
        if let Some(feed) = running.upgrade().filter(is_alive) {
            return feed;
        }

        let (news, feed) = watch::channel(None);
        let begun = self.begin();
        let refiles = self.0.refiles.clone();
        runtime::spawn(async move {
            let Ok((mut call, core)) = begun else { return };
            let is_closed =
                pin!(async { call.is_closed.wait_for(|is_closed| *is_closed).await.is_ok() });
            let is_dropped = pin!(news.closed());
            let following = pin!(call.steps.drive(follow(core, first, &refiles, &news)));
            if let Either::Right((Err(error), _)) =
                select(select(is_closed, is_dropped), following).await
            {
                news.send_replace(Some(Err(error)));
            }
        });
        let feed = Arc::new(feed);
        *running = Arc::downgrade(&feed);
        feed
    }
}

/// Stores the cluster's changes until an error that lasts.
async fn follow(
    mut core: Core,
    first: Source,
    refiles: &AtomicBool,
    news: &watch::Sender<Option<Result<Progress>>>,
) -> Result<()> {
    let mut follower = Follower::new(&core, first);
    loop {
        let progress = follower.next().await?;
        if let Progress::Stored { .. } = progress {
            let refiled = match refiles.load(Ordering::Relaxed) {
                true => core.exchange.records.reload().and_then(|_| core.refile()),
                false => Ok(()),
            };
            match refiled.and(core.records().local.flush().await.map_err(Into::into)) {
                Err(error) if is_passing(&error) => {
                    tracing::warn!(%error, "the storage lacks a change until the next write")
                }
                stored => stored?,
            }
        }
        news.send_replace(Some(Ok(progress)));
    }
}

type Describe<T> = dyn FnMut(&Records, &Known, Option<Progress>, bool) -> Result<Option<T>> + Send;

struct Reader<T> {
    wallet: SharedWallet,
    seen: Arc<Known>,
    feed: Feed,
    /// Lets later watches find the task.
    shared: Arc<Feed>,
    describe: Box<Describe<T>>,
}

impl<T> Reader<T> {
    async fn next(mut self) -> Result<Option<(T, Self)>> {
        while !self.wallet.is_closed() {
            // Read first, so that the changes before a failure are reported before it.
            let failure = match &*self.feed.borrow() {
                Some(Err(error)) => Some(error.duplicate()),
                _ => None,
            };
            match self.look().await {
                Ok(Some(item)) => return Ok(Some((item, self))),
                Err(_) if self.wallet.is_closed() => break,
                Err(error) if !is_passing(&error) => return Err(error),
                Err(_) if failure.is_none() => runtime::sleep(RETRY).await,
                _ => match failure {
                    Some(error) => return Err(error),
                    None => self.await_news().await,
                },
            }
        }
        Ok(None)
    }

    async fn look(&mut self) -> Result<Option<T>> {
        // A watch that is no longer polled must not delay the closing of its wallet.
        let (_, Core { mut exchange, .. }) = self.wallet.begin()?;
        let steps = exchange.steps.clone();
        let look = async {
            // A reader must not see a head that the store then undoes. The task reports a failure.
            let _ = exchange.records.local.flush().await;
            exchange.resume().await?;
            let (progress, is_new) = {
                let news = self.feed.borrow_and_update();
                (news.as_ref().and_then(|news| news.as_ref().ok()).cloned(), news.has_changed())
            };
            let item = (self.describe)(&exchange.records, &self.seen, progress, is_new)?;
            self.seen = exchange.known()?.clone();
            Ok(item)
        };
        steps.drive(look).await
    }

    async fn await_news(&mut self) {
        // A clone leaves the news unread.
        let has_ended = self.feed.clone().changed().await.is_err();
        if has_ended && !self.wallet.is_closed() && !matches!(*self.feed.borrow(), Some(Err(_))) {
            // The task has ended with the runtime on which this watch began.
            runtime::sleep(RETRY).await;
            self.shared = self.wallet.feed(Source::NewStream);
            self.feed = Feed::clone(&self.shared);
        }
    }
}

/// Returns `None` if no record of the user differs between `seen` and the head, or has entered or left the scope.
fn event_since(records: &Records, seen: &Known, scope_position: usize) -> Result<Option<Event>> {
    let Difference { mut changed, mut deleted, forgotten, .. } = records.difference_since(seen)?;
    if forgotten > 0 {
        return Err(FELL_BEHIND.into());
    }
    for name in records.scope_log_since(scope_position).ok_or(FELL_BEHIND)? {
        match records.find(&name)? {
            Some(_) => changed.push(name),
            None => deleted.push(name),
        }
    }

    changed.sort_unstable();
    changed.dedup();
    deleted.retain(|name| changed.binary_search(name).is_err());
    deleted.sort_unstable();
    deleted.dedup();
    let has_news = !changed.is_empty() || !deleted.is_empty();
    Ok(has_news.then_some(Event::Changed { seq: records.seq(), changed, deleted }))
}
