//! Reads a history back, and refuses one that no run can have written.
//!
//! Each end belongs to a start, times never decrease, and a process does one thing at a time and nothing after an
//! unknown outcome. Only ends may be missing, because the harness was killed. Such an operation has an unknown
//! outcome, and the coverage checker reports it. The checkers parse the values of events.

use super::{Event, FaultEvent, Phase, Process, Run, Type, WalletGroup};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead, BufReader, Read},
    path::{Path, PathBuf},
};

/// Maximum length of a line. The largest event is a final read, with about 64 bytes for each element.
const LINE_MAX_BYTES: u64 = 64 << 20;
/// Maximum number of events: about 5 GiB of memory.
const EVENTS_MAX: usize = 10_000_000;
/// Ops of the harness that are no faults.
const OBSERVATIONS: [&str; 8] =
    ["run", "leader", "voters", "wallet", "slots", "probe", "status", "starved"];

/// Why a history cannot be judged.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The file is missing or cannot be opened.
    #[error("open history {}", .0.display())]
    Open(PathBuf, #[source] io::Error),
    /// Reading the file failed.
    #[error("read history {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// A line is invalid.
    #[error("line {line}: {flaw}")]
    Line {
        /// Line number, from 1.
        line: usize,
        /// The error, and how to fix it.
        flaw: String,
    },
}

/// A whole history.
#[derive(Debug, Default)]
pub struct History {
    events: Vec<Event>,
    /// Start and end of each operation, in the order of the starts.
    spans: Vec<(usize, Option<usize>)>,
}

/// An operation: its beginning, and its end if there is one.
#[derive(Clone, Copy, Debug)]
pub struct Operation<'a> {
    /// The `invoke` event.
    pub invoke: &'a Event,
    /// Line on which it begins, from 1.
    pub begun: usize,
    /// The `ok`, `fail` or `info` event.
    pub answer: Option<&'a Event>,
    /// Line on which it ends.
    pub ended: Option<usize>,
}

impl<'a> Operation<'a> {
    /// Kind of its end; `Info` if the end is missing.
    pub fn outcome(&self) -> Type {
        self.answer.map_or(Type::Info, |answer| answer.kind)
    }

    /// Its answer and the line of that, if it is known to have happened.
    pub fn ok(&self) -> Option<(usize, &'a Event)> {
        let answer = self.answer.filter(|answer| answer.kind == Type::Ok)?;
        Some((self.ended?, answer))
    }

    /// Times of its start and end, in nanoseconds, if it has an end.
    pub fn times(&self) -> Option<(u64, u64)> {
        Some((self.invoke.time, self.answer?.time))
    }

    /// Whether the cluster refused it by a rule that the workload expects (`value.refused`).
    pub fn refused(&self) -> bool {
        self.failed_as("refused")
    }

    /// Whether its answer did not verify (`value.broken`).
    pub fn broken(&self) -> bool {
        self.failed_as("broken")
    }

    /// Code of a refusal that the workload does not expect (`value.denied`).
    pub fn denied(&self) -> Option<&'a str> {
        let answer = self.answer.filter(|answer| answer.kind == Type::Fail)?;
        answer.value["denied"].as_str()
    }

    fn failed_as(&self, kind: &str) -> bool {
        self.answer.is_some_and(|answer| {
            answer.kind == Type::Fail && answer.value[kind].as_bool() == Some(true)
        })
    }

    /// Its lines, for people.
    pub fn lines(&self) -> String {
        match self.ended {
            Some(ended) => format!("lines {} to {ended}", self.begun),
            None => format!("line {}, without an end", self.begun),
        }
    }
}

impl History {
    /// Reads a file of JSON lines.
    pub fn read(path: &Path) -> Result<History, ReadError> {
        let file = File::open(path).map_err(|error| ReadError::Open(path.to_owned(), error))?;
        let mut reader = BufReader::new(file);
        let mut builder = Builder::default();
        let mut line = Vec::new();
        loop {
            line.clear();
            match (&mut reader).take(LINE_MAX_BYTES).read_until(b'\n', &mut line) {
                Ok(0) => return Ok(builder.history),
                Ok(_) => builder.line(&line)?,
                Err(error) => return Err(ReadError::Read(path.to_owned(), error)),
            }
        }
    }

    /// All events with their line numbers, from 1.
    pub fn events(&self) -> impl Iterator<Item = (usize, &Event)> {
        self.events.iter().enumerate().map(|(index, event)| (index + 1, event))
    }

    /// Events of the harness with this op, as far as their values can be parsed.
    pub fn of_harness<'a, T: Deserialize<'a>>(
        &'a self,
        op: &str,
    ) -> impl Iterator<Item = (u64, T)> {
        let events = self.events.iter();
        events
            .filter(move |event| event.workload == "nemesis" && event.op == op)
            .filter_map(|event| Some((event.time, T::deserialize(&event.value).ok()?)))
    }

    /// Options of the run, as far as the history has them.
    pub fn run(&self) -> Run {
        self.of_harness("run").next().map(|(_, run)| run).unwrap_or_default()
    }

    /// The group of each wallet whose slot does not move.
    pub(crate) fn wallet_groups(&self) -> BTreeMap<String, u64> {
        self.of_harness::<WalletGroup>("wallet").map(|(_, of)| (of.key, of.group)).collect()
    }

