//! The size of the next commit, and the pause before it.
//!
//! A commit should take a small part of the deadline, also on a slow link. And a writer that never paused would win
//! every race against the other instances of its device, which the cluster cannot tell apart. So it pauses after a run
//! of commits. Runs get longer while no other writer uses those pauses.

use std::time::Duration;

use sync::draft::SMALL_BYTES;

use crate::runtime::Instant;

const ROOM_MAX: usize = 2 << 20;
const RUN_MAX: u32 = 32;
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time for the callers of a commit to queue their next writes. Otherwise they would split into two groups.
const LINGER: Duration = Duration::from_millis(1);

pub(super) struct Pace {
    room: usize,
    /// The head that the next attempt finds, unless another writer has committed.
    expected_seq: Option<u64>,
    attempt_began: Instant,
    /// The commits since the last pause, their time, and their limit.
    run: u32,
    run_time: Duration,
    run_max: u32,
}

impl Pace {
    pub(super) fn new() -> Self {
        Self {
            room: SMALL_BYTES,
            expected_seq: None,
            attempt_began: Instant::now(),
            run: 0,
            run_time: Duration::ZERO,
            run_max: RUN_MAX,
        }
    }

    pub(super) fn room(&self) -> usize {
        self.room
    }

    /// Whether the last commit was accepted a moment ago, so that the next one needs no pull.
    pub(super) fn knows_head(&self) -> bool {
        self.run > 0
    }

    pub(super) fn note_attempt(&mut self, seq: u64) {
        if self.expected_seq.replace(seq).is_some_and(|expected| expected != seq) {
            self.run_max = 1;
        }
        self.attempt_began = Instant::now();
    }

    /// Notes the success of a group with so many `writes` that had an effect. Returns the pause.
    pub(super) fn note_commit(
        &mut self,
        writes: usize,
        bytes: usize,
        deadline: Duration,
    ) -> Duration {
        let (took, target) = (self.attempt_began.elapsed(), deadline / 16);
        let possible = (bytes as f64 * target.div_duration_f64(took)) as usize;
        self.room = possible.clamp(SMALL_BYTES, ROOM_MAX).min(4 * self.room);
        if writes == 0 {
            self.end_run();
            return Duration::ZERO;
        }
        self.expected_seq = self.expected_seq.map(|seq| seq + 1);
        (self.run, self.run_time) = (self.run + 1, self.run_time + took);
        if self.run < self.run_max && self.run_time < deadline / 3 {
            return if took > 10 * LINGER { LINGER } else { Duration::ZERO };
        }
        self.end_run();
        self.run_max = RUN_MAX.min(2 * self.run_max);
        // Another writer needs a pull and a commit.
        (2 * took).min(target).min(PAUSE_MAX)
    }

    pub(super) fn note_failure(&mut self, bytes: usize) {
        self.room = bytes / 2;
        self.end_run();
    }

    fn end_run(&mut self) {
        (self.run, self.run_time) = (0, Duration::ZERO);
    }
}
