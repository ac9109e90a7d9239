//! Outlines: a run of heads in a pull, given by the hashes of its subtrees in the wallet's history.
//!
//! ```text
//! mark 16 ‖ shown u64 ‖ until u64 ‖ hash of head `shown` 32 ‖ subtrees before it ‖ subtrees after it
//! mark = H16("holdfast/1 outline", hash of the current head)
//! ```
//!
//! An outline consists of words of 32 bytes. It stands at the start of a pull's head hashes, in place of those up to
//! head `until`. The client appends the subtrees to its own tree, and compares the root with the signed `history`. That
//! is a consistency proof (RFC 6962), so it shows the same descent as all hashes do, in logarithmic size.
//!
//! A healing commit can put any word into the history. It cannot imitate the mark, which depends on that history.

use crate::hash::tagged_16;
use crate::head::SignedHead;
use crate::ids::{HeadHash, TreeHash};
use crate::tree::Frontier;

/// Longest history, so that its frontier can still grow and be stored.
const HEADS_MAX: u64 = 1 << 60;

/// The shape of an outline: it covers the heads after `held` up to `until`, and has the hash of head `shown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outline {
    held: u64,
    shown: u64,
    until: u64,
    /// The current head.
    last: u64,
}

impl Outline {
    /// A client with a head always gets the next one, which tells the fate of its commit in progress.
    pub(crate) fn new(held: u64, shown: u64, until: u64, last: u64) -> Option<Self> {
        let is_ordered = held < shown && shown <= until && until < last.saturating_sub(1);
        let is_valid = is_ordered && last <= HEADS_MAX && (held == 0 || shown == held + 1);
        is_valid.then_some(Self { held, shown, until, last })
    }

    /// The last head that the outline covers. The hashes of all later ones follow it.
    pub const fn until(&self) -> u64 {
        self.until
    }

    /// Encodes the outline. `head` returns the hash of a head by its number, and `subtree` is as in [`crate::tree`].
    pub fn words<E>(
        &self,
        mut head: impl FnMut(u64) -> Result<HeadHash, E>,
        mut subtree: impl FnMut(u32, u64) -> Result<TreeHash, E>,
    ) -> Result<Vec<HeadHash>, E> {
        let mut header = [0; 32];
        header[..16].copy_from_slice(&mark(&head(self.last)?));
        header[16..24].copy_from_slice(&self.shown.to_be_bytes());
        header[24..].copy_from_slice(&self.until.to_be_bytes());
        let mut words = vec![HeadHash::from_bytes(header), head(self.shown)?];
        for (level, index) in cover(self.held, self.shown - 1).chain(cover(self.shown, self.until))
        {
            words.push(HeadHash::from_bytes(*subtree(level, index)?.as_bytes()));
        }
        Ok(words)
    }
}

/// Level and index of the largest complete subtrees over the leaves `first..end`, from the left.
fn cover(mut first: u64, end: u64) -> impl Iterator<Item = (u32, u64)> {
    std::iter::from_fn(move || {
        let level = (end - first).checked_ilog2()?.min(first.trailing_zeros());
        let index = first >> level;
        first += 1 << level;
        Some((level, index))
    })
}

fn mark(current: &HeadHash) -> [u8; 16] {
    tagged_16("holdfast/1 outline", &[current.as_bytes()])
}

/// `shown` and `until`, if the words begin with an outline.
fn header(words: &[HeadHash], current: &HeadHash) -> Option<(u64, u64)> {
    let [first, _, ..] = words else { return None };
    let (shown, until) = first.as_bytes().strip_prefix(&mark(current))?.split_first_chunk()?;
    Some((u64::from_be_bytes(*shown), u64::from_be_bytes(until.try_into().ok()?)))
}

/// Appends the head hashes of a pull, without that of its current head. `None` if their outline is malformed.
pub(crate) fn append(
    history: &mut Frontier,
    words: &[HeadHash],
    current: &SignedHead,
) -> Option<()> {
    let mut rest = words.iter();
    if let Some((shown, until)) = header(words, &current.hash()) {
        let Outline { held, .. } = Outline::new(history.size(), shown, until, current.head().seq)?;
        let shown_hash = rest.nth(1)?;
        let mut subtree = || Some(TreeHash::from_bytes(*rest.next()?.as_bytes()));
        for (level, _) in cover(held, shown - 1) {
            history.append_subtree(level, subtree()?);
        }
        history.append_heads([shown_hash]);
        for (level, _) in cover(shown, until) {
            history.append_subtree(level, subtree()?);
        }
    }
    history.append_heads(rest);
    Some(())
}

/// The heads among the head hashes of a pull that ends with head `last`, newest first, with their numbers.
pub fn heads(words: &[HeadHash], last: u64) -> impl Iterator<Item = (u64, HeadHash)> {
    let header = words.last().and_then(|current| header(words, current));
    let until = header.map_or(0, |(_, until)| until);
    let shown = header.and_then(|(shown, _)| Some((shown, *words.get(1)?)));
    (until..last).rev().map(|leaf| leaf + 1).zip(words.iter().rev().copied()).chain(shown)
}

/// The hash of head `seq`, if it is among [`heads`].
pub fn head_at(words: &[HeadHash], last: u64, seq: u64) -> Option<HeadHash> {
    heads(words, last).find_map(|(at, hash)| (at == seq).then_some(hash))
}

/// Continues the head hashes of a pull with the next head.
pub fn push(words: &mut Vec<HeadHash>, next: HeadHash) {
    if words.last().is_some_and(|current| header(words, current).is_some()) {
        let mut first = *words[0].as_bytes();
        first[..16].copy_from_slice(&mark(&next));
        words[0] = HeadHash::from_bytes(first);
    }
    words.push(next);
}

/// The head hashes of a pull, from those of all heads. Takes time in proportion to their number.
pub fn shorten(all: &[HeadHash], outline: &Outline) -> Option<Vec<HeadHash>> {
    let run =
        |first: u64, end: u64| all.get(usize::try_from(first).ok()?..usize::try_from(end).ok()?);
    let head = |seq: u64| run(seq - 1, seq).map(|run| run[0]).ok_or(());
    let subtree = |level: u32, index: u64| {
        let mut tree = Frontier::EMPTY;
        tree.append_heads(run(index << level, (index + 1) << level).ok_or(())?);
        Ok(tree.root())
    };
    let mut words = outline.words(head, subtree).ok()?;
    words.extend_from_slice(run(outline.until, outline.last)?);
    Some(words)
}

#[cfg(test)]
mod tests;
