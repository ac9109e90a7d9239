//! Divides the copies of a credential among devices, so that they need not talk to each other at a presentation.
//!
//! The devices that have the wallet at the issuance share three quarters of the copies. The rest is a reserve, and each
//! device that is added later takes half of what remains of it. A share never changes, so no two devices use the same
//! copy, however long they are offline.
//!
//! A device without a copy of its own cannot know which other copies were shown. It borrows one only if the user allows that.

use std::cmp::Reverse;
use std::ops::Range;

/// Whether verifiers may have seen a copy before. If so, they can link the two presentations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyUse {
    /// The copy is from this device's share, and the wallet knows of no use.
    Unused,
    /// This device has no copy left. The copy is meant for another or a new device, and the wallet knows of no use.
    Borrowed,
    /// All copies were used.
    Reused,
}

/// The indexes of the copies of each device, and then those that remain in the reserve. The first `founders` devices had
/// the wallet at the issuance.
pub(crate) fn divide(copies: usize, founders: usize, devices: usize) -> Vec<Range<usize>> {
    let reserve = copies.div_ceil(4).min(copies.saturating_sub(founders));
    let mut start = 0;
    let share = |device: usize| {
        let length = match founders.checked_sub(device) {
            Some(sharing @ 1..) => (copies - reserve - start).div_ceil(sharing),
            _ if device < devices => ((copies - start) / 2).max(1).min(copies - start),
            _ => copies - start,
        };
        start += length;
        start - length..start
    };
    (0..=devices).map(share).collect()
}

/// Chooses the next copy for the device `own`. `is_active` has an entry for each device, and `uses` for each copy.
pub(crate) fn choose(
    own: usize,
    shares: &[Range<usize>],
    is_active: &[bool],
    uses: &[usize],
) -> Option<(usize, CopyUse)> {
    let unused = |device: usize| shares[device].clone().filter(|copy| uses[*copy] == 0);
    if let Some(copy) = unused(own).next() {
        return Some((copy, CopyUse::Unused));
    }
    // The end of a share is the least likely to be used, above all that of the reserve or of a revoked device.
    let others = (1..shares.len()).map(|step| (own + step) % shares.len());
    let risk = |device: &usize| (is_active.get(*device), Reverse(unused(*device).count()));
    match others.filter(|device| unused(*device).next().is_some()).min_by_key(risk) {
        Some(lender) => Some((unused(lender).next_back()?, CopyUse::Borrowed)),
        None => Some(((0..uses.len()).min_by_key(|copy| uses[*copy])?, CopyUse::Reused)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn ten_copies_serve_two_devices_and_three_later_ones() {
        assert_eq!(divide(10, 2, 2), [0..4, 4..7, 7..10]);
        assert_eq!(divide(10, 2, 6), [0..4, 4..7, 7..8, 8..9, 9..10, 10..10, 10..10]);
    }

    proptest! {
        #[test]
        fn every_copy_has_one_place_and_a_new_device_changes_no_share(
            copies in 0..65_usize, founders in 0..9_usize, later in 0..9_usize,
        ) {
            let devices = founders + later;
            let (before, after) = (divide(copies, founders, devices), divide(copies, founders, devices + 1));

            prop_assert!(before.iter().cloned().flatten().eq(0..copies));
            prop_assert_eq!(&before[..devices], &after[..devices]);
            prop_assert!(before[..devices.min(founders + 1).min(copies)].iter().all(|share| !share.is_empty()));
        }

        /// No device learns of another's presentations, or of the devices that were added after it.
        #[test]
        fn offline_devices_use_no_copy_twice_unless_they_borrow(
            copies in 1..33_usize, founders in 1..4_usize, turns in prop::collection::vec(0..6_usize, 0..64),
        ) {
            let (mut uses, mut shown) = (vec![vec![0; copies]; 6], std::collections::BTreeSet::new());
            for device in turns {
                let known = founders.max(device + 1);
                let shares = divide(copies, founders, known);
                let next = choose(device, &shares, &vec![true; known], &uses[device]);
                if let Some((copy, CopyUse::Unused)) = next {
                    uses[device][copy] += 1;
                    prop_assert!(shown.insert(copy));
                }
            }
        }

        #[test]
        fn a_device_that_borrows_uses_every_copy_before_one_twice(copies in 1..33_usize, devices in 1..5_usize) {
            let (shares, mut uses) = (divide(copies, 1, devices), vec![0; copies]);
            for _ in 0..copies {
                let (copy, _) = choose(0, &shares, &vec![true; devices], &uses).unwrap();
                uses[copy] += 1;
            }
            prop_assert_eq!(uses, vec![1; copies]);
        }
    }
}
