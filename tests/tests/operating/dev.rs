//! `holdfast dev`: README's example, the recipes, and the pages whose addresses it prints.

use crate::operating::{
    page::{self, Block},
    site::Site,
};

/// Follows pages whose first block starts `holdfast dev`.
fn follow_on_trial_cluster(parts: &[&str]) -> Site {
    const ENDPOINT: &str = "https://127.0.0.1:7600";
    let mut site = Site::new();
    let mut blocks = parts.iter().flat_map(|part| page::blocks(part));

    let started = site.run(&blocks.next().unwrap());

    // Another test, or the developer's own cluster, may have the port.
    let endpoint = started.split_whitespace().find(|word| word.starts_with("https://")).unwrap();
    assert!(endpoint == ENDPOINT || started.contains("port 7600 is taken"), "{started}");
    for block in blocks {
        site.run(&Block { commands: block.commands.replace(ENDPOINT, endpoint), ..block });
    }
    site
}

/// `client/bindings/tests/recipes.py` runs the recipes in Python.
#[test]
fn the_recipes_for_the_shell_run_as_they_are() {
    follow_on_trial_cluster(&[
        "../recipes/README.md",
        "../recipes/ticket.md",
        "../recipes/rotate-a-secret.md",
        "../recipes/read-only-service.md",
        "../recipes/offline-edit.md",
    ]);
}

#[test]
fn the_example_of_the_readme_runs_as_it_is() {
    let mut site = follow_on_trial_cluster(&["../../README.md#try-it"]);

    site.run(&Block::new(env!("CARGO_BIN_EXE_first_program")).expecting("class BE"));
    let (_, program) = include_str!("../../src/bin/first_program.rs").split_once("\n\n").unwrap();
    for page in ["../../README.md", "../../client/README.md", "../back-ends.md"] {
        assert!(page::read(page).contains(program), "{page}");
    }
}

#[test]
#[ignore = "make test-faults"]
fn dev_names_a_console_that_opens_and_a_status_page_that_measures() {
    let mut site = Site::new();
    let dev =
        Block::new("holdfast dev --nodes 1 --dir dev --probe-every 2").expecting("Ctrl-C ends it");
    let output = site.run(&Block { is_background: true, ..dev });
    let line = |label| output.lines().find_map(|line| line.strip_prefix(label)).unwrap().trim();
    let open =
        |label| format!("curl -sS --cacert dev/ca.pem {}", line(label).split(' ').next().unwrap());

    site.run(&Block::new(format!("{} -passout pass:import", line("Its login:"))));
    let console = format!("{} --cert-type P12 --cert operator.p12:import", open("Console:"));
    site.run(&Block::new(console).expecting("<title>Holdfast console</title>"));

    site.run(&Block::new(format!("{} --no-passphrase", line("A wallet:"))));
    site.run(&Block::new(open("Status page:")).expecting("Everything works"));
}
