//! Pull and watch requests: adds credentials, and assembles frames into complete pulls.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, future::OptionFuture};
use proto::v1;
use tonic::{Request, Status};
use types::{HeadHash, SignedLink, WalletId};
use types::{limits::BETWEEN_MAX, prefer::Prefer};

use crate::client::{Client, Reply};
use crate::deadline::Deadline;
use crate::endpoint::NodeIndex;
use crate::error::Result;
use crate::local::Known;
use crate::methods::{Frames, LINKS, Read, grpc};
use crate::retry::Failure;
use crate::session::Session;
use sync::verify::Received;

mod assembler;
pub(crate) mod broken;
mod download;
pub(crate) mod first;

use assembler::{LINKS_MAX, limit};
use download::Download;

/// Maximum silence on a watch stream, whose node sends a frame every ten seconds. Pings find a dead connection within
/// 15 seconds, but `fetch` has none.
const WATCH_SILENCE: Duration =
    Duration::from_secs(if cfg!(target_family = "wasm") { 12 } else { 120 });

/// A device gets as many head hashes as a healing commit can return.
pub(crate) const FOR_DEVICE: Prefer = Prefer::recent(BETWEEN_MAX as u64);
/// A revocation, recovery or erasure spends at most 32 KiB on head hashes.
pub(crate) const FOR_CONTROL: Prefer = Prefer::recent(1024);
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
    let pull = client.call(Some(&session.wallet), |node| {
        Box::pin(pull_from(client.clone(), node, session.clone(), request.clone(), prefer))
    });
    pull.await?
}

async fn pull_from(
    client: Client,
    node: NodeIndex,
    session: Session,
    request: v1::PullRequest,
    prefer: Prefer,
) -> Result<Result<Received>, Status> {
    let (path, channel) =
        (Read::Pull.path(), client.methods.channel(node).ok_or_else(grpc::retired)?);
    let binding = OptionFuture::from(channel.binding(Duration::MAX)).await.transpose()?;
    Deadline::note_life();
    let request = session.authorize_on(binding, path, request, client.clock_offset_s(node))?;
    let (mut download, request) = Download::begin(&client, session.wallet, request, prefer);
    let reply =
        grpc::stream(channel, path, request).await.inspect_err(|_| session.forget_pass())?;
    client.note_date(reply.metadata());
    if let Some(binding) = binding {
        session.keep_pass(binding, reply.metadata());
    }
    download.receive(&mut reply.into_inner()).await
}

/// Fetches the links from number `from` on, unverified. After a restore they may reach beyond the head.
pub(crate) async fn links(
    client: &Client,
    session: &Session,
    from: u32,
    prefer: Prefer,
) -> Result<Vec<SignedLink>> {
    let request = v1::LinksRequest { wallet: session.wallet.as_bytes().to_vec().into(), from };
    let links = client.call(Some(&session.wallet), |node| {
        let offset_s = client.clock_offset_s(node);
        let request = session.authorize(LINKS, request.clone(), offset_s);
        let frames = request.map(|request| client.methods.links(node, preferring(request, prefer)));
        Box::pin(async move {
            let mut frames = frames?.await?;
            let mut links = Vec::new();
            while let Some(frame) = frames.next().await {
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
) -> Result<Changes, Status> {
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
        let (download, request) = Download::begin(client, session.wallet, request, FOR_DEVICE);
        let frames = client.methods.read(node, Read::Watch, request);
        let frames = client.nodes().monitor_read(node, 0, frames);
        match within(client.deadlines.attempt, frames).await.inspect_err(&reconnect)? {
            Err(status) if client.correct_date(node, &status, &mut corrected_dates) => {}
            opened => {
                let frames =
                    client.nodes().monitor_stream(node, opened.inspect_err(&reconnect)?)?;
                let (client, wallet) = (client.clone(), session.wallet);
                return Ok(Changes {
                    leave_node: Box::new(move || {
                        client.fail_over(node, Some(&wallet), &Failure::timeout());
                    }),
                    frames: frames.inspect_err(reconnect).boxed(),
                    download: download.into(),
                });
            }
        }
    }
}

/// The stream of a watch.
pub(crate) struct Changes {
    frames: Frames,
    download: Box<Download>,
    leave_node: Box<dyn Fn() + Send + Sync>,
}

impl Changes {
    /// Waits for the next complete pull. After a silence, it fails as `deadline_exceeded`, and the client prefers another
    /// node.
    pub(crate) async fn next(&mut self) -> Result<Result<Received>, Status> {
        let received = within(WATCH_SILENCE, self.download.receive(&mut self.frames)).await;
        received.inspect_err(|_| (self.leave_node)())?
    }
}

async fn within<T>(silence: Duration, answer: impl Future<Output = T>) -> Result<T, Status> {
    let answer = Deadline::of_silence(silence).run(answer).await;
    answer.ok_or_else(|| Status::deadline_exceeded(Failure::timeout().why))
}

impl Reply for Result<Vec<SignedLink>> {}

impl Reply for Result<Received> {
    fn leader(&self) -> &str {
        self.as_ref().map_or("", |received| &received.leader)
    }
}
