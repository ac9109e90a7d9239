//! Makes threads share their free memory. Requests move between up to a hundred threads when they wait for the disk.
//!
//! Rust code allocates with jemalloc, whose options are in .cargo/config.toml. RocksDB uses the C library's allocator,
//! because a process hangs under libfaketime if jemalloc replaces that one too.

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Limits glibc to an arena for each core, and to four, unless `MALLOC_ARENA_MAX` is set. Call it before threads start.
///
/// By default glibc has eight for each core. Each keeps the memory of the cached blocks that it once had.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "mallopt has no safe wrapper")]
pub(crate) fn limit_arenas() {
    if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        let arenas = std::thread::available_parallelism().map_or(1, |cores| cores.get().min(4));
        // SAFETY: The call takes no pointers, and only stores a limit.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, arenas as libc::c_int) };
    }
}
