//! Sends a large request, and tells a slow link from a silent node.
//!
//! A node says nothing before it has the whole request, and buffers on the way hide how much of it has arrived. So the
//! client releases the body in pieces, and sends a probe behind each on the same connection. The answer shows that the
//! piece has arrived. A piece takes about a third of the allowed silence, which also keeps the queue short for other
//! calls. On a fast link, one piece soon covers a whole request, and no probe is sent.
//!
//! A transport such as `fetch` takes the body at once. Its probes only show that the node is alive.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use futures::{StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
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

/// For a link whose speed is unknown. It is also the size of the frames.
pub(super) const FIRST_PIECE_BYTES: usize = 16 << 10;
const PIECE_BYTES_MIN: usize = 4 << 10;
/// The time in which a probe gets onto the connection, ahead of the next piece.
const PROBE_LEAD: Duration = Duration::from_millis(5);
/// For so many bytes, a node gets the time of one more attempt to store them.
const STORED_BYTES: usize = 4 << 20;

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
    let wait = format!("wait={}", storing.as_millis().div_ceil(1000));
    request.metadata_mut().insert(Prefer::HEADER, wait.parse().expect("digits are ASCII"));

    let flow = Arc::new(Flow { released: watch::Sender::new(Some(0)), taken: 0.into() });
    let (meter, shared) = (request.extensions_mut().remove(), flow.clone());
    let is_streamed = channel.binding(Duration::MAX).is_some();
    if is_streamed {
        request.extensions_mut().insert(WrapBody(Arc::new(move |body| shared.clone().pace(body))));
    }
    let upload = Upload { channel: channel.clone(), flow, meter, size, silence };
    let following = pin!(timeout(longest, upload.follow(is_streamed)));
    match select(pin!(send(channel, path, request, longest)), following).await {
        Either::Left((reply, _)) => reply,
        Either::Right(_) => Err(Status::deadline_exceeded(Failure::timeout().why)),
    }
}

struct Upload {
    channel: Channel,
    flow: Arc<Flow>,
    meter: Option<Meter>,
    size: usize,
    silence: Duration,
}

impl Upload {
    /// Never ends.
    async fn follow(&self, is_streamed: bool) {
        self.meter.iter().for_each(|meter| meter.set(0));
        if is_streamed {
            self.release_pieces().await;
        }
        loop {
            sleep(self.silence / 5).await;
            self.confirm().await;
        }
    }

    async fn release_pieces(&self) {
        let mut piece = match self.channel.piece_bytes.load(Relaxed) {
            0 => FIRST_PIECE_BYTES,
            known => known,
        };
        let (mut arrived, mut fastest) = (0, Duration::MAX);
        if piece >= self.size {
            return self.release(piece);
        }
        while arrived < self.size {
            let (began, mut confirmed) = (Instant::now(), pin!(self.confirm()));
            let early = timeout(PROBE_LEAD, confirmed.as_mut()).await;
            self.release(piece);
            let now = match early {
                Some(now) => now,
                None => confirmed.await,
            };
            fastest = fastest.min(began.elapsed());
            if now > arrived {
                // A piece that takes less than a round trip leaves the link idle.
                let wanted = (fastest * 2).clamp(self.silence * 3 / 10, self.silence / 2);
                let fitting = (now - arrived) as f64 * wanted.div_duration_f64(began.elapsed());
                piece =
                    (fitting as usize).clamp(piece / 2, piece * 2).clamp(PIECE_BYTES_MIN, PUSH_MAX);
                self.channel.piece_bytes.store(piece, Relaxed);
            } else if arrived > 0 {
                // The node's flow control holds the body back.
                sleep(PROBE_LEAD * 10).await;
            }
            arrived = now;
        }
    }

    fn release(&self, piece: usize) {
        let end = self.flow.taken.load(Relaxed) + piece;
        self.flow.released.send_replace(Some(if end < self.size { end } else { usize::MAX }));
    }

    /// Waits for the answer to a probe. Returns the bytes that were sent before it.
    async fn confirm(&self) -> usize {
        let taken = self.flow.taken.load(Relaxed);
        if probe(self.channel.clone(), self.silence).await.is_some() {
            Deadline::note_progress();
            self.meter.iter().for_each(|meter| meter.set(taken));
        }
        taken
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
        let split = move |message: Bytes| {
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
        let bytes = rest.split_to(rest.len().min(end - taken).min(FIRST_PIECE_BYTES));
        self.taken.fetch_add(bytes.len(), Relaxed);
        Ok(Some(bytes))
    }
}
