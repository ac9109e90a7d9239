//! Admission control: limits on concurrent requests per node, address, member and wallet.
//!
//! Requests over a limit fail at once with `retry-after`. There is no queue, because it would mostly hold requests
//! whose clients have given up. Under load the node rejects reads first, then pushes, and last recovery and
//! membership changes, which include revocation. The kind of a push is known only after its body was read, so a
//! few are admitted for that when the share of pushes is used up.
//!
//! The owner's remedies also have reserves beyond the limits, which one address or one wallet cannot use up.
//!
//! Limits per address use the address of the connection; headers of proxies are not trusted. A push takes a permit
//! of its wallet only after its signature was verified, so strangers cannot use these permits up.
//!
//! All limits are settings in `[limits]` and apply per node. The four sizes there add up to about the memory that
//! callers can make a node use.

use std::net::IpAddr;
use std::sync::Arc;

use crypto::Session;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use types::{Commit, MemberId, WalletId};

use crate::error::{Result, ServiceError};
use crate::methods::{Access, Method, Priority};

pub(crate) mod keyed;
pub mod limits;
mod pool;
pub mod rate;
pub(crate) mod recoveries;
pub(crate) mod reserve;

use keyed::{KeyedPermit, KeyedPool};
use limits::RequestLimits;
use pool::{Permit, Pool};
use reserve::{PullReserve, Reserve, ReservePermit, serves_remedies};

/// Memory for one batch of stream frames, in KiB: one part and one more object.
const FRAMES_KIB: u32 = 512;
/// The same with a record above 256 KiB.
const LARGE_FRAMES_KIB: u32 = 9 << 10;
/// Concurrent gRPC probes. Any client may send them, and a health watch has no end.
const PROBES: usize = 256;
/// Concurrent gRPC probes per address.
const PROBES_PER_ADDRESS: usize = 16;

/// The limits of one node and what is in use.
pub struct Permits {
    requests: Pool,
    request_bytes: Arc<Pool>,
    slow_uploads: Pool,
    slow_upload_bytes: Pool,
    by_address: KeyedPool<IpAddr>,
    reserved_requests: Arc<Reserve>,
    reserved_pulls: PullReserve,
    forwarded: Pool,
    forwarded_bytes: Arc<Pool>,
    admin: Pool,
    probes: Pool,
    probes_by_address: KeyedPool<IpAddr>,
    /// The limits on pulls and listings of links.
    pub pulls: StreamPools,
    /// The limits on watches.
    pub watches: StreamPools,
    frames: Arc<Semaphore>,
    /// As much again for large records, so that a few slow readers of those delay no others.
    large_frames: Arc<Semaphore>,
}

/// Limits on one kind of response streams.
pub struct StreamPools {
    total: Pool,
    by_wallet: KeyedPool<WalletId>,
    by_member: KeyedPool<(WalletId, MemberId)>,
}

/// Permit of a request; released on drop.
pub struct RequestPermit {
    /// `None` if `bytes` holds a permit of the reserve instead.
    _request: Option<Permit>,
    _address: Option<KeyedPermit<IpAddr>>,
    /// For the request's body.
    pub bytes: ByteBudget,
}

/// The bytes of one request's body; released when all clones are dropped.
#[derive(Clone)]
pub struct ByteBudget {
    pool: Arc<Pool>,
    priority: Priority,
    /// Bytes of memory that each byte of the body needs.
    memory_factor: usize,
    /// The reserve that the request may use, and its address.
    reserve: Option<(Arc<Reserve>, IpAddr)>,
    taken: Arc<Mutex<TakenBytes>>,
}

#[derive(Default)]
struct TakenBytes {
    bytes: usize,
    permits: Vec<Permit>,
    /// Covers the request and a small body.
    reserved: Option<ReservePermit>,
}

impl ByteBudget {
    fn new(pool: &Arc<Pool>, priority: Priority, memory_factor: usize) -> Self {
        Self {
            pool: Arc::clone(pool),
            priority,
            memory_factor,
            reserve: None,
            taken: Arc::default(),
        }
    }

