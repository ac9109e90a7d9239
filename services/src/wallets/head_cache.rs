//! Members and entries of the wallets that this node changed last, so that the next push need not read them.
//!
//! A head commits to the links and, by its root, to the entries of all records. So a cached state is right exactly
//! while the stored wallet has the same head. Each push reads the stored head. Data keys do not follow from a head and
//! are not kept here.
//!
//! A full cache evicts the least recently used wallets.

use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use store::Reader;
use store::read::StoredWallet;
use store::rows::WalletRow;
use types::{Entries, Entry, HeadHash, Membership, WalletId};

/// Size above which the cache evicts, in bytes.
const BYTES_MAX: usize = 8 << 20;
/// Memory for a wallet beside its members and entries, in bytes.
const WALLET_BYTES: usize = 1024;
/// Memory for a bucket of entries beside the entries, in bytes.
const BUCKET_BYTES: usize = 128;

/// The members and entries that a head covers.
pub(super) struct Covered {
    pub(super) head: HeadHash,
    pub(super) membership: Membership,
    pub(super) entries: Entries,
}

#[derive(Default)]
pub(super) struct HeadCache(Mutex<Wallets>);

struct Wallets {
    covered: LruCache<WalletId, Arc<Covered>>,
    bytes: usize,
}

impl Default for Wallets {
    fn default() -> Self {
        Self { covered: LruCache::unbounded(), bytes: 0 }
    }
}

impl HeadCache {
    /// The state of the wallet with this row in `reader`, if its head is cached.
    pub(super) fn get(&self, reader: &Reader, row: WalletRow) -> Option<StoredWallet> {
        let wallet = row.head.head().wallet;
        let head = row.head.hash();
        let covered = {
            let mut wallets = self.0.lock();
            wallets.covered.get(&wallet).filter(|covered| covered.head == head).cloned()?
        };
        let membership = covered.membership.clone();
        let entries = covered.entries.clone();
        let stored = StoredWallet { row, membership, entries };
        // Every test that pushes twice compares the two.
        debug_assert!(
            !matches!(reader.stored(wallet), Ok(read) if read.as_ref() != Some(&stored)),
            "the cached state is not that of the head"
        );
        Some(stored)
    }

    /// Replaces the cached state of a wallet.
    pub(super) fn add(&self, wallet: WalletId, covered: Arc<Covered>) {
        let mut wallets = self.0.lock();
        wallets.bytes += covered.bytes();
        if let Some(former) = wallets.covered.put(wallet, covered) {
            wallets.bytes -= former.bytes();
        }
        while wallets.bytes > BYTES_MAX
            && let Some((_, evicted)) = wallets.covered.pop_lru()
        {
            wallets.bytes -= evicted.bytes();
        }
    }
}

impl Covered {
    /// Approximate memory.
    fn bytes(&self) -> usize {
        let entries = self.entries.len();
        WALLET_BYTES
            + size_of_val(self.membership.members())
            + entries * Entry::LEN
            + entries.min(256) * BUCKET_BYTES
    }
}

#[cfg(test)]
mod tests {
    use crypto::{MemberKeys, SoftwareMember, sign_link};
    use rand::SeedableRng;
    use rand::rngs::StdRng;
    use types::{BodyHash, Genesis, Link, LinkHash, LinkPayload, RecordId, Suite};

    use super::*;

    #[test]
    fn a_full_cache_keeps_its_size_and_the_active_wallet() {
        let mut rng = StdRng::seed_from_u64(1);
        let device = SoftwareMember::generate_device(&mut rng);
        let genesis = Genesis { region: 0, nonce: [1; 32], members: vec![*device.member()] };
        let (wallet, prev, payload) =
            (WalletId::ZERO, LinkHash::ZERO, LinkPayload::Genesis(genesis));
        let link = Link { suite: Suite::P256, wallet, n: 0, prev, signer: device.id(), payload };
        let membership =
            Membership::genesis(&sign_link(&mut rng, &[&device], &link).unwrap()).unwrap();
        let entry = |id: u128| {
            let id = RecordId::from_bytes(id.to_le_bytes());
            Entry { id, version: 1, body_hash: BodyHash::ZERO }
        };
        let all = Entries::EMPTY.with((0..10_000).map(entry), []);
        let (cache, mut largest) = (HeadCache::default(), 0);
        for number in 0..100_u8 {
            // A wallet that changes again and again takes its space once.
            for wallet in [0, number] {
                let (membership, entries) = (membership.clone(), all.clone());
                let covered = Arc::new(Covered { head: HeadHash::ZERO, membership, entries });
                cache.add(WalletId::from_bytes([wallet; 32]), covered);
            }
            let wallets = cache.0.lock();
            let expected: usize = wallets.covered.iter().map(|(_, covered)| covered.bytes()).sum();
            assert_eq!(wallets.bytes, expected);
            assert!(wallets.bytes <= BYTES_MAX);
            assert!(wallets.covered.contains(&WalletId::ZERO));
            largest = largest.max(wallets.covered.len());
        }
        assert!((10..25).contains(&largest), "{largest} wallets at most");
    }
}
