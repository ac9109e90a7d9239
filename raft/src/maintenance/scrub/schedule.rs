//! The schedule and the progress of the scrub, in the file `scrub` of a node's directory.
//!
//! ```text
//! 8 "HFSCRUB1" | 8 start of the interval | 8 end of the last scrub | 4 step | 4+n last file | 4 CRC-32C
//! ```
//!
//! Times are Unix seconds. A damaged file or a clock that went back causes an early scrub, never a late one.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use types::layout::{FormatError, Writer};

use crate::disk;
use crate::wire::{checked, finish_checked};

const FILE: &str = "scrub";
const MAGIC: &[u8; 8] = b"HFSCRUB1";
/// Lower steps verify the files.
pub(super) const FIRST_GROUP_STEP: u32 = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Schedule {
    /// When the last scrub ended, or else when the node first started.
    pub(super) since_s: u64,
    /// When the last scrub ended; zero: never.
    pub(super) ended_s: u64,
    /// The step of the running scrub: first the files, then the groups.
    pub(super) step: u32,
    /// The number of the last verified file. Older programs have stored a key here, which counts as none.
    pub(super) last_file: Option<u64>,
}

impl Schedule {
    /// Loads the schedule, or begins one.
    pub(super) fn open(directory: &Path, now_s: u64) -> io::Result<Self> {
        match fs::read(directory.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let new = Schedule { since_s: now_s, ..Schedule::default() };
                new.save(directory).map(|()| new)
            }
            bytes => Ok(Schedule::decode(&bytes?).unwrap_or_default()),
        }
    }

    pub(super) fn save(&self, directory: &Path) -> io::Result<()> {
        let writer = Writer::default().bytes(MAGIC).u64(self.since_s).u64(self.ended_s);
        let last_file = Vec::from_iter(self.last_file.into_iter().flat_map(u64::to_be_bytes));
        disk::replace(directory, FILE, &finish_checked(writer.u32(self.step).sized(last_file)))
    }

    /// The time since the interval began.
    pub(super) fn age(&self, now_s: u64) -> Duration {
        now_s.checked_sub(self.since_s).map_or(Duration::MAX, Duration::from_secs)
    }

    fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        let mut reader = checked("schedule of the scrub", MAGIC, bytes)?;
        let (since_s, ended_s) = (reader.u64("start")?, reader.u64("end")?);
        Ok(Schedule {
            since_s,
            ended_s,
            step: reader.u32("step")?,
            last_file: reader.sized("file")?.try_into().ok().map(u64::from_be_bytes),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_wrong_clocks_and_damage_never_delay_a_scrub() {
        let directory = tempfile::tempdir().unwrap();
        let open = |now_s| Schedule::open(directory.path(), now_s).unwrap();
        let running = Schedule { step: 2, last_file: Some(7), ..open(1000) };
        assert_eq!(open(1030).age(1030), Duration::from_secs(30));
        assert_eq!(open(900).age(900), Duration::MAX);

        running.save(directory.path()).unwrap();
        assert_eq!(open(1030), running);
        let start = b"HFSCRUB1\0\0\0\0\0\0\x03\xe8\0\0\0\0\0\0\0\0\0\0\0\x02";
        let frozen = |end: &[u8]| finish_checked(Writer::default().bytes(start).bytes(end));
        let saved = fs::read(directory.path().join(FILE)).unwrap();
        assert_eq!(saved, frozen(b"\0\0\0\x08\0\0\0\0\0\0\0\x07"));
        let with_key = Schedule::decode(&frozen(b"\0\0\0\x01\x07")).unwrap();
        assert_eq!(with_key, Schedule { last_file: None, ..running });

        fs::write(directory.path().join(FILE), "damaged").unwrap();
        assert_eq!(open(1030).age(1030), Duration::from_secs(1030));
    }
}
