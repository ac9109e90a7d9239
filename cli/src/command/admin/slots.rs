//! `holdfast admin slots`, `move-slots` and `resize-groups`.

use super::{schedule::seconds, wait};
use crate::{failure::Failure, output::Output};
use ops::cluster::nodes::Nodes;
use proto::admin::{GroupSlots, ResizeGroupsRequest, SlotsRequest};
use serde_json::json;
use std::{collections::BTreeSet, ops::RangeInclusive};
use types::Slot;

/// Arguments of `holdfast admin move-slots`.
#[derive(Debug, clap::Args)]
pub(super) struct MoveArgs {
    /// Slots and ranges of slots, such as 7,64-95.
    #[arg(value_name = "SLOTS", required = true, value_delimiter = ',', value_parser = parse_range)]
    slots: Vec<RangeInclusive<u32>>,
    /// The wallet group that gets them.
    #[arg(long, value_name = "GROUP")]
    to: u32,
}

/// Arguments of `holdfast admin resize-groups`.
#[derive(Debug, clap::Args)]
pub(super) struct ResizeArgs {
    /// Number of wallet groups that share the slots afterwards.
    #[arg(value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    wallet_groups: u32,
    /// Wait until all slots have moved. Exits with 3 if the deadline passes first; the resize continues.
    #[arg(long)]
    wait: bool,
    /// How long to wait, such as 90s or 1h.
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = seconds, requires = "wait")]
    deadline: u64,
}

fn parse_range(text: &str) -> Result<RangeInclusive<u32>, &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.trim().parse(), last.trim().parse()) {
        (Ok(first), Ok(last)) if first <= last && last < u32::from(Slot::COUNT) => Ok(first..=last),
        _ => Err("write a slot from 0 to 4095, or a range such as 64-95"),
    }
}

pub(super) async fn move_slots(
    args: MoveArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let to = args.to;
    for slot in args.slots.into_iter().flatten().collect::<BTreeSet<_>>() {
        nodes.move_slot(slot, to, |reason| output.text(format!("waiting: {reason}"))).await?;
        output
            .result(format!("slot {slot} is in group {to}"), &json!({ "slot": slot, "group": to }));
    }
    Ok(())
}

pub(super) async fn resize(
    args: ResizeArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let ResizeArgs { wallet_groups, wait, deadline } = args;
    let request = ResizeGroupsRequest { wallet_groups };
    nodes
        .ask_patiently(request, async |mut node, request| node.resize_groups(request).await)
        .await?;
    let text = if wait {
        let bar = super::progress::Bar::new(output);
        wait::until("the end of the resize", deadline, async || {
            check_resize(nodes, wallet_groups, &bar).await
        })
        .await?;
        "is finished"
    } else {
        "has begun; `holdfast admin slots` shows its progress"
    };
    let result = json!({ "wallet_groups": wallet_groups, "finished": wait });
    output.result(format!("the resize to {} {text}", groups_text(wallet_groups)), &result);
    Ok(())
}

async fn check_resize(
    nodes: &Nodes,
    target: u32,
    bar: &super::progress::Bar<'_>,
) -> Result<Result<(), String>, Failure> {
    let reply = nodes
        .ask_patiently(SlotsRequest {}, async |mut node, request| node.slots(request).await)
        .await?;
    let owners = reply.groups.iter().filter(|group| !group.slots.is_empty()).count() as u32;
    let present = reply.resizing_to.unwrap_or(owners);
    if present != target {
        let text = format!("a resize to {} has replaced this one", groups_text(present));
        return Err(Failure::refused(text));
    }
    let excess = |group: &GroupSlots| {
        let is_owner = group.group < types::GroupId::FIRST_WALLET.0 + target;
        let share =
            if is_owner { u32::from(types::Slot::COUNT).div_ceil(target.max(1)) } else { 0 };
        (group.slots.len() as u64).saturating_sub(share.into())
    };
    bar.show_slots_left(reply.groups.iter().map(excess).sum());
    let obstacle = match reply.progress.as_str() {
        "" => "it continues; `holdfast admin slots` shows its progress",
        progress => progress,
    };
    Ok(reply.resizing_to.map_or(Ok(()), |_| Err(obstacle.to_owned())))
}

fn groups_text(count: u32) -> String {
    format!("{count} wallet group{}", if count == 1 { "" } else { "s" })
}

pub(super) async fn list(nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let reply =
        nodes.ask(SlotsRequest {}, async |mut node, request| node.slots(request).await).await?;
    let (mut text, mut groups) = (format!("{:>5} {:>10}  SLOTS", "GROUP", "MIB"), Vec::new());
    for GroupSlots { group, slots, bytes } in reply.groups {
        let mib = bytes.map_or("?".to_owned(), |bytes| (bytes >> 20).to_string());
        text += &format!("\n{group:>5} {mib:>10}  {}", ranges(&slots));
        groups.push(json!({ "group": group, "bytes": bytes, "slots": slots }));
    }
    let moving = reply.moves.and_then(|moves| moves.running).map(|running| {
        let (slot, from, to) = (running.slot, running.from, running.to);
        text += &format!("\nslot {slot} is moving from group {from} to group {to}");
        json!({ "slot": slot, "from": from, "to": to })
    });
    if !reply.progress.is_empty() {
        text += &format!("\n{}", reply.progress);
    } else if let Some(target) = reply.resizing_to {
        text += &format!("\na resize to {} is running", groups_text(target));
    }
    output.result(
        text,
        &json!({ "groups": groups, "moving": moving, "resizing_to": reply.resizing_to, "progress": reply.progress }),
    );
    Ok(())
}

/// Ascending slots, as `move-slots` takes them.
fn ranges(slots: &[u32]) -> String {
    let runs = slots.chunk_by(|one, next| one.checked_add(1) == Some(*next)).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    runs.collect::<Vec<_>>().join(",")
}

#[test]
fn listed_slots_can_be_given_as_an_argument() {
    let slots = [0, 2, 3, 4, 4094, 4095];
    assert_eq!(ranges(&slots), "0,2-4,4094-4095");
    assert!(ranges(&slots).split(',').flat_map(|range| parse_range(range).unwrap()).eq(slots));
    for invalid in ["", "4096", "5-4", "-1", "1-", "1-2-3", "all"] {
        assert!(parse_range(invalid).is_err(), "{invalid}");
    }
}