    /// Events of faults with their line numbers. The error is a value of another shape.
    pub fn faults(
        &self,
    ) -> impl Iterator<Item = (usize, &Event, Result<FaultEvent, serde_json::Error>)> {
        let faults = self.events().filter(|(_, event)| {
            event.workload == "nemesis" && !OBSERVATIONS.contains(&&*event.op)
        });
        faults.map(|(line, event)| (line, event, FaultEvent::deserialize(&event.value)))
    }

    /// Line and time at which the run first reached this phase.
    pub fn reached(&self, phase: Phase) -> Option<(usize, u64)> {
        self.faults().find_map(|(line, event, fault)| {
            (fault.ok()?.phase == phase).then_some((line, event.time))
        })
    }

    /// Time of the last event.
    pub fn end_ns(&self) -> u64 {
        self.events.last().map_or(0, |event| event.time)
    }

    /// All operations in the order of their beginnings.
    pub fn operations(&self) -> impl Iterator<Item = Operation<'_>> {
        self.spans.iter().map(|&(begin, end)| Operation {
            invoke: &self.events[begin],
            begun: begin + 1,
            answer: end.map(|end| &self.events[end]),
            ended: end.map(|end| end + 1),
        })
    }

    /// The operations of a workload, by wallet.
    pub fn wallets(&self, workload: &str) -> BTreeMap<&str, Vec<Operation<'_>>> {
        let mut wallets: BTreeMap<&str, Vec<Operation<'_>>> = BTreeMap::new();
        for operation in self.operations().filter(|found| found.invoke.workload == workload) {
            wallets.entry(&operation.invoke.key).or_default().push(operation);
        }
        wallets
    }
}

/// A history that grows event by event.
#[derive(Default)]
pub(super) struct Builder {
    pub(super) history: History,
    processes: BTreeMap<u64, State>,
}

/// State of a process.
#[derive(Clone, Copy)]
enum State {
    /// An operation is open: the index of its span.
    Open(usize),
    /// The process ended on this line.
    Ended(usize),
}

impl Builder {
    fn line(&mut self, line: &[u8]) -> Result<(), ReadError> {
        let Some(text) = line.strip_suffix(b"\n") else {
            return Err(self.flaw(match line.len() as u64 >= LINE_MAX_BYTES {
                true => format!("longer than {LINE_MAX_BYTES} bytes; write one event on one line"),
                false => "it breaks off; delete it to judge the lines before it".to_owned(),
            }));
        };
        match serde_json::from_slice(text) {
            Ok(event) => self.event(event),
            Err(error) => {
                let said = error.to_string();
                let what = said.split(" at line ").next().unwrap_or_default();
                Err(self.flaw(format!(
                    "no event at column {}: {what}; history.md describes a line",
                    error.column()
                )))
            }
        }
    }

    fn flaw(&self, flaw: String) -> ReadError {
        ReadError::Line { line: self.history.events.len() + 1, flaw }
    }

    /// Adds an event.
    pub(super) fn event(&mut self, event: Event) -> Result<(), ReadError> {
        if self.history.events.len() == EVENTS_MAX {
            return Err(self.flaw(format!("more than {EVENTS_MAX} events; judge a shorter run")));
        }
        let before = self.history.end_ns();
        if event.time < before {
            return Err(self.flaw(format!(
                "earlier ({} ns) than the line before it ({before} ns)",
                event.time
            )));
        }
        self.pair(&event).map_err(|flaw| self.flaw(flaw))?;
        self.history.events.push(event);
        Ok(())
    }

    /// Matches an event with the operation that it begins or ends.
    fn pair(&mut self, event: &Event) -> Result<(), String> {
        let Process::Client(process) = event.process else {
            return match event.kind {
                Type::Info => Ok(()),
                _ => Err("the nemesis has events of type `info` only".to_owned()),
            };
        };
        let at = self.history.events.len();
        let span = match self.processes.get(&process).copied() {
            None if is_unsolicited(event) => return Ok(()),
            None if event.kind == Type::Invoke => {
                self.processes.insert(process, State::Open(self.history.spans.len()));
                self.history.spans.push((at, None));
                return Ok(());
            }
            None => {
                return Err(format!("process {process} ends an operation that it did not begin"));
            }
            Some(State::Ended(line)) => {
                return Err(format!(
                    "process {process} continues after its unknown outcome of line {line}"
                ));
            }
            Some(State::Open(span)) => span,
        };
        let begun = self.history.spans[span].0;
        let began = &self.history.events[begun];
        if event.kind == Type::Invoke {
            return Err(format!(
                "process {process} begins while its operation of line {} has no end",
                begun + 1
            ));
        }
        if (&began.workload, &began.op, &began.key) != (&event.workload, &event.op, &event.key) {
            return match is_unsolicited(event) {
                true => Ok(()),
                false => Err(format!(
                    "process {process} ends another operation than it began on line {}",
                    begun + 1
                )),
            };
        }
        self.history.spans[span].1 = Some(at);
        match event.kind {
            Type::Info => self.processes.insert(process, State::Ended(at + 1)),
            _ => self.processes.remove(&process),
        };
        Ok(())
    }
}

/// Whether this is a delivery or another event without a request.
fn is_unsolicited(event: &Event) -> bool {
    event.kind == Type::Ok
        && match (event.workload.as_str(), event.op.as_str()) {
            ("watch", "open" | "see" | "close" | "final") => true,
            ("devices", "use") => event.value["kind"] == "watch",
            _ => false,
        }
}
