//! RocksDB's limiter for the writes of flushes and compactions, with a rate that can change.
//!
//! The crate `rocksdb` and RocksDB's C API can only create a limiter. So this module calls one C++ method by its symbol.
//! The version of RocksDB is pinned; one without that method would fail to link.
//!
//! The limiter waits by the wall clock. If that is set back, a waiting flush or compaction can pause for as long.

#![expect(unsafe_code, reason = "no safe wrapper changes the rate of a limiter")]

use std::ffi::c_void;

use rocksdb::{AsRawPtr, Options};

/// The limiter grants bytes at this interval. A thread then works only briefly before requests get its core again.
const REFILL_US: i64 = 2_000;
/// RocksDB's default: flushes go first, but one time in ten a compaction does.
const FAIRNESS: i32 = 10;

/// The start of `rocksdb_ratelimiter_t`. Its only field is a `shared_ptr`, which begins with the address of its object.
#[repr(C)]
struct Handle {
    limiter: *mut c_void,
}

unsafe extern "C" {
    fn rocksdb_ratelimiter_create(bytes_per_s: i64, refill_us: i64, fairness: i32) -> *mut Handle;
    fn rocksdb_ratelimiter_destroy(handle: *mut Handle);
    fn rocksdb_options_set_ratelimiter(options: *mut c_void, handle: *mut Handle);

    /// `rocksdb::GenericRateLimiter::SetBytesPerSecond(int64_t)`. The last letter names the C type of `int64_t`.
    #[cfg_attr(
        not(target_vendor = "apple"),
        link_name = "_ZN7rocksdb18GenericRateLimiter17SetBytesPerSecondEl"
    )]
    #[cfg_attr(
        target_vendor = "apple",
        link_name = "_ZN7rocksdb18GenericRateLimiter17SetBytesPerSecondEx"
    )]
    fn set_bytes_per_second(limiter: *mut c_void, bytes_per_s: i64);
}

pub(super) struct RateLimiter(*mut Handle);

// SAFETY: The handle never changes, and the limiter has a mutex.
unsafe impl Send for RateLimiter {}

impl RateLimiter {
    /// Gives the options a new limiter. A database that opens with them shares it.
    pub(super) fn add_to(options: &mut Options, mib_per_s: u32) -> Self {
        // SAFETY: Both numbers are positive, as RocksDB requires. The options are valid and borrowed exclusively.
        unsafe {
            let handle = rocksdb_ratelimiter_create(in_bytes(mib_per_s), REFILL_US, FAIRNESS);
            rocksdb_options_set_ratelimiter(options.as_raw_ptr().cast(), handle);
            RateLimiter(handle)
        }
    }

    pub(super) fn set_rate(&self, mib_per_s: u32) {
        // SAFETY: The handle keeps the limiter alive. That is a `GenericRateLimiter`, which has a single base class.
        unsafe { set_bytes_per_second((*self.0).limiter, in_bytes(mib_per_s)) }
    }
}

impl Drop for RateLimiter {
    fn drop(&mut self) {
        // SAFETY: The handle is not used again. A database has its own share of the limiter.
        unsafe { rocksdb_ratelimiter_destroy(self.0) }
    }
}

fn in_bytes(mib: u32) -> i64 {
    i64::from(mib.max(1)) << 20
}

#[test]
fn a_flush_follows_the_changed_rate() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_compression_type(rocksdb::DBCompressionType::None);
    let limiter = RateLimiter::add_to(&mut options, 1_000);
    let db = rocksdb::DB::open(&options, directory.path()).unwrap();
    db.put("key", vec![0; 4 << 20]).unwrap();

    limiter.set_rate(4);
    let began = std::time::Instant::now();
    db.flush().unwrap();

    // Half of the bytes may have been granted at the former rate. A slow machine only takes longer.
    assert!(began.elapsed().as_millis() >= 400);
}
