//! The only source of randomness in a simulated run.
//!
//! Much in a node draws random numbers by itself: the order in which tokio polls the branches of a
//! `select!` and wakes tasks, the keys of hash maps, election timeouts, jitter, new ids. They all come
//! from glibc's `getrandom`, and a program that defines this symbol replaces the function (std documents
//! that its calls permit this). On a thread with a seed, the replacement draws from the seed. On every
//! other thread it returns system randomness.
//!
//! `clock_gettime` is replaced too, and stands still on a thread with a seed: code that uses the
//! system's clock instead of tokio's (h2 forgets streams that were reset a second ago) must not depend
//! on the machine's load.

#![allow(unsafe_code, reason = "a symbol of the C library is defined, with its signature")]

use std::cell::Cell;
use std::fs::File;
use std::io::Read;

use rustix::time::ClockId;

thread_local! {
    static STREAM: Cell<Option<u64>> = const { Cell::new(None) };
}

/// The fixed clock of a thread with a seed, in seconds. As a date, it is a day in 2026.
const STANDS_AT: i64 = 1_790_000_000;

#[repr(C)]
struct Timespec {
    seconds: i64,
    nanos: i64,
}

/// From here on this thread draws from the seed.
pub(super) fn begin(seed: u64) {
    STREAM.set(Some(seed));
}

/// Runs `work` with the system's randomness and clocks. Work that draws a varying amount of randomness
/// must not take it from the seed.
pub(super) fn unseeded<T>(work: impl FnOnce() -> T) -> T {
    let stream = STREAM.take();
    let done = work();
    STREAM.set(stream);
    done
}

/// SplitMix64.
fn next(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut word = *state;
    word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// As `getrandom(2)`.
///
/// # Safety
/// `buffer` must be good for writing `length` bytes, as for the call it takes the place of.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    if length == 0 {
        return 0;
    }
    // SAFETY: as asked of the caller.
    let bytes = unsafe {
        buffer.write_bytes(0, length);
        std::slice::from_raw_parts_mut(buffer, length)
    };
    let filled = match STREAM.get() {
        Some(mut state) => {
            for chunk in bytes.chunks_mut(8) {
                chunk.copy_from_slice(&next(&mut state).to_le_bytes()[..chunk.len()]);
            }
            STREAM.set(Some(state));
            true
        }
        None => File::open("/dev/urandom").and_then(|mut file| file.read_exact(bytes)).is_ok(),
    };
    if filled { length as isize } else { -1 }
}

/// As `clock_gettime(2)`.
///
/// # Safety
/// `time` must be good for writing, as for the call it takes the place of.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: i32, time: *mut Timespec) -> i32 {
    let shown = if STREAM.get().is_some() {
        Timespec { seconds: STANDS_AT, nanos: 0 }
    } else {
        let clock = if clock == 0 { ClockId::Realtime } else { ClockId::Monotonic };
        let now = rustix::time::clock_gettime(clock);
        Timespec { seconds: now.tv_sec, nanos: now.tv_nsec }
    };
    // SAFETY: as asked of the caller.
    unsafe { time.write(shown) };
    0
}
