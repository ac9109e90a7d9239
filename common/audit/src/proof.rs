//! Inclusion proofs that are verified offline. The extra data is the leaf as an entry bundle has it, followed by the
//! description that a wallet's leaf hides.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use types::TreeHash;
use types::tree::{leaf_hash, verify_inclusion};

use crate::checkpoint::{Checkpoint, hash_lines, parse_hash};
use crate::{AuditError, AuditRecord, Verifier, activity, number, tile};

pub(crate) const FIRST_LINE: &str = "c2sp.org/tlog-proof@v1\n";

/// Shows that a leaf is in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The leaf.
    pub leaf: Vec<u8>,
    /// The text whose hash is the leaf's token; empty if it is not revealed.
    pub opening: String,
    /// The place of the leaf.
    pub index: u64,
    /// The hashes from its sibling up.
    pub path: Vec<TreeHash>,
    /// The signed checkpoint.
    pub checkpoint: String,
}

impl Proof {
    /// Parses a proof.
    ///
    /// # Errors
    /// The text is none.
    pub fn parse(text: &str) -> Result<Self, AuditError> {
        let parse = || {
            let (lines, checkpoint) = text.strip_prefix(FIRST_LINE)?.split_once("\n\n")?;
            let mut lines = lines.split('\n');
            let extra = BASE64.decode(lines.next()?.strip_prefix("extra ")?).ok()?;
            let (length, rest) = extra.split_first_chunk()?;
            let (leaf, opening) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
            Some(Self {
                leaf: leaf.to_vec(),
                opening: str::from_utf8(opening).ok()?.to_owned(),
                index: number(lines.next()?.strip_prefix("index ")?)?,
                path: lines.map(parse_hash).collect::<Option<_>>()?,
                checkpoint: checkpoint.to_owned(),
            })
        };
        parse().ok_or(AuditError::Malformed("inclusion proof"))
    }

    /// Verifies the proof under the key of the log, and the cosignatures of all these cosigners.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(
        &self,
        key: &Verifier,
        cosigners: &[Verifier],
    ) -> Result<AuditRecord, AuditError> {
        let checkpoint = Checkpoint::open(&self.checkpoint, key)?;
        cosigners.iter().try_for_each(|cosigner| cosigner.open(&self.checkpoint).map(drop))?;
        let is_included = verify_inclusion(
            &leaf_hash(&self.leaf),
            self.index,
            checkpoint.size,
            &checkpoint.root,
            &self.path,
        );
        is_included
            .map_err(|_| AuditError::Mismatch("its leaf is not in the log at this place"))?;
        let leaf = AuditRecord::parse(&self.leaf)
            .map_err(|_| AuditError::Malformed("leaf of this release"))?;
        if !self.opening.is_empty() && activity::token(&self.opening) != leaf.token {
            return Err(AuditError::Mismatch("its leaf records another action"));
        }
        Ok(leaf)
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let extra = BASE64.encode(
            [tile::bundle(std::slice::from_ref(&self.leaf)), self.opening.clone().into_bytes()]
                .concat(),
        );
        write!(
            f,
            "{FIRST_LINE}extra {extra}\nindex {}\n{}\n{}",
            self.index,
            hash_lines(&self.path),
            self.checkpoint
        )
    }
}
