//! Sets of key ranges.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The keys with `start <= key < end`.
pub type KeyRange = Range<Vec<u8>>;

/// Key ranges in ascending order, which neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRanges(Vec<KeyRange>);

impl KeyRanges {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> std::slice::Iter<'_, KeyRange> {
        self.0.iter()
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        self.ending_after(key).first().is_some_and(|range| range.start.as_slice() <= key)
    }

    /// A lost blob file leaves thousands of gaps, so this searches by halves.
    fn ending_after(&self, key: &[u8]) -> &[KeyRange] {
        &self.0[self.0.partition_point(|range| range.end.as_slice() <= key)..]
    }

    /// The part of the set with `from <= key < to`.
    pub fn within(&self, from: &[u8], to: &[u8]) -> Self {
        let cut = |range: &KeyRange| from.max(&range.start).to_vec()..to.min(&range.end).to_vec();
        self.ending_after(from)
            .iter()
            .take_while(|range| range.start.as_slice() < to)
            .map(cut)
            .collect()
    }

    /// The keys of this set that the other one lacks.
    pub fn without(&self, other: &KeyRanges) -> Self {
        let mut left = Vec::new();
        for range in self.iter() {
            let mut start = range.start.clone();
            for hole in other.within(&range.start, &range.end).0 {
                left.push(std::mem::replace(&mut start, hole.end)..hole.start);
            }
            left.push(start..range.end.clone());
        }
        left.into_iter().collect()
    }

    pub fn union(&self, other: &KeyRanges) -> Self {
        self.iter().chain(other.iter()).cloned().collect()
    }
}

impl From<(Vec<u8>, Vec<u8>)> for KeyRanges {
    fn from((from, to): (Vec<u8>, Vec<u8>)) -> Self {
        std::iter::once(from..to).collect()
    }
}

impl FromIterator<KeyRange> for KeyRanges {
    fn from_iter<I: IntoIterator<Item = KeyRange>>(ranges: I) -> Self {
        let mut ranges: Vec<_> = ranges.into_iter().filter(|range| !range.is_empty()).collect();
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        ranges.dedup_by(|next, kept| {
            let touches = next.start <= kept.end;
            if touches && next.end > kept.end {
                kept.end = std::mem::take(&mut next.end);
            }
            touches
        });
        KeyRanges(ranges)
    }
}

/// The first key after `key`.
pub fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_behave_like_sets_of_keys(
            one in vec((0..20u8, 0..20u8), 0..5),
            other in vec((0..20u8, 0..20u8), 0..5),
        ) {
            let [a, b] = [&one, &other]
                .map(|list| KeyRanges::from_iter(list.iter().map(|(from, to)| vec![*from]..vec![*to])));
            for key in 0..20 {
                let [in_a, in_b] =
                    [&one, &other].map(|list| list.iter().any(|(from, to)| (*from..*to).contains(&key)));
                prop_assert_eq!(a.union(&b).contains(&[key]), in_a || in_b);
                prop_assert_eq!(a.without(&b).contains(&[key]), in_a && !in_b);
                prop_assert_eq!(a.within(&[5], &[9]).contains(&[key]), in_a && (5..9).contains(&key));
            }
            prop_assert!(a.0.windows(2).all(|pair| pair[0].end < pair[1].start));
        }
    }

    #[test]
    fn the_stored_form_is_frozen() {
        let ranges = KeyRanges::from((vec![7], vec![8, 9]));
        assert_eq!(crate::codec::encode(&ranges), [1, 1, 1, 7, 2, 8, 9]);
    }
}
