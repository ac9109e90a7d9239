//! The header `prefer` (RFC 7240) of a pull: the parts that the client does not need.
//!
//! A node may ignore it, so a client accepts a complete pull too.

use std::fmt;

use crate::outline::Outline;

/// Maximum size of all records in a brief pull, in bytes.
pub const BRIEF_BYTES: u64 = 256 << 10;

/// The preferences of a pull. The default asks for everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Prefer {
    /// Number of the latest heads whose hashes the client needs. An [`Outline`] may replace the others.
    pub recent_heads: Option<u64>,
    /// An earlier head whose hash the client needs too; 0 for none. Only for a pull of the whole wallet.
    pub wanted_head: u64,
    /// Asks for no records at all if they exceed [`BRIEF_BYTES`]. A listing of links may begin with the head's last one.
    pub is_brief: bool,
}

impl Prefer {
    /// Name of the header.
    pub const HEADER: &str = "prefer";

    /// Asks for the hashes of so many heads.
    pub const fn recent(heads: u64) -> Self {
        Self { recent_heads: Some(heads), wanted_head: 0, is_brief: false }
    }

    /// Sets [`Prefer::wanted_head`].
    #[must_use]
    pub const fn with_head(self, seq: u64) -> Self {
        Self { wanted_head: seq, ..self }
    }

    /// Sets [`Prefer::is_brief`].
    #[must_use]
    pub const fn brief(self) -> Self {
        Self { is_brief: true, ..self }
    }

    /// Parses the header's value. Ignores unknown and invalid preferences.
    pub fn parse(header: &str) -> Self {
        let mut prefer = Self::default();
        for preference in header.split(',').map(str::trim) {
            match preference.split_once('=') {
                Some(("recent-heads", count)) => prefer.recent_heads = count.parse().ok(),
                Some(("wanted-head", seq)) => prefer.wanted_head = seq.parse().unwrap_or(0),
                _ => prefer.is_brief |= preference == "brief",
            }
        }
        prefer
    }

    /// The outline for a client at head `held`, if the wallet is at head `present`. `None` if all hashes are sent.
    pub fn outline(&self, held: u64, present: u64) -> Option<Outline> {
        // The current head names the one before it, so the client compares both hashes.
        let until = present.checked_sub(self.recent_heads?.max(2))?;
        let shown = match held {
            0 if (1..until).contains(&self.wanted_head) => self.wanted_head,
            0 => until,
            _ => held.checked_add(1)?,
        };
        Outline::new(held, shown, until, present)
    }
}

/// The header's value.
impl fmt::Display for Prefer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let preferences = [
            self.recent_heads.map(|count| format!("recent-heads={count}")),
            (self.wanted_head != 0).then(|| format!("wanted-head={}", self.wanted_head)),
            self.is_brief.then(|| "brief".to_owned()),
        ];
        f.write_str(&preferences.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}
