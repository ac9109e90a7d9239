//! Hashes of past heads. A pull with an outline leaves gaps among them.

use types::HeadHash;

use super::{HEADS, Local, Result};

impl Local {
    /// Hash of a head up to the known one. `None` if no pull has brought it.
    pub(crate) fn find_head(&self, seq: u64) -> Result<Option<HeadHash>> {
        self.tables.get(HEADS, seq, |hash| HeadHash::from_bytes(*hash))
    }

    /// Stores heads that are proven to precede the known one.
    pub(crate) fn add_heads(&self, heads: impl Iterator<Item = (u64, HeadHash)>) -> Result<()> {
        self.write(|batch| {
            heads.for_each(|(seq, hash)| batch.insert(HEADS, seq, hash.as_bytes()));
            Ok(())
        })
    }

    /// The rows that may be of another history than that of an update, and would show through its gaps.
    pub(super) fn stale_heads(&self, is_whole: bool, has_gaps: bool) -> Result<Vec<u64>> {
        let mut stale = Vec::new();
        if is_whole {
            self.tables.scan(HEADS, &[], |seq, _| {
                stale.push(seq);
                Ok(())
            })?;
        } else if has_gaps && let Some(state) = self.state()? {
            // Earlier versions removed only the first head of a longer history that they had left.
            let mut seq = state.head.head().seq + 2;
            while self.find_head(seq)?.is_some() {
                stale.push(seq);
                seq += 1;
            }
        }
        Ok(stale)
    }
}
