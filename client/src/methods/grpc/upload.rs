//! Sends a large request, and tells a slow link from a silent node.
//!
//! A node says nothing before it has the whole request, and buffers on the way hide how much of it has arrived. So the
//! client releases the body in pieces, and sends a probe behind each on the same connection. The answer shows that the
//! piece has arrived. A piece takes about a third of the allowed silence, which also keeps the queue short for other
//! calls. On a fast link, one piece soon covers a whole request, and no probe is sent.
//!
//! A transport such as `fetch` takes the body at once. Its probes show that the node is alive.
//!
//! The node keeps the start of a commit that broke off or lost a race. Its answer to a probe says how much it has, and
//! the next attempt sends only the rest.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::future::{Either, select};
use futures::{StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use parking_lot::Mutex;
use prost::Message;
use proto::convert::detail_of;
use rand::RngExt;
use sync::random::rng;
use tokio::sync::watch;
use tonic::{Request, Response, Status, body::Body};
use types::limits::{PUSH_MAX, UPLOAD_RATE_MIN};
use types::prefer::Prefer;

use super::{probe, send};
use crate::deadline::Deadline;
use crate::progress::Meter;
use crate::retry::Failure;
use crate::runtime::{Instant, sleep, timeout};
use crate::transport::{Channel, WrapBody};

/// A request that fits into one frame is sent as it is.
pub(super) const FRAME_BYTES: usize = 16 << 10;
/// For a link whose speed is unknown.
const FIRST_PIECE_BYTES: usize = 8 << 10;
const PIECE_BYTES_MIN: usize = 4 << 10;
/// The time in which a probe gets onto the connection, ahead of the next piece.
const PROBE_LEAD: Duration = Duration::from_millis(5);
/// For so many bytes, a node gets the time of one more attempt to store them.
const STORED_BYTES: usize = 4 << 20;

/// The attempts to upload the same records share this. With a [`Meter`], it is an extension of their requests.
pub(crate) struct Resumable {
    /// The length and the envelopes with which each of their bodies begins, and the bytes that those cover.
    pub(crate) start: (usize, Vec<Bytes>),
    stable_bytes: usize,
    id: OnceLock<u128>,
    /// The node of the last attempt, if it may have kept bytes.
    node: Mutex<Option<String>>,
    furthest: AtomicUsize,
}

impl Resumable {
    pub(crate) fn new(start: (usize, Vec<Bytes>), stable_bytes: usize) -> Self {
        Self { start, stable_bytes, id: OnceLock::new(), node: None.into(), furthest: 0.into() }
    }

    pub(crate) fn node(&self) -> Option<String> {
        self.node.lock().clone()
    }

    /// The most bytes that a node has had.
    pub(crate) fn furthest(&self) -> usize {
        self.furthest.load(Relaxed)
    }

    fn name_in<T>(&self, request: &mut Request<T>, offset: usize) {
        prefer(request, &format!("upload={:x}.{offset}", self.id.get_or_init(|| rng().random())));
    }
}

/// Adds to one header, because a transport may keep only one value.
pub(crate) fn prefer<T>(request: &mut Request<T>, preference: &str) {
    let earlier = request.metadata().get(Prefer::HEADER).and_then(|it| it.to_str().ok());
    let value = earlier.map_or(preference.to_owned(), |earlier| format!("{earlier}, {preference}"));
    request.metadata_mut().insert(Prefer::HEADER, value.parse().expect("preferences are ASCII"));
}

/// The state that the body of the request shares with its sender.
struct Flow {
    /// The bytes that the transport may take. `None` once the attempt has ended.
    released: watch::Sender<Option<usize>>,
    taken: AtomicUsize,
}

pub(super) async fn send_paced<R: Message + Default + 'static>(
    channel: Channel,
    path: &'static str,
    mut request: Request<impl Message + 'static>,
    silence: Duration,
) -> Result<Response<R>, Status> {
    let size = request.get_ref().encoded_len();
    let storing = silence * (1 + size / STORED_BYTES) as u32;
    let longest = storing + Duration::from_secs(size as u64) / UPLOAD_RATE_MIN;
    prefer(&mut request, &format!("wait={}", storing.as_millis().div_ceil(1000)));

    let flow = Arc::new(Flow { released: watch::Sender::new(Some(0)), taken: 0.into() });
    let resumable = request.extensions_mut().remove();
    let upload = Upload { channel: channel.clone(), flow: flow.clone(), resumable, size, silence };
    // Otherwise probe and request would each wait for a handshake with a frozen node.
    if let Some(handshake) = channel.binding(Duration::MAX) {
        handshake.await?;
        Deadline::note_life();
    }
    let mut offset = 0;
    if let Some((resumable, meter)) = &upload.resumable {
        let is_retry = resumable.node.lock().replace(channel.node.to_string()).is_some();
        if is_retry {
            offset = upload.probe(0).await.min(resumable.stable_bytes);
        }
        flow.taken.store(offset, Relaxed);
        resumable.name_in(&mut request, offset);
        meter.set(offset);
    }
    request.extensions_mut().insert(WrapBody(Arc::new(move |body| flow.clone().pace(body))));
    let following = pin!(timeout(longest, upload.follow()));
    let reply = match select(following, pin!(send(channel, path, request, longest))).await {
        Either::Left(_) => Err(Status::deadline_exceeded(Failure::timeout().why)),
        Either::Right((reply, _)) => reply,
    };
    // A proxy may send probe and request to different nodes, so the next attempt sends all bytes.
    if let (Some((resumable, _)), Err(status)) = (&upload.resumable, &reply)
        && offset > 0
        && detail_of(status).is_some_and(|detail| detail.code == "unavailable")
    {
        *resumable.node.lock() = None;
    }
    reply
}

