//! Forms, parameters and URLs.

use std::net::{Ipv4Addr, Ipv6Addr};

use serde_json::{Map, Value};

use super::{Result, malformed};
use crate::error::shown;

/// Parameters that have JSON text in a form.
const JSON_PARAMETERS: [&str; 4] = ["dcql_query", "client_metadata", "wallet_metadata", "vp_token"];
const PARAMETERS_MAX: usize = 64;

/// Decodes a form or a query string of up to `max` bytes into an object. No name may occur twice (RFC 6749, 3.1).
pub(super) fn read_form(form: &[u8], max: usize) -> Result<Value> {
    if form.len() > max {
        return Err(malformed(format!("it has more than {max} bytes")));
    }
    let mut parameters = Map::new();
    for (name, text) in form_urlencoded::parse(form) {
        let value = match JSON_PARAMETERS.contains(&&*name) {
            true => crypto::json::parse(text.as_bytes())
                .map_err(|error| malformed(format!("{name} is not JSON: {error}")))?,
            false => text.into(),
        };
        if parameters.insert(name.to_string(), value).is_some() {
            return Err(malformed(format!("the parameter {} occurs twice", shown(&name))));
        }
        if parameters.len() > PARAMETERS_MAX {
            return Err(malformed(format!("it has more than {PARAMETERS_MAX} parameters")));
        }
    }
    Ok(parameters.into())
}

/// Encodes the members of an object as a form.
pub(super) fn write_form(parameters: &Value) -> String {
    let mut form = form_urlencoded::Serializer::new(String::new());
    for (name, value) in parameters.as_object().into_iter().flatten() {
        form.append_pair(name, &value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    }
    form.finish()
}

/// Appends parameters to a URL, which may have some already.
pub(super) fn write_link(base: &str, parameters: &Value) -> String {
    format!("{base}{}{}", if base.contains('?') { '&' } else { '?' }, write_form(parameters))
}

/// Removes the members that are null.
pub(super) fn without_nulls(mut parameters: Value) -> Value {
    if let Some(members) = parameters.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    parameters
}

pub(super) fn optional<'v>(parameters: &'v Value, name: &str) -> Result<Option<&'v str>> {
    match &parameters[name] {
        Value::Null => Ok(None),
        value => value.as_str().map(Some).ok_or_else(|| malformed(format!("{name} is not text"))),
    }
}

pub(super) fn required<'v>(parameters: &'v Value, name: &str) -> Result<&'v str> {
    let text = optional(parameters, name)?.filter(|text| !text.is_empty());
    text.ok_or_else(|| malformed(format!("{name} is missing")))
}

pub(super) fn secure_url(name: &str, url: &str) -> Result<String> {
    let wrong =
        || malformed(format!("{name} must be an https URL, or http with a loopback address"));
    secure_host(url).map(|_| url.to_owned()).ok_or_else(wrong)
}

/// Whether a wallet may open a URL: a page that [`secure_host`] accepts, or a link with the scheme of an app.
pub fn is_safe_redirect(url: &str) -> bool {
    /// These run code, read files, reach any component of an app, or make calls.
    const OF_PLATFORMS: &str = "about android-app blob content data facetime file filesystem ftp http https intent \
                                itms-services jar javascript search search-ms smb sms tel vbscript view-source ws wss";
    let scheme = url.split_once(':').unwrap_or_default().0.to_ascii_lowercase();
    // One letter is a drive of Windows.
    let is_of_app = matches!(scheme.as_bytes(), [b'a'..=b'z', _, ..])
        && scheme.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"+-.".contains(&letter))
        && !OF_PLATFORMS.split(' ').any(|name| name == scheme)
        && !scheme.starts_with("ms-");
    is_of_app && is_unambiguous(url) || secure_host(url).is_some()
}

fn is_unambiguous(url: &str) -> bool {
    url.bytes().all(|letter| letter.is_ascii_graphic() && letter != b'\\')
}

/// The host of a URL that is https, or http with a loopback address or `localhost`.
///
/// URLs that parsers could read in different ways give `None`: those with user information, backslashes, blanks, or
/// characters outside of ASCII.
pub fn secure_host(url: &str) -> Option<&str> {
    is_unambiguous(url).then_some(())?;
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let host = port.map_or(authority, |(host, _)| host);
    let is_allowed = |letter: u8| letter.is_ascii_alphanumeric() || b"-._".contains(&letter);
    let is_loopback = match host.strip_prefix('[') {
        Some(address) => address.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?.is_loopback(),
        None if host.is_empty() || !host.bytes().all(is_allowed) => return None,
        None => host == "localhost" || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback()),
    };
    (scheme == "https" || scheme == "http" && is_loopback).then_some(host)
}
