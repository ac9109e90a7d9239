//! Reads the texts of RocksDB's errors. Its C interface reports the place of a failure in no other way.

/// The start of a key that a text may show: group, incarnation and slot, but no wallet.
const SHOWN_KEY_BYTES: usize = 14;
const FROM_KEY: &str = ", reading from key ";

/// What the texts of one or more errors say.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    /// Whether data is missing, unreadable, or differs from what was written.
    pub(super) is_damage: bool,
    /// The numbers of the named tables.
    pub(super) tables: Vec<u64>,
    /// The numbers of the named blob files. RocksDB names them only in errors of the operating system.
    pub(super) blob_files: Vec<u64>,
    pub(super) concerns_blobs: bool,
    /// A key shortly before the unreadable body; see [`with_key`].
    pub(super) from_key: Option<Vec<u8>>,
    /// Whether it reports a corruption, and not even the kind of the file.
    pub(super) is_anywhere: bool,
    /// The end of the last path, with the offset if there is one. It tells damaged blocks apart.
    pub(super) place: String,
}

impl Message {
    pub(super) fn parse(text: &str) -> Self {
        let says = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
        let is_corruption = says(&["Corruption"]);
        let is_missing = says(&["IO error"]) && says(&["No such file or directory"]);
        let is_bad_sector = says(&["While pread"])
            && says(&[".sst: Input/output error", ".blob: Input/output error"]);
        let (tables, blob_files) = (numbers(text, ".sst"), numbers(text, ".blob"));
        let concerns_blobs =
            !blob_files.is_empty() || says(&[" blob", " Blob", "Column family ID mismatch"]);
        let has_kind = concerns_blobs || !tables.is_empty() || says(&[".log", "MANIFEST"]);
        Message {
            is_damage: is_corruption || is_missing || is_bad_sector,
            tables,
            blob_files,
            concerns_blobs,
            from_key: text.split_once(FROM_KEY).and_then(|(_, rest)| {
                hex::decode(rest.split(|letter: char| !letter.is_ascii_hexdigit()).next()?).ok()
            }),
            is_anywhere: is_corruption && !has_kind,
            place: text.rsplit_once('/').map_or("", |(_, place)| place).to_owned(),
        }
    }

    pub(super) fn names_table(&self, name: &str) -> bool {
        self.tables.contains(&table_number(name))
    }
}

/// Adds the start of the key to the text of a failed read of a body, for which RocksDB names no place.
pub(super) fn with_key(text: String, key: &[u8]) -> String {
    if !Message::parse(&text).concerns_blobs {
        return text;
    }
    text + FROM_KEY + &hex::encode(&key[..key.len().min(SHOWN_KEY_BYTES)])
}

/// The number in the name of a table, such as `/000012.sst`.
pub(super) fn table_number(name: &str) -> u64 {
    numbers(name, ".sst").pop().unwrap_or(0)
}

fn numbers(text: &str, extension: &str) -> Vec<u64> {
    let number = |(at, _): (usize, &str)| {
        text[..at].rsplit(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
    };
    text.match_indices(extension).filter_map(number).collect()
}

#[test]
fn damage_is_told_from_other_errors_and_its_files_are_found() {
    let table = Message::parse("Corruption: block checksum mismatch in /a.sst/000012.sst offset 7");
    assert!(table.is_damage && !table.concerns_blobs && !table.is_anywhere);
    assert_eq!((table.tables, &*table.place), (vec![12], "000012.sst offset 7"));

    let sector =
        Message::parse("IO error: While pread offset 0 len 30: /d/000009.blob: Input/output error");
    assert!(sector.is_damage && sector.concerns_blobs && sector.blob_files == [9]);

    let body = Message::parse(&with_key("Corruption: Blob CRC mismatch".into(), &[7; 47]));
    assert_eq!(body.from_key, Some(vec![7; 14]));
    assert!(body.concerns_blobs && body.blob_files.is_empty() && !body.is_anywhere);

    assert!(Message::parse("Corruption: bad entry in block").is_anywhere);
    assert!(!Message::parse("IO error: No space left on device: /d/000012.sst").is_damage);
}
