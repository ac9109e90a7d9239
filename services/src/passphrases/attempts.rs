//! The limit on attempts at one recovery passphrase, and the value of its register.
//!
//! ```text
//! "HFpa" ‖ fmt 01 ‖ count u64 ‖ succeeded u64 ‖ time u64 ‖ request 32 ‖ verifier, or nothing
//! ```

use crypto::opaque::Verifier;
use types::layout::{Reader, Writer};
use types::{FormatError, Secret};

const MAGIC: &[u8; 4] = b"HFpa";
const FAILURES_MAX: u64 = 10;

pub(super) struct Attempts {
    pub(super) count: u64,
    /// Number of the last attempt that succeeded. All later ones count as failures.
    succeeded: u64,
    /// Time of the last attempt, and the hash of its first message.
    last: (u64, [u8; 32]),
    /// Empty once it is destroyed.
    verifier: Verifier,
}

impl Attempts {
    pub(super) fn new(verifier: Verifier) -> Self {
        Self { count: 0, succeeded: 0, last: (0, [0; 32]), verifier }
    }

    /// Counts an attempt, and returns the verifier if it may be evaluated. A repeated one reveals nothing new.
    ///
    /// The tenth takes the verifier with it, because a client never reports a failure.
    pub(super) fn admit(&mut self, request: [u8; 32], now_s: u64) -> Option<Verifier> {
        let is_new = request != self.last.1;
        // A time far ahead comes from a wrong clock, and must not lock the owner out.
        let is_early = now_s.abs_diff(self.last.0) < delay_s(self.failures());
        if self.verifier.0.is_empty() || (is_new && is_early) {
            return None;
        }
        if is_new {
            (self.count, self.last) = (self.count + 1, (now_s, request));
        }
        let kept = if self.failures() < FAILURES_MAX { self.verifier.0.expose() } else { &[] };
        let kept = Verifier(Secret::new(kept.to_vec()));
        Some(std::mem::replace(&mut self.verifier, kept))
    }

    /// Records the success of an attempt. Returns false if that changes nothing.
    pub(super) fn succeed(&mut self, number: u64, verifier: &[u8]) -> bool {
        let is_new = self.succeeded < number && number <= self.count;
        if is_new {
            (self.succeeded, self.verifier) = (number, Verifier(Secret::new(verifier.to_vec())));
        }
        is_new
    }

    fn failures(&self) -> u64 {
        self.count.saturating_sub(self.succeeded)
    }

    pub(super) fn encode(&self) -> Secret {
        let writer = Writer::default().magic(MAGIC).u64(self.count).u64(self.succeeded);
        Secret::new(
            writer.u64(self.last.0).bytes(self.last.1).bytes(self.verifier.0.expose()).finish(),
        )
    }

    pub(super) fn parse(value: &Secret) -> Result<Self, FormatError> {
        let mut reader = Reader::new("attempts", value.expose());
        reader.magic(MAGIC)?;
        Ok(Self {
            count: reader.u64("count")?,
            succeeded: reader.u64("last success")?,
            last: (reader.u64("time")?, reader.fixed("request")?),
            verifier: Verifier(Secret::new(reader.rest().to_vec())),
        })
    }
}

/// The wait after so many failures.
fn delay_s(failures: u64) -> u64 {
    match failures {
        0..=2 => 0,
        3 => 60,
        4 => 600,
        5 => 3600,
        _ => 86_400,
    }
}

#[test]
fn a_clock_that_was_ahead_does_not_lengthen_the_wait() {
    let (mut attempts, now_s) = (Attempts::new(Verifier(Secret::new(vec![1]))), 1_800_000_000);
    let ahead_s = now_s + 40 * 86_400;
    (1..=3).for_each(|request| assert!(attempts.admit([request; 32], ahead_s).is_some()));

    assert!(attempts.admit([4; 32], ahead_s - 5).is_none(), "clocks of nodes differ a little");
    assert!(attempts.admit([4; 32], now_s).is_some());
    assert!(attempts.admit([5; 32], now_s + 599).is_none());
}
