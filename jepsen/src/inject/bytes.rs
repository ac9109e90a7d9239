//! Damages files of a node that is down.

use rand::{RngExt, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

/// Kind of damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Damage {
    /// One bit is flipped.
    Flip,
    /// The end is missing.
    Cut,
    /// The last page is zeros, as after a lost write.
    Torn,
}

const PAGE: usize = 4_096;
/// End of the property `rocksdb.column.family.name` with its value, in a table of the state.
const OF_STATE: &[u8] = b"namestate";

/// Damages a file at a random place. Returns how many bytes differ or are missing: 0 for an empty file.
///
/// # Errors
/// The file cannot be read or written.
pub fn damage(file: &Path, damage: Damage, random: &mut StdRng) -> io::Result<usize> {
    testkit::damage(file, |bytes| {
        let length = bytes.len();
        let last_page = length.min(PAGE);
        match damage {
            _ if length == 0 => {}
            Damage::Flip => {
                bytes[random.random_range(0..length)] ^= 1 << random.random_range(0..8);
            }
            Damage::Cut => bytes.truncate(length - random.random_range(1..=last_page)),
            Damage::Torn => bytes[length - last_page..].fill(0),
        }
    })
}

/// The files of a data directory, without those that a repair has set aside.
pub(crate) fn files_in_use(data: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = testkit::files_below(data)?;
    files.retain(|file| file.parent() == Some(data) || file.starts_with(data.join("db")));
    Ok(files)
}

/// The largest table of the state below a data directory, with its length.
pub(crate) fn largest_state_table(data: &Path) -> io::Result<Option<(usize, PathBuf)>> {
    let mut largest = None;
    for file in files_in_use(data)?.into_iter().filter(|file| is_table(file)) {
        let bytes = fs::read(&file)?;
        let properties = &bytes[bytes.len().saturating_sub(2 * PAGE)..];
        if properties.windows(OF_STATE.len()).any(|part| part == OF_STATE) {
            largest = largest.max(Some((bytes.len(), file)));
        }
    }
    Ok(largest)
}

pub(crate) fn is_table(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "sst")
}

/// A table that a fault has damaged.
pub(crate) struct DamagedTable {
    pub(crate) file: PathBuf,
    content: Vec<u8>,
    /// An unreadable table has the same content as the spare that replaces it.
    inode: u64,
}

impl DamagedTable {
    pub(crate) fn read(file: &Path) -> io::Result<DamagedTable> {
        let inode = file.metadata()?.ino();
        Ok(DamagedTable { file: file.to_owned(), content: fs::read(file)?, inode })
    }

    /// Whether its node still has it. A new database uses the same names again.
    pub(crate) fn is_in_place(&self) -> bool {
        DamagedTable::read(&self.file)
            .is_ok_and(|now| now.content == self.content && now.inode == self.inode)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn a_damaged_table_counts_until_it_is_replaced_or_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("table");
        fs::write(&file, [1]).unwrap();
        let table = DamagedTable::read(&file).unwrap();
        assert!(table.is_in_place());
        fs::write(&file, [2]).unwrap();
        assert!(!table.is_in_place());
        fs::remove_file(&file).unwrap();
        assert!(!table.is_in_place());
    }

    #[test]
    fn damage_returns_the_number_of_changed_bytes() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        let mut random = StdRng::seed_from_u64(1);
        let mut damaged = |kind, content: &[u8]| {
            fs::write(&file, content).unwrap();
            damage(&file, kind, &mut random).unwrap()
        };
        assert_eq!(damaged(Damage::Flip, &[1; 10_000]), 1);
        assert!((1..=PAGE).contains(&damaged(Damage::Cut, &[1; 10_000])));
        assert_eq!(damaged(Damage::Torn, &[1; 10_000]), PAGE);
        assert_eq!(damaged(Damage::Torn, &[1; 100]), 100);
        assert_eq!(damaged(Damage::Flip, &[]), 0);
    }
}
