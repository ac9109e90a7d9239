//! Checks that the files which cannot take the version from Cargo.toml repeat it.

use super::{File, text_of};

/// Each file, and the text that it must have.
const PLACES: [(&str, &str); 4] = [
    ("CHANGELOG.md", "\n## VERSION\n"),
    ("docs/compatibility.md", "| VERSION |"),
    ("deploy/helm/holdfast/Chart.yaml", "\nversion: VERSION\nappVersion: VERSION\n"),
    ("client/bindings/typescript/package.json", "\"version\": \"VERSION\""),
];

pub(super) fn check(files: &[File]) -> Vec<String> {
    let mut findings = Vec::new();
    for (path, pattern) in PLACES {
        let expected = pattern.replace("VERSION", env!("CARGO_PKG_VERSION"));
        if !text_of(files, path).contains(&expected) {
            findings.push(format!(
                "{path}: lacks the version of Cargo.toml; write {:?}",
                expected.trim()
            ));
        }
    }
    findings
}
