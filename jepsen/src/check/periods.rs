//! Sets of time, in nanoseconds since the run began.

use std::ops::Range;

/// Periods in the order of time. None is empty, and no two touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Periods(Vec<Range<u64>>);

impl Periods {
    pub(super) fn iter(&self) -> impl Iterator<Item = Range<u64>> {
        self.0.iter().cloned()
    }

    /// The parts that lie within a period.
    pub(super) fn within(&self, period: &Range<u64>) -> Periods {
        self.iter().map(|own| own.start.max(period.start)..own.end.min(period.end)).collect()
    }

    /// The time that both sets have.
    pub(super) fn and(&self, other: &Periods) -> Periods {
        other.iter().flat_map(|period| self.within(&period).0).collect()
    }

    /// The time that the other set lacks.
    pub(super) fn without(&self, other: &Periods) -> Periods {
        let starts = [0].into_iter().chain(other.iter().map(|period| period.end));
        let ends = other.iter().map(|period| period.start).chain([u64::MAX]);
        self.and(&starts.zip(ends).map(|(start, end)| start..end).collect())
    }

    pub(super) fn contains(&self, time: u64) -> bool {
        self.iter().any(|period| period.contains(&time))
    }

    pub(super) fn total_ns(&self) -> u64 {
        self.iter().map(|period| period.end - period.start).sum()
    }

    pub(super) fn longer_than(&self, bound_ns: u64) -> Vec<Range<u64>> {
        self.iter().filter(|period| period.end - period.start > bound_ns).collect()
    }
}

impl FromIterator<Range<u64>> for Periods {
    /// Joins the periods that touch or overlap.
    fn from_iter<I: IntoIterator<Item = Range<u64>>>(periods: I) -> Periods {
        let mut sorted: Vec<_> = periods.into_iter().filter(|period| !period.is_empty()).collect();
        sorted.sort_unstable_by_key(|period| period.start);

        let mut joined: Vec<Range<u64>> = Vec::new();
        for period in sorted {
            match joined.last_mut() {
                Some(last) if period.start <= last.end => last.end = last.end.max(period.end),
                _ => joined.push(period),
            }
        }
        Periods(joined)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_joined_intersected_and_subtracted() {
        let one = Periods::from_iter([20..30, 0..5, 5..10, 7..8, 15..15]);
        let other = Periods::from_iter([8..22, 25..26]);

        assert_eq!(one.0, [0..10, 20..30]);
        assert_eq!(one.and(&other).0, [8..10, 20..22, 25..26]);
        assert_eq!(one.without(&other).0, [0..8, 22..25, 26..30]);
        assert_eq!(one.without(&other).total_ns(), 15);
    }
}