    /// Counts bytes that have arrived. Fails with `busy` when the limit is reached.
    pub fn take(&self, bytes: usize) -> Result<()> {
        let mut taken = self.taken.lock();
        taken.bytes = taken.bytes.saturating_add(bytes);
        match self.pool.take(self.priority, bytes.saturating_mul(self.memory_factor)) {
            Ok(permit) => taken.permits.push(permit),
            Err(busy) if taken.bytes > reserve::BODY_MAX => return Err(busy),
            Err(busy) => self.use_reserve(&mut taken, busy)?,
        }
        Ok(())
    }

    fn use_reserve(&self, taken: &mut TakenBytes, busy: ServiceError) -> Result<()> {
        if taken.reserved.is_none() {
            let permit =
                self.reserve.as_ref().and_then(|(reserve, address)| reserve.take(*address));
            taken.reserved = Some(permit.ok_or(busy)?);
        }
        Ok(())
    }
}

/// Permit of a response stream; released on drop.
pub struct StreamPermit {
    _held: Box<dyn Send + Sync>,
    /// The place of a pull in the reserve.
    place: Option<oneshot::Receiver<()>>,
}

impl StreamPermit {
    /// For a stream that only these permits limit.
    pub fn new(held: impl Send + Sync + 'static) -> Self {
        Self { _held: Box::new(held), place: None }
    }

    /// Also releases `held` on drop.
    #[must_use]
    pub fn and(self, held: impl Send + Sync + 'static) -> Self {
        Self { _held: Box::new((self._held, held)), place: self.place }
    }

    /// Holds the permit until a remedy takes its place. Returns the error with which the stream must then end.
    pub async fn displaced(self) -> ServiceError {
        match self.place {
            Some(place) => drop(place.await),
            None => std::future::pending().await,
        }
        ServiceError::Overloaded
    }
}

/// Permit to prepare frames; released when all clones are dropped.
pub type FramePermit = Arc<Option<OwnedSemaphorePermit>>;

/// Whether an admitted push may continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The push may continue.
    Granted,
    /// The push may continue only if it changes the membership of an existing wallet.
    IfUrgent,
}

impl Admission {
    /// Rejects a push that is not urgent if only urgent ones may continue.
    pub fn check(self, commit: &Commit) -> Result<()> {
        let is_urgent = commit.links.first().is_some_and(|link| link.link().n > 0);
        if self == Self::IfUrgent && !is_urgent { Err(ServiceError::Overloaded) } else { Ok(()) }
    }
}

impl Permits {
    /// Begins with all permits free.
    pub fn new(limits: &RequestLimits) -> Self {
        let frames_kib = limits.stream_bytes / 1024;
        Self {
            requests: Pool::new("requests", limits.requests),
            request_bytes: Arc::new(Pool::new("bytes of requests", limits.request_bytes)),
            slow_uploads: Pool::new("slow uploads", limits.requests.div_ceil(4)),
            slow_upload_bytes: Pool::new("bytes of slow uploads", limits.request_bytes / 2),
            by_address: KeyedPool::new("requests of one address", limits.requests_per_address),
            reserved_requests: Arc::new(Reserve::new(limits.requests / 16)),
            reserved_pulls: PullReserve::new(limits.pulls.div_ceil(4)),
            forwarded: Pool::new("forwarded requests", limits.forwarded),
            forwarded_bytes: Arc::new(Pool::new(
                "bytes of forwarded requests",
                limits.forwarded_bytes,
            )),
            admin: Pool::new("operators' requests", limits.admin_requests),
            probes: Pool::new("probes", PROBES),
            probes_by_address: KeyedPool::new("probes of one address", PROBES_PER_ADDRESS),
            pulls: StreamPools {
                total: Pool::new("pulls", limits.pulls),
                by_wallet: KeyedPool::new("pulls of this wallet", limits.pulls_per_wallet),
                by_member: KeyedPool::new("pulls of this member", limits.reads_per_member),
            },
            watches: StreamPools {
                total: Pool::new("watches", limits.watches),
                by_wallet: KeyedPool::new("watches of this wallet", limits.watches_per_wallet),
                by_member: KeyedPool::new("watches of this member", limits.reads_per_member),
            },
            frames: Arc::new(Semaphore::new(frames_kib.min(Semaphore::MAX_PERMITS))),
            large_frames: Arc::new(Semaphore::new(
                frames_kib.clamp(LARGE_FRAMES_KIB as usize, Semaphore::MAX_PERMITS),
            )),
        }
    }

