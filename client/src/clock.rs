//! Wall clock of this device, and the clock offset of nodes.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use tonic::metadata::MetadataMap;

use crate::runtime::{SystemTime, UNIX_EPOCH};

/// Unix time in seconds; 0 before 1970.
pub(crate) fn now_s() -> u64 {
    now_ms() / 1000
}

pub(crate) fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

/// Returns how many seconds the node's clock is ahead of this one, from the `Date` header of its response. `None`
/// without a valid date.
pub(crate) fn offset_s(headers: &MetadataMap) -> Option<i64> {
    Some(date_s(headers.as_ref())?.saturating_sub_unsigned(now_s()))
}

/// The `Date` header in Unix seconds.
pub(crate) fn date_s(headers: &http::HeaderMap) -> Option<i64> {
    let date = headers.get("date")?.to_str().ok()?;
    Some(OffsetDateTime::parse(date, &Rfc2822).ok()?.unix_timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_date_header_gives_the_clock_offset() {
        let offset_of = |date: &str| {
            let mut headers = MetadataMap::new();
            headers.insert("date", date.parse().unwrap());
            offset_s(&headers)
        };
        let offset_s = offset_of("Sun, 06 Nov 1994 08:49:37 GMT").unwrap();
        let node_s = offset_s + i64::try_from(now_s()).unwrap();
        assert!((784_111_776..=784_111_778).contains(&node_s), "{node_s}");
        assert_eq!(offset_of("yesterday"), None);
    }
}
