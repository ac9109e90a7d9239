//! Common parts of all pages: frame, style sheet, security headers, tables and times.

use axum::{
    Router,
    http::{HeaderValue, header},
    middleware::map_response,
    response::{Html, Response},
    routing::get,
};
use maud::{DOCTYPE, Markup, html};
use std::time::{Duration, UNIX_EPOCH};

/// Below `/status`, so that a proxy that passes only that page passes it too.
const STYLE: &str = "/status/style.css";
const POLICY: &str = "default-src 'none'; style-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";
/// The last second of the year 9999.
const TIME_MAX_S: u64 = 253_402_300_799;

/// Adds the style sheet and the headers.
pub(crate) fn finish(pages: Router) -> Router {
    let style = get(async || ([(header::CONTENT_TYPE, "text/css")], include_str!("style.css")));
    pages.route(STYLE, style).route_layer(map_response(async |mut response: Response| {
        for (name, value) in [
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            // With `no-referrer`, browsers hide the origin of the console's own forms too.
            (header::REFERRER_POLICY, "same-origin"),
            (header::CACHE_CONTROL, "no-store"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }))
}

pub(crate) fn page(title: &str, content: Markup) -> Html<String> {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) }
                link rel="stylesheet" href=(STYLE);
            }
            body { main { h1 { (title) } (content) } }
        }
    };
    Html(page.into_string())
}

/// A table that scrolls by itself on a narrow screen, also by keyboard.
pub(crate) fn table(label: &str, columns: &[&str], rows: Markup) -> Markup {
    html! {
        div.scroll role="region" aria-label=(label) tabindex="0" {
            table {
                thead { tr { @for column in columns { th scope="col" { (column) } } } }
                tbody { (rows) }
            }
        }
    }
}

/// A state in words, with its colour.
pub(crate) fn badge(is_good: bool, text: &str) -> Markup {
    html! { strong.badge.good[is_good].bad[!is_good] { (text) } }
}

/// Shows a message of the command line, with the text between backticks as code.
pub(crate) fn message(text: &str) -> Markup {
    html! { @for (n, part) in text.split('`').enumerate() { @if n % 2 == 1 { code { (part) } } @else { (part) } } }
}

/// Formats Unix seconds as `2026-12-18 17:45`, in UTC.
pub(crate) fn time(time_s: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_secs(time_s.min(TIME_MAX_S));
    humantime::format_rfc3339_seconds(time).to_string()[..16].replace('T', " ")
}

pub(crate) fn date(time_s: u64) -> String {
    time(time_s)[..10].to_owned()
}

pub(crate) fn now_s() -> u64 {
    ops::clock::now_ms() / 1000
}
