//! Connects calls to the health of their node: they start checks, and end when the client leaves the node.

use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures::future::{Either, select};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use tonic::Status;

use super::Nodes;
use crate::endpoint::NodeIndex;
use crate::methods::grpc::retired;
use crate::runtime::timeout;

/// A read starts a check after so long without data from its node.
const SILENCE: Duration = Duration::from_secs(1);

impl Nodes {
    /// Runs an attempt, and checks its node if the attempt is dropped.
    pub(crate) async fn monitor<T>(&self, node: NodeIndex, attempt: impl Future<Output = T>) -> T {
        self.recheck();
        let mut unanswered = Unanswered { nodes: self, node: Some(node) };
        let answer = attempt.await;
        unanswered.node.take();
        answer
    }

    /// Like [`Nodes::monitor`], for a small request that is safe to repeat. Also checks a silent node, and fails once
    /// the client leaves the node. An upload is silent too, so it does not qualify.
    ///
    /// The wait doubles with each of the call's `slow_failures`, because one frame takes seconds on a narrow link.
    pub(crate) async fn monitor_read<T>(
        &self,
        index: NodeIndex,
        slow_failures: u32,
        attempt: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let node = self.table.lock().get(index).cloned().ok_or_else(retired)?;
        let attempt = pin!(self.monitor(index, attempt));
        let interruption = pin!(node.interruption());
        let mut ended = select(attempt, interruption);
        loop {
            let frames = node.channel.frames_received();
            match timeout(SILENCE * (1 << slow_failures.min(4)), &mut ended).await {
                Some(Either::Left((answer, _))) => return answer,
                Some(Either::Right((status, _))) => return Err(status),
                None if node.channel.frames_received() == frames => self.suspect(index),
                None => {}
            }
        }
    }

    /// Makes a stream fail once the client leaves its node. The call is cancelled first, so that its connection is free
    /// to be replaced.
    pub(crate) fn monitor_stream<T: Send + 'static>(
        &self,
        index: NodeIndex,
        frames: BoxStream<'static, Result<T, Status>>,
    ) -> Result<BoxStream<'static, Result<T, Status>>, Status> {
        let interruption = self.table.lock().get(index).ok_or_else(retired)?.interruption();
        let mut open = Some((frames, Box::pin(interruption)));
        Ok(Box::pin(stream::poll_fn(move |context| {
            let Some((frames, interruption)) = &mut open else { return Poll::Ready(None) };
            let Poll::Ready(status) = interruption.poll_unpin(context) else {
                return frames.poll_next_unpin(context);
            };
            open = None;
            Poll::Ready(Some(Err(status)))
        })))
    }
}

/// Suspects the node when it is dropped.
struct Unanswered<'a> {
    nodes: &'a Nodes,
    node: Option<NodeIndex>,
}

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        if let Some(node) = self.node {
            self.nodes.suspect(node);
        }
    }
}
