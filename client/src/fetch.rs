//! Pull and watch requests: adds credentials, and assembles frames into complete pulls.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use proto::v1;
use tonic::{Request, Status};
use types::{HeadHash, SignedLink, WalletId};
use types::{limits::BETWEEN_MAX, prefer::Prefer};

use crate::client::{Client, Deadlines, Reply};
use crate::endpoint::NodeIndex;
use crate::error::Result;
use crate::local::Known;
use crate::methods::{Frames, LINKS, Read, grpc};
use crate::retry::Failure;
use crate::runtime::timeout;
use crate::session::Session;
use sync::verify::Received;

mod assembler;
pub(crate) mod first;

use assembler::{Assembler, LINKS_MAX, limit};

/// Maximum silence on a watch stream. A longer silence means that the connection is broken.
const WATCH_SILENCE: Duration = Duration::from_secs(120);

/// A device gets as many head hashes as a healing commit can return.
pub(crate) const FOR_DEVICE: Prefer = Prefer::recent(BETWEEN_MAX as u64);
/// A revocation, recovery or erasure spends at most 32 KiB on head hashes.
pub(crate) const FOR_REMEDY: Prefer = Prefer::recent(1024);
/// The size of a load hardly depends on the length of the history.
pub(crate) const FOR_LOAD: Prefer = Prefer::recent(16);
/// For calls that compare two histories head by head.
pub(crate) const FOR_HISTORY: Prefer = Prefer::recent(1 << 20);

/// The state after which a pull begins. By default none.
#[derive(Clone, Copy, Default)]
pub(crate) struct Held {
    /// Sequence number and hash of the head.
    pub(crate) head: Option<(u64, HeadHash)>,
    pub(crate) links: u32,
}

impl Held {
    pub(crate) fn of(known: &Known) -> Self {
        let head = Some((known.head.head().seq, known.head.hash()));
        Self { head, links: known.membership.links() }
    }

    pub(crate) fn request(self, session: &Session) -> v1::PullRequest {
        self.request_of(session.wallet)
    }

    pub(crate) fn request_of(self, wallet: WalletId) -> v1::PullRequest {
        v1::PullRequest {
            wallet: wallet.as_bytes().to_vec().into(),
            seq: self.head.map_or(0, |(seq, _)| seq),
            head: self.head.map_or_else(Vec::new, |(_, hash)| hash.as_bytes().to_vec()).into(),
            links: self.links,
            at_least: false,
        }
    }
}

fn preferring<T>(mut request: Request<T>, prefer: Prefer) -> Request<T> {
    let value = prefer.to_string().parse().expect("preferences are ASCII");
    request.metadata_mut().insert(Prefer::HEADER, value);
    request
}

/// Makes one pull from any node.
pub(crate) async fn pull(
    client: &Client,
    session: &Session,
    request: &v1::PullRequest,
    prefer: Prefer,
) -> Result<Received> {
    let Deadlines { attempt, overall, .. } = client.deadlines;
    // Each frame has its own deadline, so a large wallet can take as long as the call.
    let deadlines = Deadlines { attempt: overall, ..client.deadlines };
    let pull = client.call(deadlines, Some(&session.wallet), |node| {
        let frames = begin_pull(client.clone(), node, session.clone(), request.clone(), prefer);
        Box::pin(async move {
            let mut frames = within(attempt, frames).await??;
            receive(&mut frames, attempt).await
        })
    });
    pull.await?
}

async fn begin_pull(
    client: Client,
    node: NodeIndex,
    session: Session,
    request: v1::PullRequest,
    prefer: Prefer,
) -> Result<Frames, Status> {
    let (path, offset_s) = (Read::Pull.path(), client.clock_offset_s(node));
    let bound = client.methods.channel(node).and_then(|it| Some((it.binding(Duration::MAX)?, it)));
    let Some((binding, channel)) = bound else {
        let request = preferring(session.authorize(path, request, offset_s)?, prefer);
        return client.methods.read(node, Read::Pull, request).await;
    };
    let binding = binding.await?;
    let request = preferring(session.authorize_on(Some(binding), path, request, offset_s)?, prefer);
    let reply =
        grpc::stream(channel, path, request).await.inspect_err(|_| session.forget_pass())?;
    session.keep_pass(binding, reply.metadata());
    Ok(reply.into_inner())
}

/// Fetches the links from number `from` on, unverified. After a restore they may reach beyond the head.
pub(crate) async fn links(
    client: &Client,
    session: &Session,
    from: u32,
    prefer: Prefer,
) -> Result<Vec<SignedLink>> {
    let request = v1::LinksRequest { wallet: session.wallet.as_bytes().to_vec().into(), from };
    let Deadlines { attempt, overall, .. } = client.deadlines;
    let deadlines = Deadlines { attempt: overall, ..client.deadlines };
    let links = client.call(deadlines, Some(&session.wallet), |node| {
        let offset_s = client.clock_offset_s(node);
        let request = session.authorize(LINKS, request.clone(), offset_s);
        let frames = request.map(|request| client.methods.links(node, preferring(request, prefer)));
        Box::pin(async move {
            let mut frames = within(attempt, frames?).await??;
            let mut links = Vec::new();
            while let Some(frame) = within(attempt, frames.next()).await? {
                if let Err(error) = add_link(&mut links, &frame?) {
                    return Ok(Err(error));
                }
            }
            Ok(Ok(links))
        })
    });
    links.await?
}

fn add_link(links: &mut Vec<SignedLink>, link: &v1::SignedLink) -> Result<()> {
    limit(links.len(), LINKS_MAX, "links")?;
    links.push(SignedLink::try_from(link)?);
    Ok(())
}

/// Opens a watch stream at the preferred node for the wallet. It fails when the client leaves that node.
pub(crate) async fn watch(
    client: &Client,
    session: &Session,
    request: v1::PullRequest,
) -> Result<Frames, Status> {
    let node = client.node_for(&session.wallet);
    let own = client.clone();
    let reconnect = move |status: &Status| {
        if let Ok(failure) = Failure::of(status) {
            own.reconnect_after(node, &failure);
        }
    };
    let mut corrected_dates = 0;
    loop {
        let offset_s = client.clock_offset_s(node);
        let request = session.authorize(Read::Watch.path(), request.clone(), offset_s)?;
        let frames = client.methods.read(node, Read::Watch, preferring(request, FOR_DEVICE));
        let frames = client.nodes().monitor_read(node, frames);
        match within(client.deadlines.attempt, frames).await.inspect_err(&reconnect)? {
            Err(status) if client.correct_date(node, &status, &mut corrected_dates) => {}
            opened => {
                let frames =
                    client.nodes().monitor_stream(node, opened.inspect_err(&reconnect)?)?;
                return Ok(frames.inspect_err(reconnect).boxed());
            }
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
        let frame = within(silence, frames.next()).await?;
        let frame = frame.ok_or_else(|| Status::unavailable("the response ended early"))??;
        if let Some(received) = assembler.add(frame).transpose() {
            return Ok(received);
        }
    }
}

async fn within<T>(limit: Duration, answer: impl Future<Output = T>) -> Result<T, Status> {
    timeout(limit, answer).await.ok_or_else(|| Status::deadline_exceeded("no answer in time"))
}

impl Reply for Result<Vec<SignedLink>> {}

impl Reply for Result<Received> {
    fn leader(&self) -> &str {
        self.as_ref().map_or("", |received| &received.leader)
    }
}
