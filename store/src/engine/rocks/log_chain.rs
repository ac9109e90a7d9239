//! Opens a database whose write-ahead log ends in failed writes.
//!
//! Each file of that log begins with the number, last sequence number and length of the file before it (decision 0095).
//! RocksDB accepts no write after one has failed, as on a full disk, but a flush or its own recovery still begins new
//! files. These files stay without writes, and RocksDB takes their links for damage. Two such links are ignored:
//!
//! * One has the right sequence number, but its length includes the failed write.
//! * One skips a file whose creation has failed.
//!
//! A lost write or a lost file breaks a link in other ways.

/// Whether RocksDB writes and verifies the links between the files of its write-ahead log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LogChain {
    Kept,
    Ignored,
}

/// Calls `open_with`, and again without the chain if only failed writes have broken it.
pub(super) fn open<T>(
    open_with: impl Fn(LogChain) -> Result<T, rocksdb::Error>,
) -> Result<T, rocksdb::Error> {
    match open_with(LogChain::Kept) {
        Err(cause) if follows_failed_write(cause.as_ref()) => open_with(LogChain::Ignored),
        opened => opened,
    }
}

/// As [`open`], for a database that will serve. Its new files always form a chain.
pub(super) fn open_to_serve<T>(
    open_with: impl Fn(LogChain) -> Result<T, rocksdb::Error>,
) -> Result<T, rocksdb::Error> {
    open(|chain| {
        if chain == LogChain::Ignored {
            // RocksDB moves the old files' writes into tables, and begins a new log.
            drop(open_with(chain)?);
        }
        open_with(LogChain::Kept)
    })
}

/// RocksDB compares the file number first, then the sequence number, and the length last.
fn follows_failed_write(error: &str) -> bool {
    let has_other_length = error.contains("Mismatched size of the WAL");
    let has_further_file = error.contains("Mismatched predecessor log number")
        && number_after(error, " Observed ") > number_after(error, " Recorded ");
    has_other_length || has_further_file
}

fn number_after(text: &str, label: &str) -> Option<u64> {
    let (_, after) = text.rsplit_once(label)?;
    after.split(|letter: char| !letter.is_ascii_digit()).next()?.parse().ok()
}
