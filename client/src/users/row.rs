//! The row of a user. docs/internals/formats/stored.md has its layout.

use types::{MemberId, WalletId, tagged};

use crate::error::{Result, state::INVALID};
use crate::wallet::SavedState;

const MAGIC: &[u8] = b"HFus\x01";
const BYTES_MAX: usize = 2048;

/// The parts of the bytes in a [`UserStore`](super::UserStore), for a store that keeps them in columns.
#[derive(Clone, PartialEq, Eq)]
pub struct UserRow {
    /// Changes when `state` is replaced by one that may be older. Instances then load the wallet again.
    pub revision: i64,
    /// Whether the cluster has confirmed the wallet. Until then, another creation may replace the row.
    pub is_created: bool,
    /// Names the protection key of `state` and `code`.
    pub key_id: String,
    /// The bytes of a [`SavedState`].
    pub state: Vec<u8>,
    /// The encrypted recovery code, until it is forgotten.
    pub code: Option<Vec<u8>>,
}

/// Rows with the same origin differ only in their head. Revisions repeat after a database has lost an update.
pub(super) type Origin = (WalletId, MemberId, bool, String, i64);

impl UserRow {
    /// Fails like [`SavedState::parse`].
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        // Encoding it again verifies the checksum.
        Ok(Self::read(bytes).filter(|row| row.encode() == bytes).ok_or(INVALID)?)
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let bytes = bytes.strip_prefix(MAGIC).filter(|_| bytes.len() <= BYTES_MAX)?;
        let (revision, rest) = bytes.split_first_chunk()?;
        let (is_created, mut rest) = rest.split_first()?;
        let mut part = || {
            let length = u16::from_be_bytes(rest.split_off(..2)?.try_into().ok()?);
            Some(rest.split_off(..usize::from(length))?.to_vec())
        };
        Some(Self {
            revision: i64::from_be_bytes(*revision),
            is_created: *is_created == 1,
            key_id: String::from_utf8(part()?).ok()?,
            state: part()?,
            code: Some(part()?).filter(|code| !code.is_empty()),
        })
    }

    /// The bytes to store.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = [MAGIC, &self.revision.to_be_bytes(), &[self.is_created.into()]].concat();
        for part in [self.key_id.as_bytes(), &self.state, self.code.as_deref().unwrap_or_default()]
        {
            bytes.extend((part.len() as u16).to_be_bytes());
            bytes.extend(part);
        }
        let checksum = tagged("holdfast/1 user row", &[&bytes]);
        bytes.extend(&checksum[..4]);
        bytes
    }

    /// Parses `state`.
    pub fn saved_state(&self) -> Result<SavedState> {
        SavedState::parse(&self.state)
    }

    pub(super) fn with_state(&self, state: &SavedState) -> Self {
        Self { state: state.as_bytes().to_vec(), ..self.clone() }
    }

    pub(super) fn origin(&self) -> Result<Origin> {
        let state = self.saved_state()?;
        Ok((state.wallet(), state.device(), state.is_bound(), self.key_id.clone(), self.revision))
    }
}
