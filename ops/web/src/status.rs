//! The public status page: whether reading, writing and recovery work, 90 days of uptime, and incidents.
//!
//! The page is rendered from the [`History`] alone, which has no names, addresses, versions or errors. It is rendered
//! after each round of probes, so visitors cost the node next to nothing. An outage of a group begins a round
//! at once, and a result that is overdue gives way to "unknown".

mod history;
mod page;
mod probe;
mod wallet;

use crate::layout::now_s;
use axum::{Router, body::Bytes, response::Html, routing::get};
use history::{History, Intervals};
use node::local::Local;
use probe::Probe;
use std::time::Duration;
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior, sleep},
};

/// The probed operations, in the order of all arrays of results.
const OPERATIONS: [&str; 3] = ["Reading", "Writing", "Recovery"];

/// Interval at which the groups are checked between two rounds.
const WATCH: Duration = Duration::from_secs(2);
/// The longest round: every probe times out.
const ROUND_MAX: Duration = Duration::from_secs(25);

/// The page with the results of a round, and the one that replaces it when they expire.
struct Pages {
    measured: Bytes,
    expires: Instant,
    unknown: Bytes,
}

impl Pages {
    fn render(history: &History, results: Option<[bool; 3]>, life: Duration) -> Pages {
        let render = |results| Bytes::from(page::render(history, results, now_s()).0);
        Pages { measured: render(results), expires: Instant::now() + life, unknown: render(None) }
    }

    fn current(&self) -> Bytes {
        if Instant::now() < self.expires { &self.measured } else { &self.unknown }.clone()
    }
}

/// Starts the probes, if they are configured, and returns the route of the page.
pub(crate) fn start(local: &Local) -> Router {
    let file = local.config.settings.data_dir.join("uptime.json");
    let mut history = History::load(&file);
    let (publish, pages) = watch::channel(Pages::render(&history, None, Duration::ZERO));
    let every = Duration::from_secs(local.config.settings.status_page.probe_s);
    if !every.is_zero() {
        local.spawn(async move |local| {
            let (mut probe, mut ticks) = (Probe::new(local.clone()), tokio::time::interval(every));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            // A node that has just started is not ready.
            ticks.tick().await;
            let mut outage = None;
            let mut intervals = Intervals::new(every);
            loop {
                let was_available = outage == Some(false);
                tokio::select! {
                    _ = ticks.tick() => {}
                    () = until_outage(&local), if was_available => {}
                }
                // A wallet of the probes would keep a new cluster from restoring a backup.
                if history.days.is_empty() && !local.has_wallets() {
                    continue;
                }
                let began = Instant::now();
                outage = local.has_outage().await;
                if was_available && outage != Some(false) {
                    publish.send_modify(|pages| pages.expires = Instant::now());
                }
                // The wallet of the probes may be in a group that still works.
                let results = if outage == Some(true) { [false; 3] } else { probe.run().await };
                // A node that was frozen during the round has not measured that time.
                let duration = began.elapsed().min(ROUND_MAX);
                history.add(results, intervals.count(duration), now_s());
                // Saved first, so that a crash loses no incident that the page has shown.
                if let Err(error) = history.save(&file) {
                    tracing::warn!(%error, file = %file.display(), "the uptime is not saved");
                }
                publish.send_replace(Pages::render(&history, Some(results), every + ROUND_MAX));
            }
        });
    }
    Router::new().route("/status", get(async move || Html(pages.borrow().current())))
}

async fn until_outage(local: &Local) {
    while local.has_outage().await == Some(false) {
        sleep(WATCH).await;
    }
}

#[test]
fn results_that_are_overdue_are_not_shown() {
    for (life, text) in [(ROUND_MAX, "Everything works"), (Duration::ZERO, "unknown")] {
        let page = Pages::render(&History::default(), Some([true; 3]), life).current();
        assert!(String::from_utf8_lossy(&page).contains(text), "{text}");
    }
}

#[test]
fn uptime_is_a_share_of_the_time_although_failed_probes_take_longer() {
    let mut history = History::default();
    let mut intervals = Intervals::new(Duration::from_secs(2));

    // The service works for 90 s, and then fails for 30 s.
    for (rounds, is_ok, duration_ms) in [(45, true, 30), (2, false, 15_000)] {
        for _ in 0..rounds {
            history.add([is_ok; 3], intervals.count(Duration::from_millis(duration_ms)), 0);
        }
    }

    let page = page::render(&history, None, 0).0;
    assert!(page.contains(">75 % uptime"), "{page}");
}
