//! Checks a commit as a node does: by the rules of [`types::accept()`], its signatures, and the default quotas.

use proto::v1::{self, error_detail::Retry};
use tonic::Status;
use types::limits::{WALLET_BYTES, WALLET_LINKS, WALLET_RECORDS};
use types::link_quota::{self, Used};
use types::{Accepted, Commit, CommitRefused, Rejection, accept};

use super::call::{detail, quota_full, refusal, refuse};
use super::wallet_state::WalletState;

pub(super) fn check(before: Option<&WalletState>, commit: &Commit) -> Result<Accepted, Status> {
    let accepted = accept(before.map(WalletState::stored).as_ref(), commit).map_err(status_of)?;
    for link in &commit.links {
        let verified = crypto::verify_link(&accepted.membership, link);
        verified.map_err(|problem| refuse("bad_signature", problem))?;
    }
    let verified = crypto::verify_head(&accepted.membership, &commit.head);
    verified.map_err(|problem| refuse("bad_signature", problem))?;

    let used = before.map_or_else(Used::default, |before| {
        Used::new(before.links.iter().map(link_quota::size).sum(), &before.membership)
    });
    link_quota::check(&commit.links, &accepted.membership, used, WALLET_LINKS)
        .map_err(|full| reject(&full))?;
    if accepted.entries.len() > WALLET_RECORDS as usize {
        return Err(quota_full(WALLET_RECORDS.into(), "records"));
    }
    if bytes_after(before, commit, &accepted) > WALLET_BYTES {
        return Err(quota_full(WALLET_BYTES, "bytes"));
    }
    Ok(accepted)
}

fn bytes_after(before: Option<&WalletState>, commit: &Commit, accepted: &Accepted) -> u64 {
    let mut bytes: usize = accepted.records.iter().map(|record| record.size).sum();
    if let Some(WalletState { bodies, .. }) = before {
        bytes += bodies.values().map(|(_, envelope)| envelope.len()).sum::<usize>();
        for id in accepted.records.iter().map(|record| &record.header.id).chain(&commit.removed) {
            bytes -= bodies.get(id).map_or(0, |(_, envelope)| envelope.len());
        }
    }
    bytes as u64
}

pub(super) fn reject(rejection: &Rejection) -> Status {
    let message = rejection.to_string();
    let mut detail = v1::ErrorDetail { message, ..detail(rejection.code(), Retry::Never) };
    if let Rejection::Conflict { found, found_seq, .. } = rejection {
        detail.found_seq = *found_seq;
        detail.found_head = found.as_bytes().to_vec().into();
    }
    refusal(detail)
}

/// A node has finer codes for the commits that this client never builds.
fn status_of(refused: CommitRefused) -> Status {
    match refused {
        CommitRefused::State(rejection) => reject(&rejection),
        CommitRefused::Link { .. } => refuse("link_refused", refused),
        _ => refuse("head_refused", refused),
    }
}
