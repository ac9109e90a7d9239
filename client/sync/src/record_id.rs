//! Ids of new records: `random 9 ‖ 000000 ‖ seq u32`, with the number of the head that their device had.
//!
//! That number tells a merge whether two histories can both have had the record. Servers learn nothing from it, since
//! they have served that head.

use rand::RngExt;
use types::RecordId;

use crate::random::rng;

/// With the zeros, by which a random id differs.
const SEQ_BITS: u32 = 56;

/// The id for a record that no head up to `seq` has.
pub fn new_after(seq: u64) -> RecordId {
    let seq = u32::try_from(seq).unwrap_or(u32::MAX);
    RecordId::from_bytes((rng().random::<u128>() << SEQ_BITS | u128::from(seq)).to_be_bytes())
}

/// A head that precedes this record. It is 0 for derived ids, and for the random ones of earlier versions.
pub fn created_after(id: &RecordId) -> u64 {
    u32::try_from(u128::from_be_bytes(*id.as_bytes()) % (1 << SEQ_BITS)).map_or(0, u64::from)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_layout_is_frozen() {
        assert_eq!(new_after(0x0102).as_bytes()[9..], [0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(created_after(&RecordId::from_bytes([7; 16])), 0);
    }

    proptest! {
        #[test]
        fn new_ids_differ_and_name_their_head(seq in 0..1_u64 << 32) {
            prop_assert_ne!(new_after(seq), new_after(seq));
            prop_assert_eq!(created_after(&new_after(seq)), seq);
        }
    }
}
