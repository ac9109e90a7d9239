//! Golden scripts (`tests/scripts/*.txt`): a description, commands, and the expected output.
//!
//! A script fails if its output differs from the part after `---`. With `RECORD=1` the output is written
//! there instead; review it before committing.

use std::path::{Path, PathBuf};

use store::Reply;
use store::command::SystemReply;
use types::ids::HeadHash;
use types::rejection::Rejection;

mod cluster;
mod wallet;

/// A line of a script: a verb, plain words, and `key=value` pairs.
struct Line<'a> {
    verb: &'a str,
    rest: &'a str,
}

impl<'a> Line<'a> {
    /// Whether the line has this plain word.
    fn has(&self, word: &str) -> bool {
        self.rest.split_whitespace().any(|each| each == word)
    }

    /// The first word after the verb.
    fn first(&self) -> &'a str {
        self.rest.split_whitespace().next().unwrap()
    }

    fn get(&self, key: &str) -> Option<&'a str> {
        let mut pairs = self.rest.split_whitespace().filter_map(|word| word.split_once('='));
        pairs.find(|(each, _)| *each == key).map(|(_, value)| value)
    }

    fn number(&self, key: &str) -> Option<u64> {
        self.get(key).map(|value| value.parse().unwrap())
    }

    /// The values of a comma-separated list; empty if the key is missing.
    fn list(&self, key: &str) -> Vec<&'a str> {
        self.get(key).map(|value| value.split(',').collect()).unwrap_or_default()
    }
}

/// Joins shown values with a separator.
fn join<T: ToString>(values: impl IntoIterator<Item = T>, separator: &str) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(separator)
}

/// Formats a reply for a script. `head` names the hashes.
fn show(reply: &Reply, head: impl Fn(&HeadHash) -> String) -> String {
    match reply {
        Reply::Nothing => "nothing".into(),
        Reply::Pushed { seq, head: hash } => format!("pushed seq={seq} head={}", head(hash)),
        Reply::System(SystemReply::Done) => "done".into(),
        Reply::System(SystemReply::Registered { node }) => format!("registered node={node}"),
        Reply::System(SystemReply::Unfinished) => "unfinished".to_owned(),
        Reply::System(SystemReply::Placed { version }) => format!("placed version={version}"),
        Reply::System(other) => format!("{other:?}"),
        Reply::Rejected(Rejection::Conflict { named, found, found_seq }) => {
            let (named, found) = (head(named), head(found));
            format!("rejected conflict: named {named}, found {found} (seq {found_seq})")
        }
        Reply::Rejected(rejection) => format!("rejected {}: {rejection}", rejection.code()),
    }
}

/// Runs a script. Returns its output if that is not the expected one.
fn run(path: &Path) -> Option<String> {
    let text = std::fs::read_to_string(path).unwrap();
    let (script, expected) = text.split_once("---\n").unwrap_or((&text, ""));
    assert!(script.starts_with("# "), "{}: a script begins with a description", path.display());
    let (mut cluster, mut wallets) = (cluster::Cluster::default(), wallet::Wallets::new());
    let lines = script.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let of_cluster = script.contains("\nbootstrap ");
    let output: String = lines
        .map(|line| {
            let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
            let line = Line { verb, rest };
            (if of_cluster { cluster.run(&line) } else { wallets.run(&line) }) + "\n"
        })
        .collect();
    if std::env::var_os("RECORD").is_some() {
        std::fs::write(path, format!("{script}---\n{output}")).unwrap();
        return None;
    }
    (output != expected).then(|| format!("{}:\n{output}", path.display()))
}

#[test]
fn scripts_have_the_recorded_output() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let scripts = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let outputs: Vec<_> = scripts.map(|path| run(&path)).collect();
    assert!(outputs.len() >= 10, "the scripts are missing");
    let failed: Vec<_> = outputs.into_iter().flatten().collect();
    assert!(failed.is_empty(), "other output than recorded:\n{}", failed.join("\n"));
}
