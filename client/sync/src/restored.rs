//! Continues a wallet after a restore whose journal has more links than its backup.
//!
//! The cluster then accepts only a commit that contains these links, so that no revocation is undone. It serves them
//! to every member who is active after them. That member verifies them and signs one head, which covers them and
//! changes no record. A wallet that is younger than the backup gets its first head in this way, without records.
//!
//! Devices with changes from after the backup then see a fork, and return their changes by a merge.

use crypto::MemberKeys;
use types::{Commit, SignedLink};

use crate::draft::{self, Chain, RecordChanges};
use crate::error::Result;
use crate::known::Known;
use crate::verify::{Received, Tip};

/// Verifies links that follow `known`, and returns the commit that covers them. `known` is `None` without a head.
pub fn continuation(
    known: Option<&Known>,
    links: Vec<SignedLink>,
    signer: &dyn MemberKeys,
    time_s: u64,
) -> Result<Commit> {
    let chain = Chain::with_links(known, links)?;
    Ok(draft::commit(known, chain, RecordChanges::default(), signer, time_s)?.commit)
}

/// Like [`continuation`], for a head whose records are unknown.
pub fn continuation_of_tip(
    tip: &Tip,
    links: Vec<SignedLink>,
    signer: &dyn MemberKeys,
    time_s: u64,
) -> Result<Commit> {
    draft::commit_links(tip, Chain::verified(Some(&tip.membership), links)?, signer, time_s)
}

/// The whole pull that the cluster serves once it has added a continuation to `stored`.
pub fn preview(stored: Option<Received>, Commit { head, links, .. }: &Commit) -> Received {
    let mut received = match stored {
        None => Received::new(*head, false),
        Some(mut stored) => {
            stored.trail.insert(0, stored.head);
            Received { head: *head, ..stored }
        }
    };
    received.links.extend_from_slice(links);
    types::outline::push(&mut received.head_hashes, head.hash());
    received
}
