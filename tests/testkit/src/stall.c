// A preloaded library that holds or fails calls on the files below STALL_BELOW. See stall.rs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <unistd.h>

// The words of the file STALL_CONTROL: the delay of each kind of call in microseconds, two counts, the inode whose
// reads fail or 0 for all, the number of reads that will fail, the number that have failed, whether links fail, and
// the seconds by which flushes oversleep.
enum { WRITE, READ, SYNC, RANDOM_READ, HELD, RANDOM_READS, INODE, FAILURES, FAILED, NO_LINKS, OVERSLEEP, WORDS };
enum { POLL_US = 10000 };

static _Atomic uint32_t *control;
static const char *below;

__attribute__((constructor)) static void map_control(void) {
    const char *path = getenv("STALL_CONTROL");
    below = getenv("STALL_BELOW");
    int file = path && below ? open(path, O_RDWR) : -1;
    void *words = mmap(NULL, WORDS * sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (words == MAP_FAILED) {
        perror("map STALL_CONTROL");
        abort();
    }
    close(file);
    control = words;
}

static int is_below(int file) {
    char link[32], path[PATH_MAX] = {0};
    size_t length = strlen(below);
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && !strncmp(path, below, length) &&
           (path[length] == '/' || !path[length]);
}

static int is_thread(const char *prefix) {
    char name[16] = {0};
    prctl(PR_GET_NAME, name);
    return !strncmp(name, prefix, strlen(prefix));
}

static void wait_for(int kind) {
    for (uint64_t waited = 0, delay; waited < (delay = control[kind]); waited += POLL_US)
        usleep(delay - waited < POLL_US ? delay - waited : POLL_US);
}

static void hold(int kind, int file) {
    int error = errno;
    if (control && control[kind] && is_below(file)) {
        control[HELD]++;
        wait_for(kind);
    }
    if (control && kind == READ && control[RANDOM_READ] && !is_thread("rocksdb") && is_below(file)) {
        control[RANDOM_READS]++;
        wait_for(RANDOM_READ);
    }
    errno = error;
}

static int fails(int file) {
    struct stat about;
    if (!control || !control[FAILURES] || !is_below(file) || fstat(file, &about)) return 0;
    if (control[INODE] && control[INODE] != (uint32_t)about.st_ino) return 0;
    uint32_t left = control[FAILURES];
    while (left && !atomic_compare_exchange_weak(&control[FAILURES], &left, left - 1)) {}
    if (!left) return 0;
    control[FAILED]++;
    errno = EIO;
    return 1;
}

// RocksDB reads its manifest and its write-ahead log through this function.
size_t(fread_unlocked)(void *bytes, size_t size, size_t count, FILE *stream) {
    static size_t (*_Atomic next)(void *, size_t, size_t, FILE *);
    if (!next) next = dlsym(RTLD_NEXT, "fread_unlocked");
    return fails(fileno(stream)) ? 0 : next(bytes, size, count, stream);
}

ssize_t copy_file_range(int from, off64_t *from_at, int to, off64_t *to_at, size_t length, unsigned flags) {
    static ssize_t (*_Atomic next)(int, off64_t *, int, off64_t *, size_t, unsigned);
    if (!next) next = dlsym(RTLD_NEXT, "copy_file_range");
    return fails(from) ? -1 : next(from, from_at, to, to_at, length, flags);
}

int linkat(int from_directory, const char *from, int to_directory, const char *to, int flags) {
    static int (*_Atomic next)(int, const char *, int, const char *, int);
    if (!next) next = dlsym(RTLD_NEXT, "linkat");
    if (!control || !control[NO_LINKS]) return next(from_directory, from, to_directory, to, flags);
    errno = EOPNOTSUPP;
    return -1;
}

// RocksDB calculates the end of a sleep from this time.
int gettimeofday(struct timeval *time, void *zone) {
    static int (*_Atomic next)(struct timeval *, void *);
    if (!next) next = dlsym(RTLD_NEXT, "gettimeofday");
    int result = next(time, zone);
    if (control && control[OVERSLEEP] && is_thread("rocksdb:high")) time->tv_sec += control[OVERSLEEP];
    return result;
}

#define HOLD(kind, result, name, parameters, ...)   \
    result name parameters {                        \
        static result(*_Atomic next) parameters;    \
        if (!next) next = dlsym(RTLD_NEXT, #name);  \
        hold(kind, file);                           \
        if (kind == READ && fails(file)) return -1; \
        return next(__VA_ARGS__);                   \
    }

HOLD(WRITE, ssize_t, write, (int file, const void *bytes, size_t length), file, bytes, length)
HOLD(WRITE, ssize_t, writev, (int file, const struct iovec *parts, int count), file, parts, count)
HOLD(WRITE, ssize_t, pwrite, (int file, const void *bytes, size_t length, off_t at), file, bytes, length, at)
HOLD(WRITE, ssize_t, pwrite64, (int file, const void *bytes, size_t length, off64_t at), file, bytes, length, at)
HOLD(READ, ssize_t, read, (int file, void *bytes, size_t length), file, bytes, length)
HOLD(READ, ssize_t, readv, (int file, const struct iovec *parts, int count), file, parts, count)
HOLD(READ, ssize_t, pread, (int file, void *bytes, size_t length, off_t at), file, bytes, length, at)
HOLD(READ, ssize_t, pread64, (int file, void *bytes, size_t length, off64_t at), file, bytes, length, at)
HOLD(SYNC, int, fsync, (int file), file)
HOLD(SYNC, int, fdatasync, (int file), file)
HOLD(SYNC, int, sync_file_range, (int file, off64_t at, off64_t length, unsigned flags), file, at, length, flags)
