//! Finds the commit of the sources, for `holdfast --version`.

use std::{path::Path, process::Command};

/// `git archive` replaces this text with the commit: see .gitattributes.
const ARCHIVED: &str = "$Format:%H$";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = if ARCHIVED.starts_with('$') { checked_out() } else { Some(ARCHIVED.into()) };
    println!("cargo::rustc-env=HOLDFAST_COMMIT={:.7}", commit.as_deref().unwrap_or("unknown"));
}

fn checked_out() -> Option<String> {
    let branch = rev_parse(&["--symbolic-full-name", "HEAD"])?;
    for name in ["HEAD", "logs/HEAD", &branch] {
        let file = rev_parse(&["--git-path", name])?;
        // With a missing file, cargo would run this script for every build.
        if Path::new(&file).exists() {
            println!("cargo::rerun-if-changed={file}");
        }
    }
    rev_parse(&["HEAD"])
}

/// Asks only Holdfast's own repository. A copy of the sources may lie within the repository of another project.
fn rev_parse(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let output = git.args(["--git-dir=../.git", "rev-parse"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
