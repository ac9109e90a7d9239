//! Checks that `make test` has a test with real nodes for each guarantee.
//!
//! Nextest ignores a name that matches no test, so a renamed test would leave `make test` unnoticed.

use super::{File, text_of};
use std::collections::BTreeMap;

const PAGE: &str = "docs/guarantees.md";
const FILTER: &str = ".config/nextest.toml";

pub(super) fn check(files: &[File]) -> Vec<String> {
    let mut findings = Vec::new();
    for (guarantee, tests) in tests_by_guarantee(text_of(files, PAGE)) {
        if tests.is_empty() {
            findings.push(format!("{PAGE}: {guarantee} has no test in `make test`; name one"));
        }
        for test in tests {
            if !runs_without_tools(files, test) {
                findings.push(format!(
                    "{PAGE}: {test} is missing in tests/tests, or is ignored; name another for {guarantee}"
                ));
            }
            if !text_of(files, FILTER).contains(&format!("\nor test(={test})\n")) {
                findings.push(format!("{FILTER}: the profile `quick` lacks {test}; add it"));
            }
        }
    }
    findings
}

/// The full names of tests in all rows of each guarantee.
fn tests_by_guarantee(page: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut tests = BTreeMap::<_, Vec<_>>::new();
    for row in page.lines().filter(|line| line.starts_with("| G")) {
        let guarantee = row.split(' ').nth(1).unwrap_or_default();
        let code_spans = row.split('`').skip(1).step_by(2);
        tests.entry(guarantee).or_default().extend(code_spans.filter(|span| span.contains("::")));
    }
    tests
}

/// Whether the test exists, and its last attribute is that of a test. An `ignore` would follow that attribute.
fn runs_without_tools(files: &[File], test: &str) -> bool {
    let (module, name) = test.rsplit_once("::").unwrap_or_default();
    let source = text_of(files, &format!("tests/tests/{}.rs", module.replace("::", "/")));
    let Some((before, _)) = source.split_once(&format!("\nasync fn {name}(")) else { return false };
    before.lines().next_back().is_some_and(|line| line.starts_with("#[tokio::test"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROWS: &str = "| G1 | No loss. | `cluster` |\n| G1 | `cluster::kills::survives` |\n";
    const QUICK: &str = "not all()\nor test(=cluster::kills::survives)\n";
    const SOURCE: &str = "#[tokio::test]\nasync fn survives() {}\n";

    fn findings(page: &str, filter: &str, source: &str) -> String {
        let texts = [(PAGE, page), (FILTER, filter), ("tests/tests/cluster/kills.rs", source)];
        check(&texts.map(|(path, text)| File { path: path.into(), text: text.into() })).join("\n")
    }

    #[test]
    fn each_guarantee_needs_a_test_that_exists_runs_and_is_selected() {
        let renamed = SOURCE.replace("survives", "lasts");
        let disabled = SOURCE.replace("async", "#[cfg(any())]\nasync");
        let one_more = format!("{ROWS}| G2 | Fresh reads. | `cluster` |\n");

        assert_eq!(findings(ROWS, QUICK, SOURCE), "");
        assert!(findings(ROWS, QUICK, &renamed).contains("name another for G1"));
        assert!(findings(ROWS, QUICK, &disabled).contains("name another for G1"));
        assert!(findings(ROWS, "", SOURCE).contains("lacks cluster::kills::survives"));
        assert!(findings(&one_more, QUICK, SOURCE).contains("G2 has no test"));
    }
}
