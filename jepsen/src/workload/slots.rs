//! An operator who moves the slots of every second wallet of the other workloads. Their checkers show whether a move harms them.

use super::{Context, DEADLINES, HEALED, RETRY};
use crate::{
    cluster::{FIRST_GROUP, WALLET_GROUPS},
    lock,
    operator::Operator,
};
use proto::admin::{MoveSlotRequest, SlotsRequest};
use rand::{RngExt, seq::IndexedRandom};
use std::time::Instant;
use tokio::time::{sleep, timeout};

const THINK_MS: u64 = 200;

/// Asks random nodes for moves until the run is over. Requests may fail: a move that has begun ends by itself.
pub(crate) async fn run(context: Context, operator: Operator) {
    let mut random = context.random("slots");
    while !context.over.is_cancelled() {
        let slot = lock(&context.slots).choose(&mut random).copied();
        let to = FIRST_GROUP + random.random_range(0..WALLET_GROUPS);
        let node = context.access.names.choose(&mut random);
        let request = async {
            let request = MoveSlotRequest { slot: slot?.get().into(), to };
            operator.connect(node?).await.ok()?.move_slot(request).await.ok()
        };
        let _ = timeout(DEADLINES.attempt, request).await;
        context.think(&mut random, THINK_MS).await;
    }
}

/// Checks in a healed cluster that slots have moved, and that the last move has ended.
pub(crate) async fn check(context: &Context, operator: &Operator) -> Result<(), String> {
    let mut admin =
        operator.connect(&context.access.names[0]).await.map_err(|error| error.to_string())?;
    let since = Instant::now();
    let moves = loop {
        let reply = admin.slots(SlotsRequest {}).await.map_err(|status| status.to_string())?;
        let moves = reply.into_inner().moves.unwrap_or_default();
        // The workload `lifecycle` may have begun one just now.
        if moves.running.is_none() || since.elapsed() > HEALED.overall {
            break moves;
        }
        sleep(RETRY).await;
    };
    context.recorder.harness("slots", &serde_json::json!({ "moves": moves.begun }));
    match moves.running {
        Some(running) => Err(format!("slot {} was still moving", running.slot)),
        None if moves.begun == 0 => Err("no slot had moved".to_owned()),
        None => Ok(()),
    }
}
