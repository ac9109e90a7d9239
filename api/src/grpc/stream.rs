//! Response streams: limited in memory and time, and ended with a reason.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{FutureExt, Stream};
use services::admission::{FramePermit, StreamPermit};
use services::error::ServiceError;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;
use tonic::{Response, Status};

/// Frames buffered ahead of the client. A small pull fits, so that it leaves in one packet.
const BUFFER: usize = 8;

/// Why a stream ended early.
#[derive(Debug)]
pub(super) enum Ended {
    /// The client disconnected.
    Disconnected,
    /// An error to send to the client.
    Error(Status),
}

impl From<ServiceError> for Ended {
    fn from(error: ServiceError) -> Self {
        Self::Error(error.into())
    }
}

/// A frame and its memory permit. Emptied when the client takes the frame or the server gives up.
type Slot<T> = Arc<Mutex<Option<(T, Option<FramePermit>)>>>;

/// The stream that a handler returns: frames, and then the error if it ended early.
pub(crate) struct Frames<T> {
    slots: mpsc::Receiver<Slot<T>>,
    end: Arc<End>,
    has_ended: bool,
    guard: Option<AbortOnDropHandle<ServiceError>>,
}

/// How the sender has ended a stream.
#[derive(Default)]
struct End {
    error: OnceLock<Status>,
    /// Set after the last frame, so that the end does not wait for the sender's task.
    is_complete: AtomicBool,
}

pub(super) struct Sender<T> {
    slots: mpsc::Sender<Slot<T>>,
    /// The last frames sent. The client has taken the earlier ones.
    last: Mutex<VecDeque<Slot<T>>>,
    end: Arc<End>,
    stall_max: Duration,
}

fn channel<T>(stall_max: Duration) -> (Sender<T>, Frames<T>) {
    let (sender, receiver) = mpsc::channel(BUFFER);
    let end = Arc::<End>::default();
    let frames = Frames { slots: receiver, end: Arc::clone(&end), has_ended: false, guard: None };
    (Sender { slots: sender, last: Mutex::default(), end, stall_max }, frames)
}

/// Starts a task that fills a stream, at most until `until`. Releases `permit` when the task ends.
pub(super) fn spawn<T: Send + 'static, F>(
    stall_max: Duration,
    until: Option<Instant>,
    permit: StreamPermit,
    fill: impl FnOnce(Arc<Sender<T>>) -> F,
) -> Response<Frames<T>>
where
    F: Future<Output = Result<(), Ended>> + Send + 'static,
{
    let (sender, frames) = channel(stall_max);
    let sender = Arc::new(sender);
    // Each future around it would otherwise contain another copy.
    let filling = Box::pin(fill(Arc::clone(&sender)));
    let mut task = Box::pin(async move {
        let delivered = async {
            sender.run(until, filling).await;
            sender.wait_until_taken(until).await;
        };
        tokio::select! {
            biased;
            () = delivered => {}
            error = permit.displaced() => sender.abort(error),
        }
    });
    // The first frames are ready when the headers are sent.
    if (&mut task).now_or_never().is_none() {
        tokio::spawn(task);
    }
    Response::new(frames)
}

impl<T> Frames<T> {
    /// Ends the stream with the error of `guard` once that returns, and withholds the buffered frames.
    pub(super) fn until(self, guard: impl Future<Output = ServiceError> + Send + 'static) -> Self {
        Self { guard: Some(AbortOnDropHandle::new(tokio::spawn(guard))), ..self }
    }
}

impl<T> Stream for Frames<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        if let Some(guard) = &mut self.guard
            && let Poll::Ready(error) = guard.poll_unpin(context)
        {
            self.has_ended = true;
            return Poll::Ready(Some(Err(error.unwrap_or(ServiceError::Broken).into())));
        }
        loop {
            let is_over = self.end.is_complete.load(Ordering::Acquire) && self.slots.is_empty();
            let next = if is_over { None } else { ready!(self.slots.poll_recv(context)) };
            match next {
                Some(slot) => {
                    let frame = slot.lock().unwrap_or_else(PoisonError::into_inner).take();
                    if let Some((frame, _permit)) = frame {
                        return Poll::Ready(Some(Ok(frame)));
                    }
                }
                None => {
                    self.has_ended = true;
                    return Poll::Ready(self.end.error.get().cloned().map(Err));
                }
            }
        }
    }
}

impl<T> Sender<T> {
    /// Sends a frame, and waits while the buffer is full. Frames of one batch share a memory permit.
    ///
    /// Fails with [`Ended`] if the client has disconnected or does not read in time.
    pub(super) async fn send(&self, frame: T, permit: Option<&FramePermit>) -> Result<(), Ended> {
        let slot = Arc::new(Mutex::new(Some((frame, permit.cloned()))));
        match timeout(self.stall_max, self.slots.send(Arc::clone(&slot))).await {
            Ok(Ok(())) => {
                let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
                last.truncate(BUFFER - 1);
                last.push_front(slot);
                Ok(())
            }
            Ok(Err(_)) => Err(Ended::Disconnected),
            Err(_) => Err(ServiceError::Stalled.into()),
        }
    }

