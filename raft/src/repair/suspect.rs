//! The last failed read, in the file `suspect` of a node's directory. It tells the next start what to check.
//!
//! ```text
//! 8 "HFSUSP01" | 1 place | 8 number of the file | 1 corruptions | 4 CRC-32C
//! place: 0 rows of the state | 1 table | 2 blob file | 3 any blob file | 4 any file
//! ```
//!
//! The file stays until a scrub ends, also after a check that finds nothing. Data can be wrong under right checksums, as
//! after a fault of the memory, and only the return of the same error shows that. Without this file, a check reads all
//! files.

use std::path::Path;
use std::{fs, io};

use store::engine::rocks::Suspicion;
use store::{Damage, Place};
use types::layout::{FormatError, Writer};

use crate::disk;
use crate::wire::{checked, finish_checked};

const FILE: &str = "suspect";
const MAGIC: &[u8; 8] = b"HFSUSP01";
/// After so many corruptions at one place, its checksums are not believed.
const CORRUPTIONS_MAX: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    /// `None` if the reads have worked, and rows of the state are wrong.
    place: Option<Place>,
    /// How many reports in a row were corruptions at this place.
    corruptions: u8,
}

impl Report {
    /// Stands for a read that may concern every file.
    pub(crate) const ANYWHERE: Report = Report { place: Some(Place::AnyFile), corruptions: 0 };

    pub(crate) fn load(directory: &Path) -> Report {
        disk::read(directory, FILE, Report::decode).ok().flatten().unwrap_or(Report::ANYWHERE)
    }

    /// Stores the report of new damage.
    pub(crate) fn add(directory: &Path, damage: Damage) -> io::Result<()> {
        let Damage::Suspected(suspect) = damage else {
            return Report { place: None, corruptions: 0 }.save(directory);
        };

        let last = Report::load(directory);
        let place = Some(suspect.place);
        let earlier = if last.place == place { last.corruptions } else { 0 };
        let corruptions = if suspect.is_corruption { earlier.saturating_add(1) } else { 0 };
        Report { place, corruptions }.save(directory)
    }

    /// Ends a series of corruptions, after the node has read all its rows.
    pub(crate) fn forget(directory: &Path) {
        // Most nodes have no such file.
        let _ = fs::remove_file(directory.join(FILE));
    }

    pub(crate) fn save(self, directory: &Path) -> io::Result<()> {
        disk::replace(directory, FILE, &self.encode())
    }

    pub(crate) fn suspicion(self) -> Suspicion {
        match self.place {
            None => Suspicion::None,
            Some(place) if self.corruptions < CORRUPTIONS_MAX => Suspicion::Check(place),
            Some(place) => Suspicion::Rewrite(place),
        }
    }

    /// The same report, for all files.
    pub(crate) fn widened(self) -> Report {
        Report { place: Some(Place::AnyFile), ..self }
    }

    fn encode(self) -> Vec<u8> {
        let (kind, number) = match self.place {
            None => (0, 0),
            Some(Place::Table(number)) => (1, number),
            Some(Place::BlobFile(number)) => (2, number),
            Some(Place::AnyBlobFile) => (3, 0),
            Some(Place::AnyFile) => (4, 0),
        };
        finish_checked(Writer::default().bytes(MAGIC).u8(kind).u64(number).u8(self.corruptions))
    }

    fn decode(bytes: &[u8]) -> Result<Report, FormatError> {
        let mut reader = checked("suspect", MAGIC, bytes)?;
        let kind = reader.u8("place")?;
        let number = reader.u64("file")?;
        let place = match kind {
            0 => None,
            1 => Some(Place::Table(number)),
            2 => Some(Place::BlobFile(number)),
            3 => Some(Place::AnyBlobFile),
            4 => Some(Place::AnyFile),
            other => return Err(reader.unknown("place", other.into(), 4)),
        };
        let corruptions = reader.u8("corruptions")?;
        reader.finish()?;
        Ok(Report { place, corruptions })
    }
}

#[cfg(test)]
mod tests {
    use store::Suspect;

    use super::*;

    #[test]
    fn the_format_is_frozen() {
        let report = Report { place: Some(Place::Table(12)), corruptions: 2 };

        assert_eq!(report.encode()[..18], *b"HFSUSP01\x01\0\0\0\0\0\0\0\x0c\x02");
        for place in [Place::Table(12), Place::BlobFile(7), Place::AnyBlobFile, Place::AnyFile] {
            let report = Report { place: Some(place), ..report };
            assert_eq!(Report::decode(&report.encode()).unwrap(), report);
        }
    }

    #[test]
    fn only_three_corruptions_in_a_row_at_one_place_overrule_its_checksums() {
        let directory = tempfile::tempdir().unwrap();
        let is_rewritten_after = |(table, is_corruption)| {
            let suspect = Suspect { place: Place::Table(table), is_corruption };
            Report::add(directory.path(), Damage::Suspected(suspect)).unwrap();
            Report::load(directory.path()).suspicion() == Suspicion::Rewrite(suspect.place)
        };

        let reports =
            [(1, false), (1, false), (1, false), (1, true), (1, true), (2, true), (2, true)];
        assert_eq!(reports.map(is_rewritten_after), [false; 7]);
        assert!(is_rewritten_after((2, true)));
    }
}
