//! Limits: fixed bounds of the parsers, and defaults of the policies.
//!
//! The current value of a policy is part of its group's state and is changed by a command.

use crate::envelope::Envelope;
use crate::key_grant::KeyGrant;
use crate::link::Link;
use crate::member::Member;
use crate::padding::PADDED_MAX;

/// Maximum size of a record's body in bytes (8 MiB).
pub const BODY_MAX: usize = 8 << 20;
/// Maximum size of a message in a mailbox, in bytes.
pub const MAIL_MAX: usize = 512 << 10;
/// Time for which an invitation and its mailbox can be used, in seconds.
pub const INVITATION_S: u64 = 600;
/// Pairings with six digits per hour. Each lets an attacker succeed with a chance of one in a million.
pub const DIGIT_PAIRINGS_PER_HOUR: usize = 3;
/// Maximum content of a record in bytes, padding included.
pub const RECORD_MAX: usize = PADDED_MAX;
/// Maximum data of a record in bytes: the content without its length field.
pub const RECORD_DATA_MAX: usize = RECORD_MAX - 4;
/// Maximum size of an encrypted record in bytes.
pub const RECORD_ENVELOPE_MAX: usize = RECORD_MAX + Envelope::OVERHEAD;

/// Maximum bytes of links, signatures and envelopes in a push (9 MiB). Healing commits are exempt.
pub const PUSH_MAX: usize = 9 << 20;
/// The slowest upload that clients and nodes wait for, in bytes per second.
pub const UPLOAD_RATE_MIN: u32 = 2 << 10;
/// Maximum number of written and removed records in a push. Healing commits are exempt.
pub const PUSH_RECORDS_MAX: usize = 1024;
/// Maximum number of links in a push, more than devices can add to a wallet: after a restore, one push brings all
/// links of the journal. Healing commits are exempt.
pub const PUSH_LINKS_MAX: usize = 4096;
/// Maximum number of heads between the stored head and that of a healing commit.
pub const BETWEEN_MAX: usize = 65_536;

/// Maximum number of active members with an encryption key: a rotation counts its key grants in one byte.
pub const GRANTEES_MAX: usize = 255;
/// Maximum size of a link in bytes: a genesis, or a rotation, with the maximum number of members.
pub const LINK_MAX: usize = Link::FIXED_LEN + 34 + GRANTEES_MAX * Member::LEN_MAX;
/// Maximum number of wallets per locator; the oldest are kept.
pub const WALLETS_PER_LOCATOR: usize = 8;

/// Default maximum for the total size of a wallet's encrypted records (64 MiB).
pub const WALLET_BYTES: u64 = 64 << 20;
/// Default maximum number of records in a wallet.
pub const WALLET_RECORDS: u32 = 10_000;
/// Default maximum number of links in a wallet. It also bounds the members, which are kept after their
/// revocation so that none can be added again.
pub const WALLET_LINKS: u32 = 10_000;
/// Default maximum number of removed ids kept for pulls. An older cursor gets the full list of entries.
pub const TOMBSTONES: u32 = 10_000;
/// Default maximum number of receipts for requests other than pushes. An older retry gets `TooOld`.
pub const RECEIPTS: u32 = 10_000;

#[doc(hidden)]
pub use {DIGIT_PAIRINGS_PER_HOUR as DIGIT_APPROVALS_PER_HOUR, GRANTEES_MAX as SEAL_MEMBERS_MAX};

const _: () = {
    assert!(RECORD_ENVELOPE_MAX < PUSH_MAX, "every record fits a push");
    assert!(PUSH_MAX as u64 <= WALLET_BYTES, "a full push fits an empty wallet");
    assert!(PUSH_RECORDS_MAX as u32 <= WALLET_RECORDS);
    assert!(LINK_MAX < PUSH_MAX, "every link fits a push");
    assert!(
        Link::FIXED_LEN + 39 + Envelope::HISTORY_LEN + GRANTEES_MAX * KeyGrant::LEN <= LINK_MAX
    );
    assert!(
        PUSH_LINKS_MAX > 2 * GRANTEES_MAX + 1,
        "all members can be revoked and replaced in one push"
    );
    assert!(PUSH_LINKS_MAX as u32 <= WALLET_LINKS);
};
