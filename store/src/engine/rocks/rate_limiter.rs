//! RocksDB's limiter for the writes of flushes and compactions, with a rate that can change.
//!
//! The crate `rocksdb` and RocksDB's C API can only create a limiter. So this module calls two C++ methods by their
//! symbols. The version of RocksDB is pinned; one without these methods would fail to link.

#![expect(unsafe_code, reason = "no safe wrapper changes the rate of a limiter")]

use std::ffi::{c_int, c_void};
use std::ptr;

use rocksdb::{AsRawPtr, Options};

/// The limiter grants bytes at this interval. A thread then works only briefly before requests get its core again.
const REFILL_US: i64 = 2_000;
/// RocksDB's default: flushes go first, but one time in ten a compaction does.
const FAIRNESS: i32 = 10;
/// RocksDB slows writes to this rate while compactions lag. It is the default for a database without a limiter. Unless it
/// is set, RocksDB takes the limiter's first rate, which slows nothing, and writes then run into a full stop.
const DELAYED_WRITE_BYTES_PER_S: u64 = 16 << 20;
/// `rocksdb::Env::IO_LOW`.
const LOW_PRIORITY: c_int = 0;

/// The start of `rocksdb_ratelimiter_t`. Its only field is a `shared_ptr`, which begins with the address of its object.
#[repr(C)]
struct Handle {
    limiter: *mut c_void,
}

unsafe extern "C" {
    fn rocksdb_ratelimiter_create(bytes_per_s: i64, refill_us: i64, fairness: i32) -> *mut Handle;
    fn rocksdb_ratelimiter_destroy(handle: *mut Handle);
    fn rocksdb_options_set_ratelimiter(options: *mut c_void, handle: *mut Handle);
    fn rocksdb_options_set_delayed_write_rate(options: *mut c_void, bytes_per_s: u64);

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

    /// `rocksdb::GenericRateLimiter::Request(int64_t, Env::IOPriority, Statistics*)`.
    #[cfg_attr(
        not(target_vendor = "apple"),
        link_name = "_ZN7rocksdb18GenericRateLimiter7RequestElNS_3Env10IOPriorityEPNS_10StatisticsE"
    )]
    #[cfg_attr(
        target_vendor = "apple",
        link_name = "_ZN7rocksdb18GenericRateLimiter7RequestExNS_3Env10IOPriorityEPNS_10StatisticsE"
    )]
    fn request(limiter: *mut c_void, bytes: i64, priority: c_int, statistics: *mut c_void);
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
            let options = options.as_raw_ptr().cast();
            rocksdb_options_set_ratelimiter(options, handle);
            rocksdb_options_set_delayed_write_rate(options, DELAYED_WRITE_BYTES_PER_S);
            RateLimiter(handle)
        }
    }

    pub(super) fn set_rate(&self, mib_per_s: u32) {
        // SAFETY: The handle keeps the limiter alive. That is a `GenericRateLimiter`, which has a single base class.
        unsafe { set_bytes_per_second((*self.0).limiter, in_bytes(mib_per_s)) }
    }

    /// Lets overdue flushes and compactions continue.
    ///
    /// They sleep by the wall clock, so they oversleep if it is set back. Any later request grants theirs first.
    pub(super) fn wake(&self) {
        // SAFETY: As above. The statistics are optional.
        unsafe { request((*self.0).limiter, 1, LOW_PRIORITY, ptr::null_mut()) }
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

#[test]
fn a_high_limit_does_not_raise_the_rate_of_delayed_writes() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.create_if_missing(true);
    let _limiter = RateLimiter::add_to(&mut options, 4_096);

    drop(rocksdb::DB::open(&options, directory.path()).unwrap());

    let log = std::fs::read_to_string(directory.path().join("LOG")).unwrap();
    assert!(log.contains("delayed_write_rate : 16777216"), "{log}");
}
