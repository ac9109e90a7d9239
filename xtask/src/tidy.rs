//! Rules for the sources as a whole.
//!
//! Each rule returns findings of one sentence, with place and remedy. No file is changed.

mod cycles;
mod dependencies;
mod features;
mod formats;
mod guarantees;
mod layers;
mod layout;
mod modules;
mod mutants;
mod sources;
mod versions;

use anyhow::{Context, Result};
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Findings of all rules, in a stable order.
pub(crate) fn check(root: &Path) -> Result<Vec<String>> {
    let files = tracked(root)?;
    let packages = packages(root)?;
    let mut findings = dependencies::check(&packages);
    findings.extend(features::check(root, &packages)?);
    findings.extend(mutants::check(root, &files));
    findings.extend(versions::check(&files));
    findings.extend(sources::check(&files));
    findings.extend(formats::check(&files));
    findings.extend(guarantees::check(&files));
    findings.extend(layout::check(&files));
    findings.extend(cycles::check(&files)?);
    findings.extend(layers::check(&files)?);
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

/// The text of a file. A missing file is empty.
fn text_of<'a>(files: &'a [File], path: &str) -> &'a str {
    files.iter().find(|file| file.path == Path::new(path)).map_or("", |file| &file.text)
}

/// Returns the output of a command that must succeed. Blanks separate the arguments.
fn run(root: &Path, program: &str, arguments: &str) -> Result<String> {
    let output = Command::new(program).args(arguments.split(' ')).current_dir(root).output();
    let output = output.with_context(|| format!("run {program}"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "`{program} {arguments}` failed: {error}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The packages of the workspace, as `cargo metadata` describes them.
fn packages(root: &Path) -> Result<Vec<Value>> {
    let metadata = run(root, env!("CARGO"), "metadata --format-version=1 --no-deps --locked")?;
    let metadata: Value = serde_json::from_str(&metadata).context("read cargo metadata")?;
    metadata["packages"].as_array().cloned().context("cargo metadata names no packages")
}

/// Text files that git tracks or would add. Binary files are skipped.
fn tracked(root: &Path) -> Result<Vec<File>> {
    let listing = run(root, "git", "ls-files --cached --others --exclude-standard -z")?;
    let mut files = Vec::new();
    for path in listing.split_terminator('\0').map(PathBuf::from) {
        if let Ok(text) = fs::read_to_string(root.join(&path)) {
            files.push(File { path, text });
        }
    }
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}