    /// Lets an upload that holds so much memory continue beyond its deadline. Such uploads get a quarter of the
    /// requests and half of their memory, so slow senders leave room for all others.
    pub fn slow_upload(&self, bytes: usize) -> Result<[Permit; 2]> {
        let place = self.slow_uploads.take(Priority::Urgent, 1)?;
        Ok([place, self.slow_upload_bytes.take(Priority::Urgent, bytes)?])
    }

    /// Admits a client's request. Each byte of its body counts `memory_factor` times.
    pub fn request(
        &self,
        method: &Method,
        address: Option<IpAddr>,
        memory_factor: usize,
    ) -> Result<(RequestPermit, Admission)> {
        let (pool, by_address, priority) = match method.access {
            Access::Operator => (&self.admin, None, Priority::Urgent),
            _ if method.is_probe => (&self.probes, Some(&self.probes_by_address), Priority::Urgent),
            _ => (&self.requests, Some(&self.by_address), method.priority),
        };
        let reserve = address.filter(|_| serves_remedies(method));
        let reserve = reserve.map(|address| (Arc::clone(&self.reserved_requests), address));
        let by_address = by_address.zip(address);
        let address = by_address.map(|(pool, address)| pool.take(address)).transpose()?;
        let mut bytes =
            ByteBudget { reserve, ..ByteBudget::new(&self.request_bytes, priority, memory_factor) };
        let (request, admission) = match take_or_defer(pool, priority) {
            Ok((permit, priority, admission)) => {
                bytes.priority = priority;
                (Some(permit), admission)
            }
            Err(busy) => {
                bytes.use_reserve(&mut bytes.taken.lock(), busy)?;
                (None, Admission::IfUrgent)
            }
        };
        Ok((RequestPermit { _request: request, _address: address, bytes }, admission))
    }

    /// Admits a request that another node forwarded.
    pub fn forwarded(&self, priority: Priority) -> Result<(Permit, Admission)> {
        let (permit, _, admission) = take_or_defer(&self.forwarded, priority)?;
        Ok((permit, admission))
    }

    /// Byte budget for the body of a forwarded request.
    pub fn forwarded_body(&self, memory_factor: usize) -> ByteBudget {
        ByteBudget::new(&self.forwarded_bytes, Priority::Urgent, memory_factor)
    }

    /// Admits a stream of [`Permits::pulls`] or [`Permits::watches`].
    pub fn stream(&self, pools: &StreamPools, session: &Session) -> Result<StreamPermit> {
        let member = pools.by_member.take((session.wallet, session.member))?;
        let wallet = pools.by_wallet.take(session.wallet)?;
        Ok(StreamPermit::new((member, wallet, pools.total.take(Priority::Urgent, 1)?)))
    }

    /// Admits a pull of a senior member beyond the limits of its wallet and of the node.
    pub fn reserved_pull(&self, session: &Session, is_remedy: bool) -> Option<StreamPermit> {
        let member = (session.wallet, session.member);
        let read = self.pulls.by_member.take(member).ok()?;
        let (reserved, place) = self.reserved_pulls.take(member, is_remedy)?;
        Some(StreamPermit { place: Some(place), ..StreamPermit::new((read, reserved)) })
    }

    /// Waits for memory to prepare a batch of frames. The small batches of a remedy do not wait: the number of pulls
    /// bounds their memory.
    pub async fn frames(&self, is_large: bool, is_remedy: bool) -> FramePermit {
        if is_remedy && !is_large {
            return FramePermit::default();
        }
        let (memory, kib) = if is_large {
            (&self.large_frames, LARGE_FRAMES_KIB)
        } else {
            (&self.frames, FRAMES_KIB)
        };
        // Cannot fail, because the semaphore is never closed.
        Arc::new(Arc::clone(memory).acquire_many_owned(kib).await.ok())
    }
}

/// Takes a permit. A push that finds none may take one as [`Priority::Undecided`].
fn take_or_defer(pool: &Pool, priority: Priority) -> Result<(Permit, Priority, Admission)> {
    match pool.take(priority, 1) {
        Err(_) if priority == Priority::Write => {
            let permit = pool.take(Priority::Undecided, 1)?;
            Ok((permit, Priority::Undecided, Admission::IfUrgent))
        }
        permit => Ok((permit?, priority, Admission::Granted)),
    }
}