struct Upload {
    channel: Channel,
    flow: Arc<Flow>,
    resumable: Option<(Arc<Resumable>, Meter)>,
    size: usize,
    silence: Duration,
}

impl Upload {
    /// Ends only if the node answers probes, and says that the body has stopped arriving.
    async fn follow(&self) {
        match self.channel.binding(Duration::MAX).is_some() {
            true => self.release_pieces().await,
            false => self.release(self.size),
        }
        let (mut last, mut moved) = (0, Instant::now());
        while moved.elapsed() < self.silence * 2 {
            sleep(self.silence / 5).await;
            let received = self.probe(0).await;
            if received == 0 || received != last {
                (last, moved) = (received, Instant::now());
            }
        }
    }

    async fn release_pieces(&self) {
        let mut piece = match self.channel.piece_bytes.load(Relaxed) {
            0 => FIRST_PIECE_BYTES,
            known => known,
        };
        let start = self.flow.taken.load(Relaxed);
        let (mut arrived, mut fastest) = (start, Duration::MAX);
        if start + piece >= self.size {
            return self.release(piece);
        }
        while arrived < self.size {
            let (began, sent) = (Instant::now(), self.flow.taken.load(Relaxed));
            let mut probe = pin!(self.probe(sent));
            let is_answered = timeout(PROBE_LEAD, probe.as_mut()).await.is_some();
            self.release(piece);
            if !is_answered {
                probe.await;
            }
            fastest = fastest.min(began.elapsed());
            if sent > arrived {
                // A piece that takes less than a round trip leaves the link idle.
                let wanted = (fastest * 2).clamp(self.silence * 3 / 10, self.silence / 2);
                let fitting = (sent - arrived) as f64 * wanted.div_duration_f64(began.elapsed());
                piece =
                    (fitting as usize).clamp(piece / 4, piece * 4).clamp(PIECE_BYTES_MIN, PUSH_MAX);
                self.channel.piece_bytes.store(piece, Relaxed);
            } else if arrived > start {
                // The node's flow control holds the body back.
                sleep(PROBE_LEAD * 10).await;
            }
            arrived = sent;
        }
    }

    fn release(&self, piece: usize) {
        let end = self.flow.taken.load(Relaxed) + piece;
        self.flow.released.send_replace(Some(if end < self.size { end } else { usize::MAX }));
    }

    /// Sends a probe behind so many bytes, as far as that is known. Returns the bytes that the node says it has.
    async fn probe(&self, behind: usize) -> usize {
        let mut request = Request::new(());
        self.resumable.iter().for_each(|(resumable, _)| resumable.name_in(&mut request, 0));
        let Some((_, headers)) = probe(self.channel.clone(), request, self.silence).await else {
            return 0;
        };
        Deadline::note_progress();
        let received =
            headers.get("holdfast-received").and_then(|it| it.to_str().ok()?.parse().ok());
        let received = received.unwrap_or(0).min(self.size);
        if let Some((resumable, meter)) =
            self.resumable.as_ref().filter(|_| received.max(behind) > 0)
        {
            resumable.furthest.fetch_max(received, Relaxed);
            meter.set(received.max(behind));
        }
        received
    }
}

/// An attempt that has ended must not leave its request open at the node.
impl Drop for Upload {
    fn drop(&mut self) {
        self.flow.released.send_replace(None);
    }
}

impl Flow {
    fn pace(self: Arc<Self>, body: Body) -> Body {
        let mut at_node = self.taken.load(Relaxed);
        let split = move |mut message: Bytes| {
            let skipped = at_node.min(message.len());
            message.advance(skipped);
            at_node -= skipped;
            stream::try_unfold((self.clone(), message), |(flow, mut rest)| async move {
                Ok::<_, Status>(
                    flow.take(&mut rest).await?.map(|bytes| (Frame::data(bytes), (flow, rest))),
                )
            })
        };
        Body::new(StreamBody::new(body.into_data_stream().map_ok(split).try_flatten().boxed()))
    }

    /// Waits until some bytes are released, and splits them off.
    async fn take(&self, rest: &mut Bytes) -> Result<Option<Bytes>, Status> {
        if rest.is_empty() {
            return Ok(None);
        }
        let (taken, mut released) = (self.taken.load(Relaxed), self.released.subscribe());
        let end = released.wait_for(|end| end.is_none_or(|end| end > taken)).await;
        let end = end
            .ok()
            .and_then(|end| *end)
            .ok_or_else(|| Status::cancelled("the attempt has ended"))?;
        let bytes = rest.split_to(rest.len().min(end - taken).min(FRAME_BYTES));
        self.taken.fetch_add(bytes.len(), Relaxed);
        Ok(Some(bytes))
    }
}
