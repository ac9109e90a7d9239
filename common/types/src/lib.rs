//! Data model of Holdfast: ids, layouts of signed and encrypted objects, the validation rules that need no key,
//! rejections and limits.
//!
//! Every parser is strict (one encoding per value, no trailing bytes, sorted lists), bounded, and never
//! panics. Each value with a layout was parsed by these rules or built by a constructor that enforces them.
//!
//! | module | contents |
//! |---|---|
//! | [`ids`], [`hash`], [`layout`], [`suite`] | ids, the tagged hash, reading and writing layouts |
//! | [`member`], [`key_grant`], [`link`], [`membership`] | members of a wallet, and the links that define them |
//! | [`head`], [`tree`], [`root`], [`commit`] | the signed state of a wallet, and the commits that change it |
//! | [`mod@accept`], [`mod@follow`], [`outline`], [`prefer`] | validation of a commit and of a pull; shorter pulls |
//! | [`envelope`], [`padding`], [`cost`], [`challenge`] | encrypted data without its key, challenges |
//! | [`audit`], [`rejection`], [`node`], [`limits`], [`secret`], [`ciphertext`], [`text`] | for server and client |
//!
//! Keys, ciphers, signatures and curve points are in `crypto`. This crate has no clock, no I/O and no async.

pub mod accept;
pub mod audit;
pub mod challenge;
pub mod ciphertext;
pub mod commit;
pub mod cost;
pub mod envelope;
#[cfg(test)]
mod fixtures;
pub mod follow;
pub mod hash;
pub mod head;
pub mod ids;
pub mod key_grant;
pub mod layout;
pub mod limits;
pub mod link;
pub mod link_quota;
pub mod member;
pub mod membership;
pub mod node;
pub mod outline;
pub mod padding;
pub mod prefer;
pub mod rejection;
pub mod root;
pub mod secret;
mod serial;
pub mod signature;
pub mod suite;
pub mod text;
pub mod tree;
mod wrapped_key;

mod aliases;

pub use accept::{Accepted, CommitRefused, Stored, accept, accept_checked, accept_restored};
pub use aliases::*;
pub use challenge::{Challenge, ChallengeUse};
pub use ciphertext::Ciphertext;
pub use commit::{CheckedCommit, Commit, CommitError, RecordHeader};
pub use cost::{Argon2Cost, PassphraseFront};
pub use envelope::{Envelope, EnvelopeHeader, Purpose};
pub use follow::{FollowRefused, Followed, Pulled, PulledEntries, follow};
pub use hash::tagged;
pub use head::{Head, SignedHead};
pub use ids::{
    BodyHash, ClusterId, GroupId, HeadHash, Incarnation, LinkHash, Locator, MemberId, NodeId,
    RecordId, RegisterId, RequestId, Root, Slot, TreeHash, WalletId,
};
pub use key_grant::KeyGrant;
pub use layout::{FormatError, Problem};
pub use link::{Add, Genesis, Link, LinkKind, LinkPayload, Revoke, Rotate, SignedLink};
pub use member::{Member, MemberKind, PublicKey, Right};
pub use membership::{LinkRefused, MemberState, Membership};
pub use node::{NodeInfo, NodeState, Role, zero_loss};
pub use rejection::Rejection;
pub use root::{Entries, Entry};
pub use secret::Secret;
pub use signature::MemberSignature;
pub use suite::Suite;
pub use tree::Frontier;
pub use wrapped_key::WrappedKey;
