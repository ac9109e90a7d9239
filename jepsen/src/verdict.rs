//! Verdict of a run, or of one of its checkers. See `history.md`.

use serde::Serialize;

/// A verdict with its reasons.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", content = "reasons", rename_all = "lowercase")]
pub enum Verdict {
    /// Everything was checked, and every rule holds.
    #[default]
    Pass,
    /// A pass that covers only a part of the time. The texts say which part.
    #[serde(rename = "pass")]
    Scoped(Vec<String>),
    /// Something could not be checked, for these reasons. Not a pass.
    Unknown(Vec<String>),
    /// A rule is broken, for these reasons.
    Fail(Vec<String>),
}

impl Verdict {
    /// Fails with one reason.
    pub fn fail(reason: impl Into<String>) -> Self {
        Verdict::Fail(vec![reason.into()])
    }

    /// Unknown for one reason.
    pub fn unknown(reason: impl Into<String>) -> Self {
        Verdict::Unknown(vec![reason.into()])
    }

    /// Fails with these reasons, or passes if there is none.
    pub fn of(findings: Vec<String>) -> Self {
        if findings.is_empty() { Verdict::Pass } else { Verdict::Fail(findings) }
    }

    /// Combines two verdicts: a failure outweighs unknown, and unknown outweighs a pass. Reasons of the same
    /// weight are kept in order. The scope of a pass is dropped.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Verdict::Fail(mut mine), Verdict::Fail(theirs)) => {
                mine.extend(theirs);
                Verdict::Fail(mine)
            }
            (Verdict::Unknown(mut mine), Verdict::Unknown(theirs)) => {
                mine.extend(theirs);
                Verdict::Unknown(mine)
            }
            (fail @ Verdict::Fail(_), _) | (_, fail @ Verdict::Fail(_)) => fail,
            (unknown @ Verdict::Unknown(_), _) | (_, unknown @ Verdict::Unknown(_)) => unknown,
            _ => Verdict::Pass,
        }
    }

    /// Says what a pass covers. Any other verdict stays as it is.
    #[must_use]
    pub(crate) fn within(self, scope: Vec<String>) -> Self {
        if self == Verdict::Pass && !scope.is_empty() { Verdict::Scoped(scope) } else { self }
    }

    /// One word for tables.
    pub fn word(&self) -> &'static str {
        match self {
            Verdict::Pass | Verdict::Scoped(_) => "pass",
            Verdict::Unknown(_) => "unknown",
            Verdict::Fail(_) => "fail",
        }
    }

    /// Exit code of a run: 0 for pass, 1 for fail, 2 for unknown.
    pub fn exit_code(&self) -> u8 {
        match self {
            Verdict::Pass | Verdict::Scoped(_) => 0,
            Verdict::Fail(_) => 1,
            Verdict::Unknown(_) => 2,
        }
    }

    /// Why it is not a pass, or what the pass covers.
    pub fn reasons(&self) -> &[String] {
        match self {
            Verdict::Pass => &[],
            Verdict::Scoped(reasons) | Verdict::Unknown(reasons) | Verdict::Fail(reasons) => {
                reasons
            }
        }
    }
}
