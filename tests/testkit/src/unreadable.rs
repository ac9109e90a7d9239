//! Makes a single file unreadable, also for root.

use rustix::fs::{CWD, FileType, Mode, mknodat};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// A file that is replaced by a socket. Each read fails, as on a bad sector, until a write replaces the file.
pub struct Unreadable {
    file: PathBuf,
    bytes: Vec<u8>,
}

impl Unreadable {
    /// Replaces the file in one step, so that it is never missing.
    ///
    /// # Errors
    /// The file cannot be read, or its directory cannot be written.
    pub fn make(file: &Path) -> io::Result<Unreadable> {
        let bytes = fs::read(file)?;
        let draft = file.with_extension("draft");
        mknodat(CWD, &draft, FileType::Socket, Mode::RUSR, 0)?;
        fs::rename(draft, file)?;
        Ok(Unreadable { file: file.to_owned(), bytes })
    }

    /// Puts the file back, in one step too.
    ///
    /// # Errors
    /// Its directory cannot be written.
    pub fn mend(self) -> io::Result<()> {
        let draft = self.file.with_extension("draft");
        fs::write(&draft, self.bytes)?;
        fs::rename(draft, self.file)
    }
}
