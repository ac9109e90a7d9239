//! Adds wallet groups: see [`GroupStep`].

use types::ids::{GroupId, Slot};

use super::error::{Outcome, refuse};
use super::view::View;
use super::{epochs, nodes, settings};
use crate::command::{GroupStep, SystemReply};
use crate::keys::Key;
use crate::policy::Policy;
use crate::rows::{ClusterRow, GroupPlan, GroupsRow, PlacementRow, SlotsRow};

pub(super) fn apply(view: &mut View<'_>, step: &GroupStep) -> Outcome {
    if let GroupStep::Initialize { cluster, policy, min_epoch } = step {
        return initialize(view, cluster, policy, *min_epoch);
    }
    let cluster = nodes::cluster(view)?;
    let mut groups: GroupsRow = view.get(&Key::Groups)?.unwrap_or_default();
    match *step {
        GroupStep::Target { from, to } => {
            to.map_or(Ok(()), check_count)?;
            if groups.target != from && groups.target != to {
                refuse!("moving", "another resize has begun or ended meanwhile; try again");
            }
            groups.target = to;
        }
        GroupStep::Plan { wallet_groups } => {
            check_count(wallet_groups)?;
            if groups.plan.is_none() && wallet_groups > cluster.wallet_groups {
                // The voters of group 0 keep the zero-loss rule.
                let PlacementRow { voters, .. } = view.expect(&Key::Placement(GroupId::SYSTEM))?;
                for voter in &voters {
                    nodes::in_service(view, *voter)?;
                }
                groups.plan = Some(GroupPlan { wallet_groups, voters });
            }
        }
        GroupStep::Publish { wallet_groups } => {
            if let Some(plan) = groups.plan.take_if(|plan| plan.wallet_groups == wallet_groups) {
                let placed = PlacementRow { version: 1, voters: plan.voters, learners: Vec::new() };
                for number in cluster.wallet_groups..wallet_groups {
                    view.put(&Key::Placement(GroupId(GroupId::FIRST_WALLET.0 + number)), &placed);
                }
                view.put(&Key::Cluster, &ClusterRow { wallet_groups, ..cluster });
            }
        }
        GroupStep::Cancel => groups.plan = None,
        GroupStep::Initialize { .. } => {}
    }
    view.put(&Key::Groups, &groups);
    Ok(SystemReply::Done)
}

fn initialize(
    view: &mut View<'_>,
    cluster: &ClusterRow,
    policy: &Policy,
    min_epoch: u32,
) -> Outcome {
    if !view.group().holds_wallets() {
        refuse!("wrong_group", "group {} holds no wallets", view.group());
    }
    if view.get::<ClusterRow>(&Key::Cluster)?.is_some() {
        return Ok(SystemReply::Done);
    }
    settings::check_policy(policy)?;
    view.put(&Key::Cluster, cluster);
    view.put(&Key::Policy, policy);
    view.put(&Key::Slots, &SlotsRow::default());
    epochs::require(view, min_epoch)
}

pub(super) fn check_count(wallet_groups: u32) -> Outcome<()> {
    let max = u32::from(Slot::COUNT);
    if !(1..=max).contains(&wallet_groups) {
        refuse!("malformed", "there must be 1 to {max} wallet groups, not {wallet_groups}");
    }
    Ok(())
}
