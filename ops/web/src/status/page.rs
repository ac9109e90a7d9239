//! Renders the status page.

use super::{
    OPERATIONS,
    history::{DAY_S, DAYS, Day, History, Incident},
};
use crate::layout::{badge, date, page, time};
use axum::response::Html;
use maud::{Markup, html};

/// `results` are those of the round that has just ended, if one has.
pub(super) fn render(history: &History, results: Option<[bool; 3]>, now_s: u64) -> Html<String> {
    let first_day = (now_s / DAY_S).saturating_sub(DAYS - 1);
    let days: Vec<(u64, Day)> = (first_day..first_day + DAYS)
        .map(|day| (day, history.days.get(&day).copied().unwrap_or_default()))
        .collect();
    let is_recent =
        |incident: &&Incident| incident.ended_s.is_none_or(|ended_s| ended_s / DAY_S >= first_day);
    let incidents: Vec<_> = history.incidents.iter().rev().filter(is_recent).collect();
    page(
        "Wallet service status",
        html! {
            @match results {
                None => p.card { "The state is unknown: the service is not being measured, or the result is late." },
                Some([true, true, true]) => p.card { (badge(true, "Everything works.")) },
                Some(_) => p.card.bad { (badge(false, "There is a disruption.")) },
            }
            @if results.is_some() { p.quiet { "Checked at " (time(now_s)) " UTC, by reading, writing and recovering a test wallet." } }
            h2 { "The last 90 days" }
            @for (operation, name) in OPERATIONS.iter().enumerate() {
                div.card {
                    div.row {
                        h3 { (name) }
                        @if let Some(is_ok) = results.map(|results| results[operation]) { (badge(is_ok, if is_ok { "works" } else { "fails" })) }
                    }
                    (uptime(&days, operation))
                }
            }
            h2 { "Incidents" }
            @if incidents.is_empty() { p { "None in the last 90 days." } }
            @for incident in incidents { (describe(incident)) }
        },
    )
}

/// The share of the measured time in which the operation worked, rounded down; `None` without rounds.
fn percent<'a>(days: impl IntoIterator<Item = &'a Day>, operation: usize) -> Option<f64> {
    let add = |(rounds, failures), day: &Day| {
        (rounds + u64::from(day.rounds), failures + u64::from(day.failures[operation]))
    };
    let (rounds, failures): (u64, u64) = days.into_iter().fold((0, 0), add);
    Some((rounds.saturating_sub(failures) * 100_000).checked_div(rounds)? as f64 / 1000.0)
}

fn uptime(days: &[(u64, Day)], operation: usize) -> Markup {
    let text = |percent: Option<f64>| {
        percent.map_or("not measured".into(), |percent| format!("{percent} % uptime"))
    };
    let measured = days.iter().filter(|(_, day)| day.rounds > 0).count();
    html! {
        svg.days viewBox="0 0 90 10" preserveAspectRatio="none" aria-hidden="true" {
            @for (x, (number, day)) in days.iter().enumerate() {
                // The height repeats the colour.
                @let (class, height) = match percent([day], operation) {
                    None => ("none", 1),
                    Some(100.0..) => ("good", 10),
                    Some(99.0..) => ("poor", 7),
                    Some(_) => ("bad", 4),
                };
                rect class=(class) x=(x) y=(10 - height) width="0.75" height=(height) {
                    title { (date(number * DAY_S)) ": " (text(percent([day], operation))) }
                }
            }
        }
        div.row.quiet {
            span { "measured on " (measured) " of 90 days" }
            span { (text(percent(days.iter().map(|(_, day)| day), operation))) }
        }
    }
}

fn describe(incident: &Incident) -> Markup {
    let names: Vec<_> = OPERATIONS
        .into_iter()
        .zip(incident.affects)
        .filter_map(|(name, is_affected)| is_affected.then_some(name))
        .collect();
    html! {
        div.card.bad[incident.ended_s.is_none()] {
            h3 { (time(incident.began_s)) " UTC" }
            p {
                "Disrupted: " (names.join(", ").to_lowercase()) ". "
                @match incident.ended_s {
                    Some(ended_s) => { "Resolved after " (ended_s.saturating_sub(incident.began_s).div_ceil(60)) " min." },
                    None => "Ongoing.",
                }
            }
        }
    }
}
