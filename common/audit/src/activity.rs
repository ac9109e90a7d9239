//! An action on a wallet. Its leaf has only the hash of a salted description, the opening.
//!
//! The activity is stored under the wallet's data key, which also gives the salt. So leaves cannot be linked without
//! that key, erasure removes the link, and an opening proves one action and reveals no other.
//!
//! ```text
//! activity = group u32 ‖ leaves u64 ‖ time u64 ‖ length u8 ‖ actor ‖ action to the end
//! ```

use types::layout::{Reader, Writer};
use types::{FormatError, GroupId, HeadHash, WalletId, tagged};

/// Who did what to a wallet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activity {
    /// The log that has its leaf. The wallet may have moved since.
    pub group: GroupId,
    /// Number of leaves in that log when the action was proposed. Its leaf follows soon after.
    pub leaves: u64,
    /// In Unix milliseconds.
    pub time_ms: u64,
    /// One line: `member` and its id, `account`, `stranger`, `cluster`, or the name of staff.
    pub actor: String,
    /// One line.
    pub action: String,
}

impl Activity {
    /// Encodes the activity, to be encrypted.
    pub fn encode(&self) -> Vec<u8> {
        let writer = Writer::with_capacity(96).u32(self.group.0).u64(self.leaves).u64(self.time_ms);
        writer.text(&self.actor).bytes(&self.action).finish()
    }

    /// Parses an activity.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("activity", bytes);
        Ok(Self {
            group: GroupId(reader.u32("group")?),
            leaves: reader.u64("leaves")?,
            time_ms: reader.u64("time")?,
            actor: reader.text("actor")?,
            action: String::from_utf8_lossy(reader.rest()).into_owned(),
        })
    }

    /// The description at the head that the action made or found.
    pub fn opening(&self, wallet: &WalletId, seq: u64, head: &HeadHash, salt: &[u8; 16]) -> String {
        let Self { time_ms, actor, action, .. } = self;
        // As long as it is stored.
        let actor = &actor[..actor.floor_char_boundary(u8::MAX.into())];
        let (wallet, head, salt) = (hex::encode(wallet), hex::encode(head), hex::encode(salt));
        format!(
            "wallet: {wallet}\nhead: {seq} {head}\ntime_ms: {time_ms}\nactor: {actor}\naction: {action}\nsalt: {salt}\n"
        )
    }
}

/// The token in the leaf of an opening.
pub fn token(opening: &str) -> [u8; 32] {
    tagged("holdfast/1 action", &[opening.as_bytes()])
}
