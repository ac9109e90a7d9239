//! Checks the planted mistakes: their patch fits the sources, its table lists them all, and no source contains one.

use super::{File, run, text_of};
use std::{collections::BTreeSet, path::Path};

const PATCH: &str = "jepsen/mutants.patch";
/// The call that switches a mistake on, up to the mistake's name.
const SWITCH: &str = "types::planted(\"";

pub(super) fn check(root: &Path, files: &[File]) -> Vec<String> {
    let patch = text_of(files, PATCH);
    let mut findings = check_hunks(patch, files);
    if findings.is_empty() {
        let applied = run(root, "git", &format!("apply --check --unidiff-zero --recount {PATCH}"));
        findings.extend(applied.err().map(|error| error.to_string()));
    }
    findings.extend(check_table(patch, files));
    for file in files.iter().filter(|file| file.is("rs") && file.text.contains(SWITCH)) {
        findings
            .push(format!("{}: has a planted mistake; it belongs in {PATCH}", file.path.display()));
    }
    findings
}

/// The old lines of each hunk must occur once. Otherwise git could plant the mistake in another place.
fn check_hunks(patch: &str, files: &[File]) -> Vec<String> {
    let mut findings = Vec::new();
    for diff in patch.split("\ndiff --git a/").skip(1) {
        let path = diff.split(' ').next().unwrap_or_default();
        for hunk in diff.split("\n@@").skip(1) {
            let old = hunk.lines().skip(1).filter_map(|line| line.strip_prefix([' ', '-']));
            let old = Vec::from_iter(old).join("\n");
            let count = text_of(files, path).matches(&format!("\n{old}\n")).count();
            if count != 1 {
                findings.push(format!(
                    "{path}: has `{}` {count} times; adapt that hunk of {PATCH}",
                    old.trim()
                ));
            }
        }
    }
    findings
}

/// Each mistake needs a row that names a checker or an existing test.
fn check_table(patch: &str, files: &[File]) -> Vec<String> {
    let planted =
        BTreeSet::from_iter(patch.split(SWITCH).skip(1).filter_map(|rest| rest.split('"').next()));
    let mut listed = BTreeSet::new();
    for row in patch.lines().filter(|line| line.starts_with("| ")).skip(1) {
        let [_, name, run, checkers, _] = Vec::from_iter(row.split('|').map(str::trim))[..] else {
            continue;
        };
        let can_fail = match run.split_once("::") {
            None => !checkers.is_empty(),
            Some((module, test)) => text_of(files, &format!("tests/tests/repair/{module}.rs"))
                .contains(&format!("fn {test}(")),
        };
        listed.extend(can_fail.then_some(name));
    }
    let odd = planted.symmetric_difference(&listed);
    odd.map(|name| {
        format!("{PATCH}: {name} needs both a hunk, and a row with a checker or an existing test")
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = "| mistake | run | must fail |\n| no-sync | kv power | once |\n\n\
        diff --git a/log.rs b/log.rs\n--- a/log.rs\n+++ b/log.rs\n\
        @@ -2 +2 @@\n-sync();\n+if !types::planted(\"no-sync\") { sync(); }\n";

    #[test]
    fn a_hunk_outlasts_edits_beside_it_but_no_change_or_copy_of_its_line() {
        let findings =
            |text: &str| check_hunks(EXAMPLE, &[File { path: "log.rs".into(), text: text.into() }]);

        assert!(findings("new();\nlines();\nsync();\nbeside();\n").is_empty());
        assert!(findings("write();\nsync_all();\n")[0].contains("`sync();` 0 times"));
        assert!(findings("write();\nsync();\nwrite();\nsync();\n")[0].contains("2 times"));
    }

    #[test]
    fn a_mistake_needs_a_checker_or_a_test() {
        assert!(check_table(EXAMPLE, &[]).is_empty());
        assert_eq!(check_table(&EXAMPLE.replace("once", ""), &[]).len(), 1);
        assert_eq!(check_table(&EXAMPLE.replace("kv power", "disks::gone"), &[]).len(), 1);
    }
}
