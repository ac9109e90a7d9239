//! Automatic return of a machine whose directory cannot be trusted, under a new node id.
//!
//! The machine asks any node of its cluster, with its own certificate, until it gets a new id. The node that is
//! asked fences the machine's old id and waits until no group contains it ([`crate::membership::readmit`]). Only
//! after that does the machine set its files aside and start empty. If a majority of the nodes is in quarantine, none of
//! them does, because the new id cannot be committed.
//!
//! A node that an operator removed does not return this way. Neither does a second process that uses the
//! name of a running node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use proto::peer::peer_client::PeerClient;
use proto::peer::rejoin_reply::Outcome;
use proto::peer::{AdoptRequest, RejoinRequest};
use tokio::time::{sleep, timeout};
use types::Incarnation;

use crate::disk::run_blocking;
use crate::error::with_causes;
use crate::fatal::End;
use crate::membership::adopt::{adopt, read_request};
use crate::membership::discovery::addresses;
use crate::membership::registry::NodeRegistry;
use crate::node::Inner;
use crate::node::env::Env;
use crate::node::identity::Identity;
use crate::repair::directory::Quarantine;
use crate::repair::note::{Note, Task};
use crate::transport::connector::Connector;
use crate::transport::identify::identify;

/// Pause between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(500);
/// Time limit for one node's answer.
const TIMEOUT: Duration = Duration::from_secs(20);

/// On a node in quarantine: asks until the cluster has a new id for it.
pub(crate) fn leave_quarantine(node: &Arc<Inner>) {
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let Some(quarantine) = own.repairs.quarantine.get() else { return };
        loop {
            let outcome = match request(&own.env, quarantine.next, &quarantine.reason).await {
                Ok(assignment) => restart_with(&own.env, quarantine, assignment).await,
                Err(waits_for) => Err(waits_for),
            };
            match outcome {
                Ok(()) => return,
                Err(reason) => quarantine.waits_for(reason),
            }
            if quarantine.lacks_room_for.is_some_and(|bytes| own.env.disks.own().fits_repair(bytes))
            {
                return own
                    .env
                    .fatal
                    .end(End::Again("the disk has room for the repair".to_owned()));
            }
            sleep(PAUSE).await;
        }
    });
}

/// On a node without an id: asks for one if the cluster knows the node's name. Its directory was then lost, or its
/// return has already begun.
pub(crate) fn return_if_known(node: &Arc<Inner>) {
    let own = node.clone();
    node.env.tasks.spawn(async move {
        let env = &own.env;
        let incarnation = env.cluster.identity.load().incarnation;
        let mut logged = String::new();
        while env.cluster.assignment().is_none() {
            sleep(PAUSE).await;
            if !is_name_known(env).await {
                continue;
            }
            let outcome = match request(env, incarnation, "its directory is new").await {
                Ok(assignment) => adopt(&own, assignment).await.map_err(|error| error.to_string()),
                Err(waits_for) => Err(waits_for),
            };
            if let Err(reason) = outcome
                && logged != reason
            {
                tracing::info!(reason, "the cluster has a node of this name; waiting for a new id");
                logged = reason;
            }
        }
    });
}

async fn is_name_known(env: &Env) -> bool {
    for address in addresses(env) {
        if let Ok((_, reply)) = identify(&env.host, &address).await
            && let Ok(registry) = NodeRegistry::from_proto(reply.registry)
            && registry.named(&env.config.name).is_some()
        {
            return true;
        }
    }
    false
}

/// Asks all known nodes for a new id. Returns the last reason to wait if there is none yet.
async fn request(env: &Env, next: Incarnation, reason: &str) -> Result<AdoptRequest, String> {
    let mut waits_for = "no other node of the cluster is known; name some as seeds".to_owned();
    let former = env.cluster.identity.load().incarnation;
    let has_former = former != next && former != Incarnation::ZERO;
    let former = if has_former { former.as_bytes().as_slice() } else { &[] };
    let request = RejoinRequest {
        former: Bytes::copy_from_slice(former),
        next: Bytes::copy_from_slice(next.as_bytes()),
        role: env.config.role.to_string(),
        peer: env.config.peer.clone(),
        endpoint: env.config.endpoint.clone(),
        reason: reason.to_owned(),
    };
    for address in addresses(env) {
        let asked = async {
            let channel = Connector::greeting(env.host.clone(), &address).connect().await;
            let channel = channel.map_err(|error| with_causes(&error))?;
            let reply = PeerClient::new(channel).rejoin(request.clone()).await;
            reply.map_err(|status| status.message().to_owned())
        };
        waits_for = match timeout(TIMEOUT, asked).await {
            Ok(Ok(reply)) => match reply.into_inner().outcome {
                Some(Outcome::Place(assignment)) => return Ok(assignment),
                Some(Outcome::Waiting(reason)) => reason,
                None => format!("{address}: empty answer"),
            },
            Ok(Err(reason)) => format!("{address}: {reason}"),
            Err(_) => format!("{address}: no answer in time"),
        };
    }
    Err(waits_for)
}

/// Stores the new assignment in a note and restarts the process, which then starts empty.
async fn restart_with(
    env: &Env,
    quarantine: &Quarantine,
    request: AdoptRequest,
) -> Result<(), String> {
    let (assignment, registry) = read_request(&request)
        .map_err(|problem| format!("the new assignment is malformed: {problem}"))?;
    let identity = Identity { incarnation: quarantine.next, assignment: Some(assignment) };
    let note = Note { task: Task::Begin { identity, registry }, reason: quarantine.reason.clone() };
    let directory = env.config.directory.clone();
    let saved = run_blocking(true, move || note.save(&directory)).await.flatten();
    saved.map_err(|error| error.to_string())?;
    env.fatal.end(End::Again(format!("this machine returns as node {}", assignment.node)));
    Ok(())
}
