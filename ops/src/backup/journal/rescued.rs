//! The journal of a rescue: all entries that the stopped nodes still had.
//!
//! Its files carry the time of the rescue, because the signer's certificate must be valid then. A mark beside them has
//! the time that the data reaches. It is unsigned, because it only lowers what a restore reports.

use node::error::with_causes;
use store::backup::{GroupReach, Reach, Rescue, Segment, SignedKind, file_hash};
use store::rows::Register;
use store::{Fault, MembershipDelta};
use types::{ClusterId, GroupId};

use super::{delete_segments, reach_file, segment_file};
use crate::backup::archive::Archive;
use crate::backup::error::{BackupError, Result};
use crate::backup::signatures::Signer;

fn mark_file(cluster: ClusterId) -> String {
    format!("journal/{cluster}/rescued")
}

/// The time that a rescued journal reaches in all groups, in Unix milliseconds; `None` for other journals.
pub(super) async fn reach_ms(archive: &Archive, cluster: ClusterId) -> Result<Option<u64>> {
    let mark = archive.get(&mark_file(cluster)).await?;
    Ok(mark.map(|text| String::from_utf8_lossy(&text).parse().unwrap_or(0)))
}

/// Writes the journal, over that of an interrupted rescue. Returns a text for each group and wallet that it lacks.
pub(in crate::backup) async fn write(
    archive: &Archive,
    rescue: &Rescue,
    signer: &Signer,
    created_ms: u64,
) -> Result<Vec<String>> {
    let cluster = rescue.cluster.cluster;
    let has_journal = archive.get(&reach_file(cluster)).await?.is_some();
    if has_journal && reach_ms(archive, cluster).await?.is_none() {
        return Err(archive.refused("it holds the cluster's journal; name a new place"));
    }
    let times = rescue.replicas.range(GroupId::PUBLIC..).map(|(_, replica)| replica.time_ms);
    let reaches_ms = times.filter(|time_ms| *time_ms > 0).min().unwrap_or(0);
    archive.put(&mark_file(cluster), reaches_ms.to_string().into()).await?;
    let put = async |file: String, kind, content: Vec<u8>| {
        let signed = signer.sign(kind, &content);
        let signed = signed.map_err(|damage| BackupError::damaged(&file, damage))?;
        let hash = file_hash(&signed);
        archive.put(&file, signed).await.map(|()| hash)
    };
    let (mut groups, mut problems) = (Vec::new(), Vec::new());
    for group in rescue.groups().skip(1) {
        delete_segments(archive, cluster, group, u64::MAX).await?;
        let Some(replica) = rescue.replicas.get(&group) else {
            groups.push(GroupReach { group, next: 0, last: [0; 32] });
            continue;
        };
        let damaged = |fault: Fault| BackupError::damaged("the journal", with_causes(&fault));
        let mut from = replica.state.journal_start().map_err(damaged)?;
        let end = replica.state.journal_end().map_err(damaged)?;
        let mut before = if from == 0 { [0; 32] } else { Segment::AFTER_GAP };
        while from < end {
            let page = match rescue.journal(replica, from) {
                Ok(page) => page,
                // No segment ends where the reach file says, so only the rescued backup accepts this journal.
                Err(fault) => {
                    let cause = with_causes(&fault);
                    problems.push(format!(
                        "the journal of group {group} continues no older backup: {cause}"
                    ));
                    before = Segment::AFTER_GAP;
                    break;
                }
            };
            problems.extend(page.unreadable.iter().map(|wallet| {
                format!("the journal lacks wallet {wallet}; after a restore, its owner must check its devices")
            }));
            let (next, registers) = (page.next, page.registers.iter().map(Register::encode));
            let deltas = page.deltas.iter().map(MembershipDelta::encode).chain(registers).collect();
            let segment = Segment { cluster, group, from, next, before, created_ms, deltas };
            let file = segment_file(cluster, group, from, next);
            (from, before) = (next, put(file, SignedKind::Segment, segment.encode()).await?);
        }
        groups.push(GroupReach { group, next: end, last: before });
    }
    let reach = Reach { cluster, created_ms, groups };
    put(reach_file(cluster), SignedKind::Reach, reach.encode()).await?;
    Ok(problems)
}
