//! The progress of a scheduled drill.
//!
//! ```text
//! progress = "HFbd" ‖ fmt 01 ‖ backup 32 ‖ created u64 ‖ groups u32 ‖ restore time u64            big-endian
//! ```

use types::layout::{FormatError, Reader, Writer};

const MAGIC: &[u8; 4] = b"HFbd";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrillProgress {
    /// SHA-256 of the manifest file.
    pub backup: [u8; 32],
    /// When the last of these groups passed, in Unix milliseconds.
    pub created_ms: u64,
    /// The number of groups that have passed, from group 1 on.
    pub groups: u32,
    /// The time for their check and restore.
    pub restore_ms: u64,
}

impl DrillProgress {
    pub fn encode(&self) -> Vec<u8> {
        let writer = Writer::default().magic(MAGIC).bytes(self.backup).u64(self.created_ms);
        writer.u32(self.groups).u64(self.restore_ms).finish()
    }

    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = Reader::new("progress of a drill", bytes);
        reader.magic(MAGIC)?;
        let (backup, created_ms) = (reader.fixed("backup")?, reader.u64("time")?);
        let (groups, restore_ms) = (reader.u32("groups")?, reader.u64("restore time")?);
        reader.finish().map(|()| DrillProgress { backup, created_ms, groups, restore_ms })
    }
}
