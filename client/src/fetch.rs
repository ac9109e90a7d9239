//! Pull and watch requests: adds credentials, and assembles frames into complete pulls.

use std::time::Duration;

use futures::StreamExt;
use proto::v1;
use tokio::time;
use tonic::Status;

use crate::client::{Client, Deadlines, Reply};
use crate::error::Result;
use crate::local::Known;
use crate::session::Session;
use crate::transport::{Frames, Read};
use sync::verify::Received;

mod assembler;

use assembler::Assembler;

/// Maximum silence on a watch stream. A longer silence means that the connection is broken.
const WATCH_SILENCE: Duration = Duration::from_secs(120);

/// Builds a pull request from the state that this device already has.
pub(crate) fn request(session: &Session, known: Option<&Known>) -> v1::PullRequest {
    let head = known.map(|known| &known.head);
    v1::PullRequest {
        wallet: session.wallet.as_bytes().to_vec().into(),
        seq: head.map_or(0, |head| head.head().seq),
        head: head.map_or_else(Vec::new, |head| head.hash().as_bytes().to_vec()).into(),
        links: known.map_or(0, |known| known.membership.links()),
        at_least: false,
    }
}

/// Makes one pull from any node.
pub(crate) async fn pull(
    client: &Client,
    session: &Session,
    request: &v1::PullRequest,
) -> Result<Received> {
    let Deadlines { attempt, overall, .. } = client.deadlines;
    // Each frame has its own deadline, so a large wallet can take as long as the call.
    let deadlines = Deadlines { attempt: overall, ..client.deadlines };
    let pull = client.call(deadlines, Some(&session.wallet), |node| {
        let offset_s = client.clock_offset_s(node);
        let request = session.authorize(Read::Pull.path(), request.clone(), offset_s);
        let frames = request.map(|request| client.transport.read(node, Read::Pull, request));
        Box::pin(async move {
            let mut frames = time::timeout(attempt, frames?).await.map_err(|_| timeout())??;
            receive(&mut frames, attempt).await
        })
    });
    pull.await?
}

/// Opens a watch stream at the preferred node for the wallet.
pub(crate) async fn watch(
    client: &Client,
    session: &Session,
    request: v1::PullRequest,
) -> Result<Frames, Status> {
    let node = client.node_for(&session.wallet);
    let mut corrected_dates = 0;
    loop {
        let offset_s = client.clock_offset_s(node);
        let request = session.authorize(Read::Watch.path(), request.clone(), offset_s)?;
        let frames = client.transport.read(node, Read::Watch, request);
        match time::timeout(client.deadlines.attempt, frames).await.map_err(|_| timeout())? {
            Err(status) if client.correct_date(node, &status, &mut corrected_dates) => {}
            opened => return opened,
        }
    }
}

/// Waits for the next complete pull of a watch stream.
pub(crate) async fn next(frames: &mut Frames) -> Result<Result<Received>, Status> {
    receive(frames, WATCH_SILENCE).await
}

/// Receives frames up to the end of a pull. The inner error concerns the data, and a retry would not change it.
async fn receive(frames: &mut Frames, silence: Duration) -> Result<Result<Received>, Status> {
    let mut assembler = Assembler::default();
    loop {
        let frame = time::timeout(silence, frames.next()).await.map_err(|_| timeout())?;
        let frame = frame.ok_or_else(|| Status::unavailable("the response ended early"))??;
        if let Some(received) = assembler.add(frame).transpose() {
            return Ok(received);
        }
    }
}

fn timeout() -> Status {
    Status::deadline_exceeded("no answer in time")
}

impl Reply for Result<Received> {
    fn leader(&self) -> &str {
        self.as_ref().map_or("", |received| &received.leader)
    }
}
