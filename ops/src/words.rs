//! Writes lengths of time in words, because `3m` does not say whether it means minutes or months.

/// The seconds of a day.
pub const DAY_S: u64 = 86_400;

/// A length of time, such as `1 day, 2 hours and 30 minutes`.
pub fn duration_text(seconds: u64) -> String {
    let mut parts = Vec::new();
    let mut rest_s = seconds;
    for (unit, unit_s) in [("day", DAY_S), ("hour", 3_600), ("minute", 60), ("second", 1)] {
        match rest_s / unit_s {
            0 => {}
            1 => parts.push(format!("1 {unit}")),
            count => parts.push(format!("{count} {unit}s")),
        }
        rest_s %= unit_s;
    }

    match parts.pop() {
        None => "0 seconds".to_owned(),
        Some(only) if parts.is_empty() => only,
        Some(last) => format!("{} and {last}", parts.join(", ")),
    }
}

#[test]
fn a_duration_names_each_of_its_units() {
    assert_eq!(
        [0, 1, 180, 90 * DAY_S, DAY_S + 9_000].map(duration_text),
        ["0 seconds", "1 second", "3 minutes", "90 days", "1 day, 2 hours and 30 minutes"]
    );
}
