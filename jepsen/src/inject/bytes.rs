//! Damages files of a node that is down.

use rand::{RngExt, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io::{self, Write},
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

/// A damaged table. Its node may not read the damaged block for a long time.
pub(crate) struct DamagedTable {
    pub(crate) file: PathBuf,
    pub(crate) intact: Vec<u8>,
    pub(crate) damaged: Vec<u8>,
}

impl DamagedTable {
    /// Undoes the damage in place, unless the node has deleted or replaced the file.
    pub(crate) fn restore(&self) -> io::Result<()> {
        let restored = File::options().write(true).open(&self.file).and_then(|mut file| {
            if fs::read(&self.file)? == self.damaged {
                file.write_all(&self.intact)
            } else {
                Ok(())
            }
        });
        match restored {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            restored => restored,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;

    #[test]
    fn only_a_table_that_is_still_damaged_is_restored() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("table");
        let table = DamagedTable { file, intact: vec![1], damaged: vec![2] };
        table.restore().unwrap();
        assert!(!table.file.exists());
        for (before, after) in [(2, 1), (3, 3)] {
            fs::write(&table.file, [before]).unwrap();
            table.restore().unwrap();
            assert_eq!(fs::read(&table.file).unwrap(), [after]);
        }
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
