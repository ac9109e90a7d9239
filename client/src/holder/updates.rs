//! Automatic updates of received credentials, while a stream lasts.
//!
//! A task follows the wallet and the status lists. After every change it surveys the credentials, reports the
//! differences, and starts the work that is due. All devices do that, and a lease lets one of them renew.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, future};
use rand::RngExt;
use sync::random::rng;
use tokio::sync::{mpsc, oneshot};

use super::handle::{Holder, Result, Update};
use super::jobs::{by_list, differences, failed, jobs};
use super::lists::backoff;
use crate::runtime::{self, Instant, timeout};
use crate::wallet::Survey;
use crate::{Class, Event};

/// Other processes, such as one that presents, change the local copy without a message.
const LOOK_AGAIN: Duration = Duration::from_secs(30);
/// For so long, the call that took an offer asks for its copies alone.
const ARRIVAL_S: u64 = 120;
/// After so many renewals without an hour's rest, each further one waits longer. An issuer may never satisfy the wallet.
const BURST: u32 = 20;
const REST: Duration = Duration::from_secs(3600);

/// A stream of [`Update`]s. Credentials are kept current until it is dropped; a renewal in progress then still ends.
/// The stream ends when the wallet is closed, or after an error that lasts, such as the revocation of this device.
#[must_use = "updates begin when the stream is polled"]
pub struct Updates(BoxStream<'static, Result<Update>>);

impl Stream for Updates {
    type Item = Result<Update>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl Holder {
    /// Keeps the received credentials current: follows their status lists, and renews them before they expire, when
    /// few copies are unused, when the issuer has changed them, and after a device was revoked.
    pub fn updates(&self) -> Updates {
        let holder = self.clone();
        let start = stream::once(async move {
            let (sender, mut receiver) = mpsc::channel(64);
            runtime::spawn(async move {
                let ended = Box::pin(Updater::run(holder, &sender));
                if let future::Either::Left((Err(error), _)) =
                    future::select(ended, Box::pin(sender.closed())).await
                {
                    let _ = sender.send(Err(error)).await;
                }
            });
            stream::poll_fn(move |context| receiver.poll_recv(context))
        });
        Updates(start.flatten().boxed())
    }
}

enum Signal {
    Watched(Event),
    ListRead,
    /// A list cannot be read, for the credentials with these names.
    ListFailed(Vec<Update>),
    /// With its key, whether to pause before the next attempt, and its failures.
    JobEnded(String, bool, Vec<Update>),
    /// The watch of the wallet has ended.
    Ended(Result<()>),
}

/// The history of a job.
struct Pace {
    /// `None` while it runs.
    not_before: Option<Instant>,
    failures: u32,
    runs: u32,
}

struct Updater {
    holder: Holder,
    is_online: bool,
    signals: mpsc::UnboundedSender<Signal>,
    /// By URI and the issues that name it. Dropping the sender ends the task.
    followers: BTreeMap<(String, BTreeSet<String>), oneshot::Sender<()>>,
    paces: BTreeMap<String, Pace>,
    /// The random times of work that can wait.
    delays: BTreeMap<String, Instant>,
}

/// Runs a task until the returned sender is dropped.
fn spawn_owned(task: impl Future + Send + 'static) -> oneshot::Sender<()> {
    let (owner, dropped) = oneshot::channel();
    runtime::spawn(async move { drop(future::select(Box::pin(task), dropped).await) });
    owner
}

impl Updater {
    async fn run(holder: Holder, out: &mpsc::Sender<Result<Update>>) -> Result<()> {
        let (signals, mut received) = mpsc::unbounded_channel();
        let (mut watch, to_updater) = (holder.wallet.watch_heads(), signals.clone());
        let _watch = spawn_owned(async move {
            while let Some(event) = watch.next().await {
                let _ = to_updater.send(
                    event.map_or_else(|error| Signal::Ended(Err(error.into())), Signal::Watched),
                );
            }
            let _ = to_updater.send(Signal::Ended(Ok(())));
        });
        let mut updater = Self {
            holder,
            is_online: false,
            signals,
            followers: BTreeMap::new(),
            paces: BTreeMap::new(),
            delays: BTreeMap::new(),
        };
        let (mut before, mut failures) = (None::<Survey>, BTreeSet::new());
        loop {
            let (mut updates, mut pause) = (Vec::new(), Duration::from_secs(1));
            match updater.holder.survey().await {
                Ok(mut survey) => {
                    let is_arriving = |asked_s: u64| asked_s.abs_diff(survey.now_s) < ARRIVAL_S;
                    survey.held.retain(|held| !held.batch.content.asked_s.is_some_and(is_arriving));
                    updates = differences(
                        before.as_ref().unwrap_or(&survey.without_credentials()),
                        &survey,
                    );
                    updater.follow_lists(&survey);
                    pause = updater.start_jobs(&survey);
                    before = Some(survey);
                }
                Err(error)
                    if error.class() == Class::Unavailable || updater.holder.wallet.is_closed() => {
                }
                Err(error) => return Err(error),
            }
            failures.retain(|_| updates.is_empty());
            for update in updates {
                let _ = out.send(Ok(update)).await;
            }
            let first = timeout(pause, received.recv()).await.flatten();
            let waiting = Vec::from_iter(
                first.into_iter().chain(std::iter::from_fn(|| received.try_recv().ok())),
            );
            for signal in waiting {
                let results = match signal {
                    Signal::Watched(Event::Changed { .. } | Event::Healed) | Signal::ListRead => {
                        continue;
                    }
                    Signal::Watched(event) => {
                        updater.is_online = event == Event::Online;
                        continue;
                    }
                    Signal::Ended(result) => return result,
                    Signal::ListFailed(results) => results,
                    Signal::JobEnded(key, must_wait, results) => {
                        updater.end_job(&key, must_wait);
                        results
                    }
                };
                // The next survey shows all other results. A failure that repeats is reported once.
                for update in results {
                    if let Update::Failed { name, reason } = &update
                        && failures.insert((name.clone(), reason.clone()))
                    {
                        let _ = out.send(Ok(update)).await;
                    }
                }
            }
        }
    }

    fn follow_lists(&mut self, survey: &Survey) {
        let mut before = std::mem::take(&mut self.followers);
        for (uri, group) in by_list(survey) {
            let issues =
                group.iter().filter_map(|held| Some(held.batch.content.issue.as_ref()?.id.clone()));
            let key = (uri.clone(), issues.collect());
            let follower = before.remove(&key).unwrap_or_else(|| {
                let (holder, signals) = (self.holder.clone(), self.signals.clone());
                spawn_owned(async move {
                    let report = |read: Result<()>| {
                        let _ = signals.send(read.map_or_else(
                            |error| Signal::ListFailed(failed(&group, &error)),
                            |()| Signal::ListRead,
                        ));
                    };
                    holder.follow_list(&group[0].batch.source.issuer, &uri, report).await
                })
            });
            self.followers.insert(key, follower);
        }
    }

    /// Returns the time until further work can become due.
    fn start_jobs(&mut self, survey: &Survey) -> Duration {
        let (now, delay) = (Instant::now(), self.holder.delay.min(24 * REST));
        let mut before = std::mem::take(&mut self.delays);
        let is_time = |key: String, limit_s| {
            let random = || {
                now + delay.min(Duration::from_secs(limit_s)).mul_f64(rng().random_range(0.2..=1.0))
            };
            let time = before.remove(&key).unwrap_or_else(random);
            self.delays.insert(key, time);
            time <= now
        };
        let mut jobs = jobs(survey, is_time);
        // The pause after a failure ends with its work, which another device may have done.
        for (_, pace) in self.paces.iter_mut().filter(|(key, _)| !jobs.contains_key(*key)) {
            if pace.failures > 0 && pace.not_before.is_some() {
                (pace.failures, pace.not_before) = (0, Some(now));
            }
        }
        jobs.retain(|_, job| self.is_online || !job.needs_cluster());
        self.paces.retain(|_, pace| pace.not_before.is_none_or(|time| now < time + REST));
        for (key, job) in jobs {
            let pace = self.paces.entry(key.clone()).or_insert(Pace {
                not_before: Some(now),
                failures: 0,
                runs: 0,
            });
            if pace.not_before.take_if(|time| *time <= now).is_some() {
                self.delays.remove(&key);
                let (holder, signals) = (self.holder.clone(), self.signals.clone());
                runtime::spawn(async move {
                    let (must_wait, failures) = match holder.run(&key, &job).await {
                        Ok(updates) => (
                            updates.iter().any(|it| {
                                matches!(it, Update::Busy { .. } | Update::Failed { .. })
                            }),
                            updates,
                        ),
                        Err(error) => (true, failed(job.group(), &error)),
                    };
                    let _ = signals.send(Signal::JobEnded(key, must_wait, failures));
                });
            }
        }
        let by_clock =
            survey.held.iter().filter_map(|held| survey.due_s(held)?.checked_sub(survey.now_s));
        let times = self
            .delays
            .values()
            .copied()
            .chain(self.paces.values().filter_map(|pace| pace.not_before));
        let pauses = by_clock
            .map(Duration::from_secs)
            .chain(times.map(|time| time.saturating_duration_since(now)));
        pauses
            .filter(|pause| !pause.is_zero())
            .fold(LOOK_AGAIN.min(delay.max(Duration::from_secs(1))), Duration::min)
    }

    fn end_job(&mut self, key: &str, must_wait: bool) {
        if let Some(pace) = self.paces.get_mut(key) {
            let pause = if must_wait {
                backoff(&mut pace.failures)
            } else {
                (pace.failures, pace.runs) = (0, pace.runs + 1);
                pace.runs
                    .checked_sub(BURST)
                    .map_or(Duration::ZERO, |excess| Duration::from_secs(1 << excess.min(11)))
            };
            pace.not_before = Some(Instant::now() + pause);
        }
    }
}
