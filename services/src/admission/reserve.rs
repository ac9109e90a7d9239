//! Reserves for the owner's remedies, for when others have used up a limit.
//!
//! A node cannot tell the owner from the thief. So each reserve gives every caller only a small part.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use types::{MemberId, MemberKind, Membership, Right, WalletId};

use super::keyed::{KeyedPermit, KeyedPool};
use super::pool::{Permit, Pool};
use super::rate::{KeyedRate, Rate};
use crate::error::{Result, ServiceError};
use crate::methods::{Method, Priority};

/// Largest body of a request from the reserve, in bytes: a recovery that revokes every device.
pub(super) const BODY_MAX: usize = 128 << 10;
const PERMITS_PER_KEY: usize = 2;
const SENIORS: usize = 8;
/// The entries that one member may add to a table that is nearly full.
const CROWDED: Rate = Rate { burst: 16, every: Duration::from_secs(2) };

/// Whether a member is among the oldest active devices of its wallet, or among the oldest other members. The devices
/// that a thief adds displace none of them. Readers have no remedies, and are never senior.
pub(crate) fn is_senior(members: &Membership, member: MemberId) -> bool {
    [true, false].into_iter().any(|is_device| {
        members
            .active_members()
            .filter(|state| state.member.may(Right::SignHead))
            .filter(|state| (state.member.kind() == MemberKind::Device) == is_device)
            .take(SENIORS)
            .any(|state| state.id == member)
    })
}

/// Whether a revocation, recovery or erasure may need this method.
pub(super) fn serves_remedies(method: &Method) -> bool {
    const NEEDED: [&str; 8] = [
        "Wallets/Pull",
        "Wallets/Push",
        "Devices/",
        "Recovery/",
        "Healing/",
        "Accounts/",
        "Passphrases/BeginAttempt",
        "Passphrases/FinishAttempt",
    ];
    let name = method.path.strip_prefix("/holdfast.v1.");
    name.is_some_and(|name| NEEDED.iter().any(|needed| name.starts_with(needed)))
}

/// Permits for requests, of which each address gets two.
pub(super) struct Reserve {
    total: Pool,
    by_address: KeyedPool<IpAddr>,
}

pub(super) type ReservePermit = (KeyedPermit<IpAddr>, Permit);

impl Reserve {
    pub(super) fn new(permits: usize) -> Self {
        Self {
            total: Pool::new("reserve", permits),
            by_address: KeyedPool::new("reserve", PERMITS_PER_KEY),
        }
    }

    pub(super) fn take(&self, address: IpAddr) -> Option<ReservePermit> {
        Some((self.by_address.take(address).ok()?, self.total.take(Priority::Urgent, 1).ok()?))
    }
}

/// Places for pulls, of which each member gets two. A remedy takes the oldest place if none is free, so no number of
/// wallets can block it by holding them.
pub(super) struct PullReserve {
    size: usize,
    by_member: KeyedPool<(WalletId, MemberId)>,
    /// Oldest first.
    places: Mutex<VecDeque<Place>>,
}

/// The receiver ends when a remedy takes the place.
type PullPermit = (KeyedPermit<(WalletId, MemberId)>, oneshot::Receiver<()>);

struct Place {
    /// The place is free once the receiver is dropped, and the pull ends once this sender is.
    held: oneshot::Sender<()>,
    /// Other pulls lose their places first.
    is_remedy: bool,
}

impl PullReserve {
    pub(super) fn new(size: usize) -> Self {
        Self {
            size,
            by_member: KeyedPool::new("reserve", PERMITS_PER_KEY),
            places: Mutex::default(),
        }
    }

    pub(super) fn take(&self, member: (WalletId, MemberId), is_remedy: bool) -> Option<PullPermit> {
        let permit = self.by_member.take(member).ok()?;
        let mut places = self.places.lock();
        places.retain(|place| !place.held.is_closed());
        if places.len() >= self.size {
            let oldest = places.iter().position(|place| !place.is_remedy).unwrap_or(0);
            places.remove(is_remedy.then_some(oldest)?)?;
        }
        let (held, displaced) = oneshot::channel();
        places.push_back(Place { held, is_remedy });
        Some((permit, displaced))
    }
}

/// Keeps the last quarter of a table of challenges or proofs for the members that add few.
pub(crate) struct Headroom {
    crowded_from: usize,
    by_member: KeyedRate<MemberId>,
}

impl Headroom {
    pub(crate) fn new(entries_max: usize) -> Self {
        Self { crowded_from: entries_max - entries_max / 4, by_member: KeyedRate::per_key(CROWDED) }
    }

    /// Admits an authenticated member to a table with so many entries.
    pub(crate) fn admit(&self, entries: usize, member: MemberId) -> Result<()> {
        if entries < self.crowded_from {
            return Ok(());
        }
        let taken = self.by_member.take(member, Instant::now());
        taken.map_err(|wait| ServiceError::too_fast("requests of this member", wait))
    }
}

#[test]
fn a_remedy_displaces_another_remedy_last() {
    let reserve = PullReserve::new(2);
    let take = |member, is_remedy| {
        reserve.take((WalletId::ZERO, MemberId::from_bytes([member; 16])), is_remedy)
    };
    let is_displaced =
        |(_, place): &mut PullPermit| place.try_recv() == Err(oneshot::error::TryRecvError::Closed);
    let (mut remedy, mut other) = (take(1, true).unwrap(), take(2, false).unwrap());
    assert!(take(3, false).is_none());

    let _second = take(3, true).unwrap();
    assert!(is_displaced(&mut other) && !is_displaced(&mut remedy));
    let _third = take(4, true).unwrap();
    assert!(is_displaced(&mut remedy));
}
