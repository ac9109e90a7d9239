//! The references of `docs/internals/attacks.md` lead to tests or to targets of the Makefile.

use std::{collections::BTreeSet, fs, process::Command};

#[test]
fn every_attack_has_tests_that_exist() {
    let root = tests::tools::repository("");
    let tracked = Command::new("git").args(["ls-files", "*.rs"]).current_dir(&root).output();
    let files = String::from_utf8(tracked.unwrap().stdout).unwrap();
    let sources = files.lines().filter_map(|file| fs::read_to_string(root.join(file)).ok());
    let sources: String = sources.collect();
    let makefile = ["Makefile", "xtask/release.mk"]
        .map(|file| fs::read_to_string(root.join(file)).unwrap())
        .concat();
    let exists = |test: &str| match test.strip_prefix("make ") {
        Some(target) => makefile.contains(&format!("\n{target}:")),
        None => sources.contains(&format!("fn {test}(")),
    };
    let page = fs::read_to_string(root.join("docs/internals/attacks.md")).unwrap();
    let (mut numbers, mut missing) = (BTreeSet::new(), Vec::new());
    for row in page.lines().filter(|line| line.starts_with("| ")) {
        let cells: Vec<_> = row.trim_matches('|').split(" | ").map(str::trim).collect();
        let Ok(number) = cells[0].parse::<u32>() else { continue };
        assert!(cells.len() == 4 && numbers.insert(number), "{row}");
        // Only an attack that Holdfast does not meet may lack a test.
        if cells[2].starts_with("**Not met") && cells[3] == "–" {
            continue;
        }
        let tests = cells[3].split('`').filter(|text| !text.trim().is_empty());
        missing.extend(tests.filter(|test| !exists(test)));
    }
    assert!(missing.is_empty(), "these tests do not exist: {missing:#?}");
    assert!(!numbers.is_empty(), "the page has no table of attacks");
}
