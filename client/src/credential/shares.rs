//! Divides the copies of a credential among devices, so that they need not talk to each other at a presentation.
//!
//! The first device has all copies. Each further one takes an even share from the ends of the others' shares, which
//! their owners would reach last. So the division only depends on the order in which devices were added, and a new phone
//! has a share before any other device knows of it.
//!
//! A device that has used its share borrows from the end of another. Two devices thus use every copy before one is used
//! twice. With more, that also holds while each stays within its share, or knows of the others' presentations.

use std::cmp::Reverse;

/// Whether verifiers may have seen a copy before. If so, they can link the two presentations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyUse {
    /// The copy is from this device's share, and the wallet knows of no use.
    Unused,
    /// The copy is from the share of another device, which has reported no use of it.
    Borrowed,
    /// All copies were used.
    Reused,
}

/// The indexes of the copies of each device, in the order in which it uses them.
pub(crate) fn divide(copies: usize, devices: usize) -> Vec<Vec<usize>> {
    let mut shares = vec![Vec::from_iter(0..copies)];
    while shares.len() < devices {
        let mut share = Vec::new();
        while let Some(largest) = shares.iter_mut().max_by_key(|share| share.len())
            && largest.len() > share.len() + 1
        {
            share.extend(largest.pop());
        }
        shares.push(share);
    }
    shares
}

/// Chooses the next copy for the device `own`. `is_active` has an entry for each device, and `uses` for each copy.
pub(crate) fn choose(own: usize, is_active: &[bool], uses: &[usize]) -> Option<(usize, CopyUse)> {
    let shares = divide(uses.len(), is_active.len());
    let unused = |device: usize| shares[device].iter().copied().filter(|copy| uses[*copy] == 0);
    if let Some(copy) = unused(own).next() {
        return Some((copy, CopyUse::Unused));
    }
    // Each device begins with another neighbour. A revoked device uses no further copy.
    let others = (1..shares.len()).map(|step| (own + step) % shares.len());
    let lenders = others.filter(|device| unused(*device).next().is_some());
    match lenders.min_by_key(|device| (is_active[*device], Reverse(unused(*device).count()))) {
        Some(lender) => Some((unused(lender).next_back()?, CopyUse::Borrowed)),
        None => Some(((0..uses.len()).min_by_key(|copy| uses[*copy])?, CopyUse::Reused)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The copies that devices use in this order, each without knowledge of the others.
    fn offline(copies: usize, devices: usize, turns: &[usize]) -> Vec<usize> {
        let mut uses = vec![vec![0; copies]; devices];
        let present = |device: &usize| {
            let (copy, _) = choose(*device, &vec![true; devices], &uses[*device]).unwrap();
            uses[*device][copy] += 1;
            copy
        };
        turns.iter().map(present).collect()
    }

    fn sorted(mut copies: Vec<usize>) -> Vec<usize> {
        copies.sort_unstable();
        copies
    }

    proptest! {
        #[test]
        fn shares_are_even_and_a_new_device_only_takes_their_ends(copies in 1..33_usize, devices in 1..9_usize) {
            let (before, after) = (divide(copies, devices), divide(copies, devices + 1));
            prop_assert_eq!(sorted(after.concat()), Vec::from_iter(0..copies));
            prop_assert!(after.iter().all(|share| share.len().abs_diff(copies / (devices + 1)) <= 1));
            prop_assert!(before.iter().zip(&after).all(|(before, after)| before.starts_with(after)));
        }

        #[test]
        fn two_offline_devices_use_every_copy_before_one_twice(turns in prop::collection::vec(0..2_usize, 1..33)) {
            prop_assert_eq!(sorted(offline(turns.len(), 2, &turns)), Vec::from_iter(0..turns.len()));
        }

        #[test]
        fn offline_devices_within_their_shares_never_meet(share in 1..5_usize, devices in 1..9_usize) {
            let turns = Vec::from_iter((0..share * devices).map(|turn| turn % devices));
            prop_assert_eq!(sorted(offline(turns.len(), devices, &turns)), Vec::from_iter(0..turns.len()));
        }
    }
}
