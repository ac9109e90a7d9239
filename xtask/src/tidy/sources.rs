//! Rules for single files: names, leftovers, and confined libraries.

use super::File;

/// Output of a generator, which a test compares with its source.
const GENERATED: &str = "common/proto/generated";

/// Markers of unfinished work, split so that this file does not match them.
const LEFTOVERS: [(&str, &str); 7] = [
    ("todo", "!("),
    ("unimplemented", "!("),
    ("FIX", "ME"),
    ("XX", "X:"),
    ("dbg", "!("),
    ("#[ig", "nore"),
    ("not yet imple", "mented"),
];

/// The end of the mark of a test that needs root or further tools.
const RUN_BY_MAKE: &str = "= \"make test";

pub(super) fn check(files: &[File]) -> Vec<String> {
    files.iter().flat_map(file).collect()
}

fn file(file: &File) -> Vec<String> {
    let place = file.path.display();
    let mut findings = Vec::new();
    if file.is("rs") && !file.under(GENERATED) {
        findings.extend(rust(file));
    }
    if file.is("rs") || file.is("md") || file.is("sh") || file.is("toml") || file.is("proto") {
        for (number, line) in file.text.lines().enumerate() {
            for (head, tail) in LEFTOVERS {
                if line.contains(&format!("{head}{tail}")) && !line.contains(RUN_BY_MAKE) {
                    findings.push(format!("{place}:{}: leftover `{head}{tail}`", number + 1));
                }
            }
            if line.ends_with(' ') && !file.is("md") {
                findings.push(format!("{place}:{}: blank at the end of the line", number + 1));
            }
        }
    }
    findings
}

fn rust(file: &File) -> Vec<String> {
    let place = file.path.display();
    let mut findings = Vec::new();
    let name = file.path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    match name {
        "mod.rs" => findings.push(format!("{place}: put it beside its folder as `foo.rs`")),
        "utils.rs" | "util.rs" | "helpers.rs" | "common.rs" | "misc.rs" | "manager.rs" => {
            findings.push(format!("{place}: the name says nothing; name the idea"));
        }
        _ => {}
    }
    if !file.text.starts_with("//!")
        && !file.text.starts_with("#!")
        && !place.to_string().contains("tests")
    {
        findings.push(format!("{place}: begins without a module header (`//!`)"));
    }
    for (word, home) in
        [("bincode::", "store/src/codec"), ("openraft::", "raft"), ("rocksdb::", "store")]
    {
        if file.text.contains(word)
            && !file.under(home)
            && file.path.to_string_lossy() != format!("{home}.rs")
            && !file.under("xtask")
            && !place.to_string().contains("tests")
        {
            findings.push(format!("{place}: names `{word}`, which stays inside {home}"));
        }
    }
    if (file.under("api/src") || file.under("services"))
        && name != "tests.rs"
        && ["rand::rng()", "rand::random(", "rand::random::"]
            .iter()
            .any(|call| file.text.contains(call))
    {
        findings.push(format!("{place}: uses the generator of the process; call `kms::rng()`"));
    }
    findings
}
