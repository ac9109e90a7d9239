//! Divides a restore among machines. Each sends whole wallet groups, so the parts need no coordination.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;

use store::backup::{GroupBackup, Manifest};
use types::GroupId;

use super::error::{BackupError, Result};

/// One of several parts of a restore, written `2/4`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// From 1 to `count`.
    number: usize,
    pub(super) count: usize,
}

impl Part {
    /// The restore by a single machine.
    pub const WHOLE: Part = Part { number: 1, count: 1 };

    /// The groups that this part sends, in ascending order. Every part has group 1, because all wallets need its keys.
    pub(super) fn groups(self, manifest: &Manifest) -> Result<Vec<&GroupBackup>> {
        let wallet_groups = manifest.groups.iter().filter(|group| group.meta.group.holds_wallets());
        let sizes: Vec<_> = wallet_groups.map(|group| (group.meta.group, group.bytes)).collect();
        if self.count > sizes.len() {
            return Err(BackupError::Refused(format!(
                "each part sends whole wallet groups, and this backup has {}; use at most that many parts",
                sizes.len()
            )));
        }

        let mut own = self.share_of(sizes);
        own.push(GroupId::PUBLIC);
        Ok(manifest.groups.iter().filter(|group| own.contains(&group.meta.group)).collect())
    }

    /// Gives each group, the largest first, to the part with the fewest bytes. Every machine finds the same division.
    fn share_of(self, mut sizes: Vec<(GroupId, u64)>) -> Vec<GroupId> {
        sizes.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let mut part_bytes = vec![0_u64; self.count];
        let mut own = Vec::new();
        for (group, bytes) in sizes {
            let lightest = (0..self.count).min_by_key(|index| part_bytes[*index]).unwrap_or(0);
            part_bytes[lightest] = part_bytes[lightest].saturating_add(bytes);
            if lightest + 1 == self.number {
                own.push(group);
            }
        }
        own
    }
}

impl FromStr for Part {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (number, count) = text.split_once('/')?;
            Some(Part { number: number.parse().ok()?, count: count.parse().ok()? })
        };
        let part = parse().filter(|part| (1..=part.count).contains(&part.number));
        part.ok_or("write the number of this part and the number of all parts, such as 2/4")
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_group_is_in_one_part_and_the_parts_are_alike(
            sizes in prop::collection::vec(1..1_000_u64, 1..64),
            count in 1..10_usize,
        ) {
            let groups = Vec::from_iter((0..).map(GroupId).zip(sizes.clone()));

            let parts = Vec::from_iter((1..=count).map(|number| Part { number, count }.share_of(groups.clone())));

            let mut all = parts.concat();
            all.sort();
            prop_assert_eq!(all, Vec::from_iter(groups.iter().map(|(group, _)| *group)));
            let bytes = parts.iter().map(|part| part.iter().map(|group| sizes[group.0 as usize]).sum::<u64>());
            let difference = bytes.clone().max().unwrap() - bytes.min().unwrap();
            prop_assert!(difference <= *sizes.iter().max().unwrap());
        }
    }

    #[test]
    fn only_a_number_up_to_its_count_is_a_part() {
        assert_eq!("2/4".parse(), Ok(Part { number: 2, count: 4 }));
        for text in ["0/4", "5/4", "0/0", "2", "2/", "-1/4", "1/2/3"] {
            assert!(text.parse::<Part>().is_err(), "{text}");
        }
    }
}
