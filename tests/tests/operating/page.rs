//! Reads the commands of a page, and compares their real output with the output that the page shows.
//!
//! A block fenced as `sh` has commands, and a block fenced as `text` after it shows their output. Every shown line must
//! be in the real output, in that order. Words that vary between runs are masked first (see [`mask`]). A line `…`
//! marks omitted lines, and a `…` at the end of a line cuts it short.
//!
//! Comments steer the test. They apply to the next block of commands.
//!
//! | comment | effect |
//! |---|---|
//! | `<!-- run: COMMAND -->` | runs a command first; `../previous` has the output of the block before |
//! | `<!-- script: FILE -->` | runs the commands of that file in `tests/operating` first |
//! | `<!-- exit: N -->` | the block must end with this exit code, not with 0; `any` if that depends on the machine |
//! | `<!-- answers: FLAGS -->` | appends flags that stand in for the reader's answers on the terminal |
//! | `<!-- background -->` | the commands keep running, as in a terminal of their own; their output is `../terminal` |
//! | `<!-- expect: TEXT -->` | a line has this text with its numbers unmasked; `…` stands for any text |

use std::{fs, path::PathBuf};

/// Commands that change nothing.
const READERS: [&str; 13] = [
    "holdfast admin status",
    "holdfast admin nodes",
    "holdfast admin groups",
    "holdfast admin slots",
    "holdfast admin keys status",
    "holdfast audit verify ",
    "holdfast audit list",
    "holdfast doctor",
    "holdfast wallet list",
    "curl ",
    "holdfast admin backup list",
    "openssl s_client",
    "openssl x509",
];

/// A block of commands, and what it must print.
#[derive(Default)]
pub(crate) struct Block {
    /// Page and line.
    pub(crate) place: String,
    pub(crate) commands: String,
    pub(crate) exit_code: i32,
    pub(crate) may_fail: bool,
    pub(crate) is_background: bool,
    /// The lines of the `text` block, if there is one.
    pub(crate) shown: Option<Vec<String>>,
    pub(crate) expected: Vec<String>,
}

impl Block {
    /// Commands that are on no page.
    pub(crate) fn new(commands: impl Into<String>) -> Block {
        let commands = commands.into();
        Block { place: commands.clone(), commands, ..Block::default() }
    }

    pub(crate) fn expecting(mut self, text: &str) -> Block {
        self.expected.push(text.to_owned());
        self
    }

    /// Whether the commands only look at the cluster, so that they can be repeated until it has settled.
    pub(crate) fn only_reads(&self) -> bool {
        let reads = |line: &str| READERS.iter().any(|reader| line.starts_with(reader));
        self.commands.lines().all(|line| line.starts_with(' ') || reads(line))
    }

    /// The first line that the page shows or expects, and that the output lacks.
    pub(crate) fn missing(&self, output: &str) -> Option<&String> {
        let mut real = output.lines().map(mask);
        let mut shown =
            self.shown.iter().flatten().filter(|line| !["", "…"].contains(&line.trim()));
        let absent = shown.find(|line| match line.strip_suffix('…') {
            Some(start) => !real.any(|real| real.starts_with(&mask(start))),
            None => !real.any(|real| real == mask(line)),
        });
        let is_absent = |text: &&String| !output.lines().any(|line| has_parts(line, text));
        absent.or_else(|| self.expected.iter().find(is_absent))
    }
}

/// The words of a line, with `#` for each that may vary: numbers, times, ids, keys, units, paths, and the names of
/// nodes, which are hexadecimal digits. Neighbours that are masked count as one word.
fn mask(line: &str) -> Vec<&str> {
    let varies = |word: &str| {
        let core = word.trim_matches(|letter: char| letter.is_ascii_punctuation());
        word.contains(|letter: char| letter.is_ascii_digit())
            || word.starts_with('/')
            || word.len() > 30
            || core.chars().all(|letter| letter.is_ascii_hexdigit())
            || ["KiB", "MiB", "ms", "µs", "s"].contains(&core)
    };
    let words = line.split_whitespace();
    let mut words = Vec::from_iter(words.map(|word| if varies(word) { "#" } else { word }));
    words.dedup_by(|word, before| *word == "#" && *before == "#");
    words
}

/// Whether a line has the parts of an expected text, in their order.
fn has_parts(line: &str, expected: &str) -> bool {
    expected.split('…').try_fold(line, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}

pub(crate) fn path(page: &str) -> PathBuf {
    tests::tools::repository("docs/operating").join(page)
}

pub(crate) fn read(page: &str) -> String {
    fs::read_to_string(path(page)).unwrap()
}

/// The anchor by which links name a heading.
pub(crate) fn anchor(heading: &str) -> String {
    let mut anchor = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    anchor
}

/// The blocks of `PAGE`, or of `PAGE#ANCHOR` for a section of the second level.
pub(crate) fn blocks(part: &str) -> Vec<Block> {
    let (page, section) = part.split_once('#').unwrap_or((part, ""));
    let mut is_inside = section.is_empty();
    let text = read(page);
    let mut blocks: Vec<Block> = Vec::new();
    let mut next = Block::default();
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        if !section.is_empty() && line.starts_with("## ") {
            is_inside = anchor(line) == section;
        }
        if !is_inside {
            continue;
        }
        let place = format!("{page}:{}", number + 1);
        let comment = line.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
        match (line, comment.and_then(|comment| comment.split_once(": "))) {
            ("```sh", _) => {
                let commands = fenced(&mut lines).join("\n") + &next.commands;
                blocks.push(Block { place, commands, ..std::mem::take(&mut next) });
            }
            ("```text", _) => blocks.last_mut().unwrap().shown = Some(fenced(&mut lines)),
            ("<!-- background -->", _) => next.is_background = true,
            (_, Some(("run", command))) => {
                blocks.push(Block { place, commands: command.to_owned(), ..Block::default() });
            }
            (_, Some(("script", file))) => {
                let commands = read(&format!("../../tests/operating/{file}"));
                blocks.push(Block { place, commands, ..Block::default() });
            }
            (_, Some(("answers", flags))) => next.commands = format!(" {flags}"),
            (_, Some(("exit", "any"))) => next.may_fail = true,
            (_, Some(("exit", code))) => next.exit_code = code.parse().unwrap(),
            (_, Some(("expect", text))) => next.expected.push(text.to_owned()),
            _ => {}
        }
    }
    blocks
}

/// The lines up to the end of a fenced block.
fn fenced<'a>(lines: impl Iterator<Item = (usize, &'a str)>) -> Vec<String> {
    lines.map(|(_, line)| line.to_owned()).take_while(|line| line != "```").collect()
}

#[test]
fn shown_output_may_differ_in_numbers_and_widths_but_not_in_words_or_order() {
    let shown =
        ["2 current  2026-01-05T10:00:00Z", "…", "seal file works on a", "rotation every …"];
    let block = Block { shown: Some(shown.map(String::from).into()), ..Block::default() };
    let real =
        "  3 current 2027-02-06T11:11:11Z\nother\nseal file works on c\nrotation every 21d: so";
    assert_eq!(block.missing(real), None);
    assert_eq!(block.missing(&real.replace("works", "FAILS")).unwrap(), shown[2]);
    assert!(block.missing(&Vec::from_iter(real.lines().rev()).join("\n")).is_some());
    assert!(Block { expected: vec!["2 current".into()], ..block }.missing(real).is_some());
}
