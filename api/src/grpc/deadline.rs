//! Deadlines of requests, and the header `grpc-timeout`.

use std::time::Duration;

use http::HeaderMap;
use services::error::{Result, ServiceError};
use tokio::time::Instant;

/// Deadline of a request. The gate adds it to the request's extensions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub(super) began: Instant,
    pub(crate) due: Instant,
    pub(super) timeout: Option<Duration>,
}

impl Deadline {
    pub(crate) fn new(
        began: Instant,
        timeout: Option<Duration>,
        default: Duration,
        max: Duration,
    ) -> Self {
        Self { began, due: began + timeout.unwrap_or(default).min(max), timeout }
    }

    /// The same time once more from now, within the client's timeout.
    pub(crate) fn begun_again(self) -> Self {
        Self { due: self.at_most(self.due + self.began.elapsed()), ..self }
    }

    /// The earlier of `due` and the client's timeout.
    pub(crate) fn at_most(self, due: Instant) -> Instant {
        self.of_endless_stream().map_or(due, |timeout| timeout.min(due))
    }

    pub(super) fn left(self) -> Duration {
        self.due.saturating_duration_since(Instant::now())
    }

    /// When a response stream must be complete: at the client's timeout, at most `max` after the request began.
    pub(super) fn of_stream(self, max: Duration) -> Option<Instant> {
        Some(self.began + self.timeout.unwrap_or(max).min(max))
    }

    /// When an endless stream must end, if the client set a timeout.
    pub(super) fn of_endless_stream(self) -> Option<Instant> {
        self.timeout.map(|timeout| self.began + timeout)
    }
}

/// Longer timeouts are reduced to this.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3600);

/// Parses `grpc-timeout`: at most eight digits and a unit.
pub(super) fn grpc_timeout(headers: &HeaderMap) -> Result<Option<Duration>> {
    let Some(value) = headers.get("grpc-timeout") else { return Ok(None) };
    let parse = |value: &str| {
        let (digits, unit) = value.split_at_checked(value.len().checked_sub(1)?)?;
        let is_number = digits.len() <= 8 && digits.bytes().all(|byte| byte.is_ascii_digit());
        let amount: u64 = digits.parse().ok().filter(|_| is_number)?;
        Some(match unit {
            "H" => Duration::from_secs(amount * 3600),
            "M" => Duration::from_secs(amount * 60),
            "S" => Duration::from_secs(amount),
            "m" => Duration::from_millis(amount),
            "u" => Duration::from_micros(amount),
            "n" => Duration::from_nanos(amount),
            _ => return None,
        })
    };
    match value.to_str().ok().and_then(parse) {
        Some(timeout) => Ok(Some(timeout.min(TIMEOUT_MAX))),
        None => Err(ServiceError::malformed(
            "grpc-timeout must be 1 to 8 digits and one of H M S m u n",
        )),
    }
}

/// Parses `prefer: wait=SECONDS` (RFC 7240, section 4.3). By HTTP it is the client's timeout. By gRPC it limits the
/// time of a commit after its upload.
pub(crate) fn preferred_wait(headers: &HeaderMap) -> Result<Option<Duration>> {
    let Some(wait) = preference(headers, "wait=") else { return Ok(None) };
    let seconds: Option<u32> = wait.parse().ok().filter(|_| !wait.starts_with('+'));
    let invalid = || ServiceError::malformed("prefer: wait must be whole seconds");
    Ok(Some(Duration::from_secs(seconds.ok_or_else(invalid)?.into())))
}

/// The rest of the preference that begins with `prefix`.
pub(crate) fn preference<'a>(headers: &'a HeaderMap, prefix: &str) -> Option<&'a str> {
    let values = headers.get_all("prefer").iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).find_map(|it| it.trim().strip_prefix(prefix))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use http::HeaderValue;

    use super::*;

    #[test]
    fn timeouts_are_parsed_in_all_units_and_limited() {
        for (value, expected) in [
            ("0S", Duration::ZERO),
            ("5S", Duration::from_secs(5)),
            ("2M", Duration::from_secs(120)),
            ("1H", Duration::from_secs(3600)),
            ("250m", Duration::from_millis(250)),
            ("99999999u", Duration::from_micros(99_999_999)),
            ("1n", Duration::from_nanos(1)),
            ("99999999H", TIMEOUT_MAX),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", HeaderValue::from_static(value));
            assert_eq!(grpc_timeout(&headers).unwrap(), Some(expected), "{value}");
        }
        assert_eq!(grpc_timeout(&HeaderMap::new()).unwrap(), None);
    }

    #[test]
    fn a_stream_ends_at_the_clients_timeout_or_the_limit() {
        let (began, second) = (Instant::now(), Duration::from_secs(1));
        for (timeout, of_stream, of_endless_stream) in
            [(None, 5, None), (Some(1), 1, Some(1)), (Some(9), 5, Some(9))]
        {
            let deadline =
                Deadline { began, due: began, timeout: timeout.map(|times| times * second) };
            assert_eq!(deadline.of_stream(5 * second), Some(began + of_stream * second));
            let expected = of_endless_stream.map(|times: u32| began + times * second);
            assert_eq!(deadline.of_endless_stream(), expected, "else it ends with its session");
        }
    }
}
