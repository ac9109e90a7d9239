//! Limits on requests and messages.

use std::time::Duration;

use types::limits;

use super::rate::Rate;

/// Largest message with a commit, in bytes: the commit, the head hashes of a healing one, and protobuf's overhead.
pub const MESSAGE_MAX: usize = limits::PUSH_MAX + limits::BETWEEN_MAX * 34 + (128 << 10);
/// Largest message that heals a wallet, in bytes.
pub const HEALING_MAX: usize = limits::WALLET_BYTES as usize + (4 << 20);
/// Largest other message, in bytes.
pub const SMALL_MESSAGE_MAX: usize = 16 << 10;
/// Parts of the largest commit: the heads between, and fewer than eight per link and record.
pub const COMMIT_PARTS_MAX: usize =
    limits::BETWEEN_MAX + 8 * (limits::PUSH_LINKS_MAX + limits::PUSH_RECORDS_MAX);

/// Limits on the requests of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// Concurrent client requests, without streams that have begun. Reads may take 12/16 of them, pushes 14/16,
    /// urgent requests all.
    pub requests: usize,
    /// Concurrent client requests per address; for IPv6, per /64 network.
    pub requests_per_address: usize,
    /// Bytes of memory for these requests; at least [`Self::REQUEST_BYTES_MIN`].
    pub request_bytes: usize,
    /// Concurrent requests that other nodes forwarded.
    pub forwarded: usize,
    /// Bytes of memory for forwarded requests.
    pub forwarded_bytes: usize,
    /// Errors that the clients at one address may cause. Above this rate, they must wait before the node verifies
    /// another signature for them.
    pub refusals_per_address: Rate,
    /// Concurrent requests of operators. A separate limit, so that client load does not lock operators out.
    pub admin_requests: usize,
    /// Concurrent pulls and listings of links.
    pub pulls: usize,
    /// Concurrent pulls and listings of links per wallet.
    pub pulls_per_wallet: usize,
    /// Concurrent pulls of one member, and as many watches.
    pub reads_per_member: usize,
    /// Pushes per wallet that are being replicated.
    pub pushes_per_wallet: usize,
    /// Concurrent watches.
    pub watches: usize,
    /// Concurrent watches per wallet.
    pub watches_per_wallet: usize,
    /// Bytes of stream frames that are ready and that clients have not taken.
    pub stream_bytes: usize,
    /// Deadline of a request without a timeout. An upload that keeps moving postpones it.
    pub deadline: Duration,
    /// Longest deadline of a request, apart from such an upload.
    pub deadline_max: Duration,
    /// Deadline of an operator's request without a timeout.
    pub admin_deadline: Duration,
    /// Longest deadline of an operator's request, which may wait for a node to drain.
    pub admin_deadline_max: Duration,
    /// Longest duration of a pull, which pins a state. A full wallet needs 45 minutes at 200 kbit/s.
    pub pull_max: Duration,
    /// Longest time that a client may leave a frame of a stream untaken.
    pub stall_max: Duration,
    /// Recovery attempts in total. One address gets a quarter. A right code passes beyond this rate.
    pub recovery: Rate,
    /// Recovery attempts per locator and address, and sessions per code.
    pub recovery_per_locator: Rate,
    /// Answered challenges that the node remembers until they expire.
    pub challenges: usize,
    /// DPoP proofs that the node remembers per window.
    pub proofs: usize,
}

impl RequestLimits {
    /// Smallest [`Self::request_bytes`] with which an idle node admits every push by gRPC. By HTTP, a record of
    /// 8 MiB needs 64 MiB. Healing needs 3.5 times its size.
    pub const REQUEST_BYTES_MIN: usize = 48 << 20;
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self {
            requests: 1024,
            requests_per_address: 512,
            request_bytes: 256 << 20,
            forwarded: 1024,
            forwarded_bytes: 256 << 20,
            refusals_per_address: Rate { burst: 500, every: Duration::from_millis(20) },
            admin_requests: 16,
            pulls: 256,
            pulls_per_wallet: 32,
            reads_per_member: 16,
            pushes_per_wallet: 8,
            watches: 10_000,
            watches_per_wallet: 32,
            stream_bytes: 128 << 20,
            deadline: Duration::from_secs(10),
            deadline_max: Duration::from_secs(60),
            admin_deadline: Duration::from_secs(60),
            admin_deadline_max: Duration::from_secs(600),
            pull_max: Duration::from_secs(3600),
            stall_max: Duration::from_secs(20),
            recovery: Rate { burst: 50, every: Duration::from_millis(100) },
            recovery_per_locator: Rate { burst: 5, every: Duration::from_secs(10) },
            challenges: 100_000,
            proofs: 1_000_000,
        }
    }
}
