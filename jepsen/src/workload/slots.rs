//! An operator who moves the slots of every second wallet of the other workloads, and adds and merges groups. The
//! checkers of those workloads show whether that harms them.

use super::{Context, DEADLINES, HEALED, RETRY};
use crate::{cluster::FIRST_GROUP, lock, operator::Operator};
use proto::admin::{MoveSlotRequest, ResizeGroupsRequest, SlotsRequest};
use rand::{RngExt, seq::IndexedRandom};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

const THINK_MS: u64 = 200;
const MOVES_PER_RESIZE: u32 = 10;
const GROUPS_MAX: u32 = 6;
/// Time for the election in a new group, and for its first slots.
const GROWING: Duration = Duration::from_millis(1_500);

/// Asks random nodes for moves until the run is over. Requests may fail: a move that has begun ends by itself.
pub(crate) async fn run(context: Context, operator: Operator) {
    let mut random = context.random("slots");
    let mut groups = context.wallet_groups();
    for round in (0..).take_while(|_| !context.over.is_cancelled()) {
        if round % MOVES_PER_RESIZE == 0 {
            groups = GROUPS_MAX.min(groups + 1);
            resize(&context, &operator, groups).await;
            sleep(GROWING).await;
            // A whole resize would move the other wallets too.
            resize(&context, &operator, context.wallet_groups()).await;
        }
        let slot = lock(&context.slots).choose(&mut random).copied();
        let to = FIRST_GROUP + random.random_range(0..groups);
        let node = context.access.names.choose(&mut random);
        let request = async {
            let request = MoveSlotRequest { slot: slot?.get().into(), to };
            operator.connect(node?).await.ok()?.move_slot(request).await.ok()
        };
        let _ = timeout(DEADLINES.attempt, request).await;
        context.think(&mut random, THINK_MS).await;
    }
}

/// Asks one node after the other for a resize, until one has begun it. In a healed cluster, each is asked only once.
///
/// The last fault may stop all nodes. A growth that nothing ended then would refuse the moves of `lifecycle` for minutes.
async fn resize(context: &Context, operator: &Operator, wallet_groups: u32) {
    let names = &context.access.names;
    let again = names.iter().cycle().take_while(|_| !context.healed.is_cancelled());
    for node in names.iter().chain(again) {
        let request = async {
            let request = ResizeGroupsRequest { wallet_groups };
            operator.connect(node).await.ok()?.resize_groups(request).await.ok()
        };
        if matches!(timeout(DEADLINES.attempt, request).await, Ok(Some(_))) {
            return;
        }
        sleep(RETRY).await;
    }
}

/// Checks in a healed cluster that slots have moved, and that a last merge ends.
pub(crate) async fn check(context: &Context, operator: &Operator) -> Result<(), String> {
    let mut admin =
        operator.connect(&context.access.names[0]).await.map_err(|error| error.to_string())?;
    let wallet_groups = context.wallet_groups();
    let (mut since, mut begun) = (Instant::now(), 0);
    let (moves, groups) = loop {
        let reply = admin.slots(SlotsRequest {}).await.map_err(|status| status.to_string())?;
        let reply = reply.into_inner();
        let moves = reply.moves.unwrap_or_default();
        // A merge takes as long as the growth before it, so only a standstill counts.
        if std::mem::replace(&mut begun, moves.begun) != begun && reply.resizing_to.is_some() {
            since = Instant::now();
        }
        let is_late = since.elapsed() > HEALED.overall;
        match reply.resizing_to {
            // The workload `lifecycle` may have begun a move just now.
            None if moves.running.is_none() || is_late => break (moves, reply.groups.len()),
            Some(_) if is_late => return Err("the merge of the groups stood still".to_owned()),
            Some(target) if target != wallet_groups => {
                drop(admin.resize_groups(ResizeGroupsRequest { wallet_groups }).await);
            }
            _ => {}
        }
        sleep(RETRY).await;
    };
    context
        .recorder
        .harness("slots", &serde_json::json!({ "moves": moves.begun, "groups": groups }));
    match moves.running {
        Some(running) => Err(format!("slot {} was still moving", running.slot)),
        None if moves.begun == 0 => Err("no slot had moved".to_owned()),
        None => Ok(()),
    }
}