    /// Waits until at most one frame is buffered. Call it before taking memory for more, so that a slow client holds
    /// little.
    pub(super) async fn drained(&self) -> Result<(), Ended> {
        let room = timeout(self.stall_max, self.slots.reserve_many(BUFFER - 1)).await;
        room.map_err(|_| ServiceError::Stalled)?.map(drop).map_err(|_| Ended::Disconnected)
    }

    /// Runs `filling` until it ends, `until` passes or the client disconnects. Stores the error if the stream ends
    /// early.
    async fn run(&self, until: Option<Instant>, filling: impl Future<Output = Result<(), Ended>>) {
        let limited = async {
            match until {
                Some(until) => {
                    timeout_at(until, filling).await.map_err(|_| ServiceError::Deadline)?
                }
                None => filling.await,
            }
        };
        let result = tokio::select! {
            result = limited => result,
            () = self.slots.closed() => Err(Ended::Disconnected),
        };
        if let Err(Ended::Error(error)) = result {
            let _ = self.end.error.set(error);
        } else {
            self.end.is_complete.store(true, Ordering::Release);
        }
    }

    /// Waits until the client has taken all frames, at most until `until`. Then drops the rest, so that a client
    /// that does not read holds no memory.
    async fn wait_until_taken(&self, until: Option<Instant>) {
        if self.last.lock().unwrap_or_else(PoisonError::into_inner).is_empty() {
            return;
        }
        let stalled = Instant::now() + self.stall_max;
        let until = until.map_or(stalled, |until| until.min(stalled));
        if timeout_at(until, self.slots.reserve_many(BUFFER)).await.is_err() {
            self.abort(ServiceError::Stalled);
        }
    }

    fn abort(&self, error: ServiceError) {
        // Before frames are dropped, so that the stream cannot end as if it were complete.
        let _ = self.end.error.set(error.into());
        self.discard();
    }

    /// Drops the frames that the client has not taken, the newest first. The stream must then end with an error.
    pub(super) fn discard(&self) {
        for slot in self.last.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
            slot.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use futures::StreamExt;

    use super::*;

    const LONG: Duration = Duration::from_secs(5);

    /// The frames of a stream, and the code of its error.
    async fn read(frames: Frames<u32>) -> (Vec<u32>, Option<String>) {
        let (mut taken, mut code) = (Vec::new(), None);
        for frame in frames.collect::<Vec<_>>().await {
            assert_eq!(code, None, "a frame after the error");
            match frame {
                Ok(frame) => taken.push(frame),
                Err(status) => code = Some(proto::convert::detail_of(&status).unwrap().code),
            }
        }
        (taken, code)
    }

    #[tokio::test]
    async fn frames_arrive_in_order_and_before_the_error() {
        for (error, code) in [(None, None), (Some(ServiceError::Locked), Some("locked"))] {
            let frames = spawn(LONG, None, StreamPermit::new(()), |sender| async move {
                for frame in 0..10 {
                    sender.send(frame, None).await?;
                }
                error.map_or(Ok(()), |error| Err(error.into()))
            });
            let expected = ((0..10).collect(), code.map(str::to_owned));
            assert_eq!(read(frames.into_inner()).await, expected);
        }
    }

    #[tokio::test]
    async fn a_client_that_reads_too_late_gets_the_reason() {
        let (sender, frames) = channel(Duration::from_millis(10));
        let endless = async {
            loop {
                sender.send(1, None).await?;
            }
        };
        sender.run(None, endless).await;
        drop(sender);
        assert_eq!(read(frames).await, (vec![1; BUFFER], Some("deadline".to_owned())));
    }

    #[tokio::test]
    async fn a_stream_ends_at_its_deadline_or_when_the_client_disconnects() {
        let (sender, frames) = channel(LONG);
        sender.run(Some(Instant::now()), std::future::pending()).await;
        drop(sender);
        assert_eq!(read(frames).await, (vec![], Some("deadline".to_owned())));
        let (sender, frames) = channel::<u32>(LONG);
        drop(frames);
        sender.run(None, std::future::pending()).await;
    }

    #[tokio::test]
    async fn frames_for_a_slow_client_are_kept_for_a_limited_time() {
        for (stall_max, expected) in
            [(LONG, (vec![0, 1], None)), (Duration::from_millis(50), (vec![], Some("deadline")))]
        {
            let (sender, frames) = channel(stall_max);
            for frame in 0..2 {
                sender.send(frame, None).await.unwrap();
            }
            let waiting = tokio::spawn(async move { sender.wait_until_taken(None).await });
            if stall_max < LONG {
                waiting.await.unwrap();
            }
            let (taken, code) = read(frames).await;
            assert_eq!((taken, code.as_deref()), expected);
        }
    }
}
