//! Upper bounds for Raft terms and indexes that come from disk or from a peer.
//!
//! Terms and indexes never decrease, so a node keeps every higher value that it accepts. It checks foreign
//! values against two bounds:
//!
//! * [`END`]: no term or index reaches it. Sums of smaller values cannot overflow a `u64`, here or in
//!   openraft.
//! * [`TERM_JUMP_MAX`]: a peer's term may be this far ahead of the group's own term. Without this bound, one message
//!   could use up all terms below [`END`], and no election would be possible after it.
//!
//! For scale: a group that elects three leaders a second for a year uses 2^27 terms; one that writes a
//! million entries a second for a century uses 2^52 indexes. See docs/internals/decisions/0094-*.md.

use types::layout::{FormatError, Reader};

/// Exclusive upper bound of terms and indexes.
pub(crate) const END: u64 = 1 << 62;
/// How far a peer's term may be ahead of the local term.
pub(crate) const TERM_JUMP_MAX: u64 = 1 << 32;

/// Rule for terms and indexes in a layout.
pub(crate) const ALLOWED: &str = "below 2^62";
/// Error text for a number that reaches [`END`].
pub(crate) const BEYOND: &str = "a term or index above the upper bound";

/// A peer named a term that is too far ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "term {named} is more than 2^32 ahead of term {own}, the group's own: no election reaches it; the node \
     that names it is damaged or hostile, and has to be removed"
)]
pub(crate) struct TermJump {
    /// The group's term on this node.
    own: u64,
    /// The term that the peer named.
    named: u64,
}

/// Whether a number is a valid term or index.
pub(crate) fn is_valid(number: u64) -> bool {
    number < END
}

/// Reads a term or an index.
pub(crate) fn read(reader: &mut Reader<'_>, field: &'static str) -> Result<u64, FormatError> {
    let number = reader.u64(field)?;
    reader.require(is_valid(number), field, ALLOWED)?;
    Ok(number)
}

/// The next term or index, or `None` at the upper bound.
pub(crate) fn next(number: u64) -> Option<u64> {
    number.checked_add(1).filter(|next| is_valid(*next))
}

/// Checks a term that a peer named against the group's own term.
pub(crate) fn check_term_jump(own: u64, named: u64) -> Result<(), TermJump> {
    if named.saturating_sub(own) > TERM_JUMP_MAX { Err(TermJump { own, named }) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_follows_the_last_number() {
        assert_eq!((next(0), next(END - 2)), (Some(1), Some(END - 1)));
        assert_eq!((next(END - 1), next(END), next(u64::MAX)), (None, None, None));
    }

    #[test]
    fn a_term_may_be_so_far_ahead_and_no_further() {
        for own in [0, 7, END - 1, u64::MAX - TERM_JUMP_MAX] {
            assert_eq!(check_term_jump(own, own + TERM_JUMP_MAX), Ok(()));
            let refused = check_term_jump(own, (own + TERM_JUMP_MAX).saturating_add(1));
            assert_eq!(refused.is_err(), own < u64::MAX - TERM_JUMP_MAX);
        }
        assert_eq!(check_term_jump(u64::MAX, 0), Ok(()), "an old term moves nothing");
    }
}
