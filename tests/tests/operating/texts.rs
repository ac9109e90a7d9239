//! Checks of the pages that need no cluster.

use crate::operating::{CREATE, NOT_RUN, RUN, page, system};
use std::{collections::BTreeSet, fs, path::Path};
use tests::tools::repository;

/// The tutorial, and all pages for operators.
fn all_pages() -> Vec<String> {
    let files = testkit::files_below(&page::path("")).unwrap();
    let names = files.iter().map(|file| file.file_name().unwrap().to_str().unwrap());
    let pages = names.filter(|name| name.ends_with(".md"));
    pages.chain(["../tutorial.md", "../runbooks.md"]).map(String::from).collect()
}

/// Whether a link on the page `from` leads to a file, and to a heading if it names one.
fn link_works(from: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { from.to_owned() } else { from.with_file_name(file) };
    if anchor.is_empty() {
        return target.exists();
    }
    let text = fs::read_to_string(target).unwrap_or_default();
    text.lines().any(|line| line.starts_with('#') && page::anchor(line) == anchor)
}

#[test]
fn every_page_with_commands_is_run_and_every_link_works() {
    let parts = [RUN, system::RUN, NOT_RUN].concat();
    let listed =
        BTreeSet::from_iter(parts.into_iter().flat_map(page::blocks).map(|block| block.place));
    let mut broken = Vec::new();
    for name in all_pages() {
        for block in page::blocks(&name) {
            assert!(listed.contains(&block.place), "no test runs {}", block.place);
        }
        for link in page::read(&name).split("](").skip(1).filter_map(|rest| rest.split(')').next())
        {
            if !link.contains("://") && !link_works(&page::path(&name), link) {
                broken.push(format!("{name} links to {link}"));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn every_alert_links_to_its_own_runbook() {
    let rules = fs::read_to_string(repository("deploy/monitoring/alerts.yml")).unwrap();
    let alerts = Vec::from_iter(rules.split("- alert: ").skip(1));
    for alert in &alerts {
        let name = alert.lines().next().unwrap();
        let link = alert.lines().find_map(|line| line.trim().strip_prefix("runbook: ")).unwrap();
        assert_eq!(link, format!("docs/runbooks.md#{}", page::anchor(name)));
        assert!(link_works(&repository("README.md"), link), "{name} has no runbook");
    }
    let runbooks = page::read("../runbooks.md").matches("\n### ").count();
    assert_eq!(runbooks, alerts.len(), "a runbook has no alert");
}

#[test]
fn empty_machines_become_recoverable_with_at_most_twelve_commands() {
    let blocks = page::blocks(CREATE);
    let script =
        String::from_iter(blocks.iter().map(|block| block.commands.replace("\\\n", "") + "\n"));
    assert!(!script.contains([';', '&', '|', '(', '`']), "each line is one command");
    // The lines of the environment file are no commands.
    let commands = script.lines().filter(|line| !line.starts_with("AWS_") && *line != "END");
    assert!(commands.count() <= 12, "{script}");
    let shown = blocks.last().unwrap().shown.as_ref().unwrap();
    assert!(shown.iter().any(|line| line.starts_with("recoverable   true")));
}

#[test]
fn pages_have_no_polling_loops_hidden_failures_or_foreign_variables() {
    for name in all_pages() {
        let text = page::read(&name);
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        let commands: String = blocks.collect();
        for word in commands.split([' ', '\n', ';']) {
            assert!(!["until", "while", "sleep", "||", "!"].contains(&word), "{name} has `{word}`");
        }
        // The tests stop at a failure, and an operator's shell would go on to restart the next node.
        for rest in commands.split("\nfor ").skip(1).chain(commands.strip_prefix("for ")) {
            let body = rest.split("done").next().unwrap();
            assert!(!body.contains("--wait"), "{name}: a loop that waits needs `set -e`");
        }
        for rest in commands.split('$').skip(1) {
            let mut words = rest.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
            let variable = words.next().unwrap();
            let is_set = [format!("{variable}="), format!("for {variable} in")]
                .iter()
                .any(|definition| commands.contains(definition));
            assert!(
                is_set || ["", "1", "2", "PWD", "HOLDFAST_ENDPOINTS"].contains(&variable),
                "{name} does not set ${variable}"
            );
        }
    }
}

/// The page names a test as `FILE::NAME`, and a setting as `TABLE.KEY`.
#[test]
fn the_tests_and_settings_in_the_evidence_exist() {
    let page = page::read("../evidence.md");
    let settings = page::read("../../deploy/config.example.toml");
    let rows = page.lines().filter(|line| line.starts_with('|'));
    for name in rows.flat_map(|row| row.split('`').skip(1).step_by(2)) {
        if let Some((file, test)) = name.split_once("::") {
            let mut places = ["tests/tests", ""].iter().map(|place| repository(place).join(file));
            let source = places.find_map(|path| fs::read_to_string(path).ok()).unwrap_or_default();
            assert!(source.contains(&format!("fn {test}(")), "there is no test {name}");
        } else if let Some((table, key)) = name.split_once('.') {
            let table = settings.split("\n[").find(|text| text.starts_with(&format!("{table}]")));
            let is_there = table.is_some_and(|table| table.contains(&format!("\n{key} = ")));
            assert!(is_there, "there is no setting {name}");
        }
    }
}
