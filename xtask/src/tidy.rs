//! Rules for the sources as a whole.
//!
//! Each rule returns findings of one sentence, with place and remedy. No file is changed.

mod cycles;
mod dependencies;
mod formats;
mod layout;
mod modules;
mod sources;

use anyhow::{Context, Result};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Findings of all rules, in a stable order.
pub(crate) fn check(root: &Path) -> Result<Vec<String>> {
    let files = tracked(root)?;
    let mut findings = dependencies::check(root)?;
    findings.extend(sources::check(&files));
    findings.extend(formats::check(&files));
    findings.extend(layout::check(&files));
    findings.extend(cycles::check(&files)?);
    Ok(findings)
}

/// A text file of the repository.
pub(crate) struct File {
    /// Relative to the workspace.
    path: PathBuf,
    text: String,
}

impl File {
    fn is(&self, extension: &str) -> bool {
        self.path.extension().is_some_and(|found| found == extension)
    }

    fn under(&self, prefix: &str) -> bool {
        self.path.starts_with(prefix)
    }
}

/// Text files that git tracks or would add. Binary files are skipped.
fn tracked(root: &Path) -> Result<Vec<File>> {
    let listing = Command::new("git")
        .args(["ls-files", "--cached", "--others", "--exclude-standard", "-z"])
        .current_dir(root)
        .output()
        .context("run git ls-files")?;
    anyhow::ensure!(listing.status.success(), "git ls-files failed in {}", root.display());
    let mut files = Vec::new();
    for path in String::from_utf8_lossy(&listing.stdout).split_terminator('\0').map(PathBuf::from) {
        if let Ok(text) = fs::read_to_string(root.join(&path)) {
            files.push(File { path, text });
        }
    }
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}
