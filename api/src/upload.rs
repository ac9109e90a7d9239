//! Receives the body of a commit, which may take minutes on a phone's link.
//!
//! Bytes that arrive postpone the node's deadline, at [`UPLOAD_RATE_MIN`]. The node gives up after `stall_max` of
//! silence, and at the client's own timeout. The deadline for the commit itself begins when the body is complete.

use std::time::Duration;

use axum::BoxError;
use axum::body::Body;
use axum::extract::Request;
use bytes::Bytes;
use futures::StreamExt;
use services::RequestLimits;
use services::admission::{ByteBudget, Permits};
use services::error::ServiceError;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use types::limits::UPLOAD_RATE_MIN;

use crate::body::{read_error, too_large};
use crate::grpc::deadline::{Deadline, preferred_wait};

pub(crate) mod partial;

use partial::{PartialBody, PartialUploads};

/// The limits of one upload.
pub(crate) struct Upload<'a> {
    pub(crate) limits: &'a RequestLimits,
    pub(crate) permits: &'a Permits,
    pub(crate) partial: &'a PartialUploads,
    pub(crate) budget: &'a ByteBudget,
    pub(crate) bytes_max: usize,
    /// Bytes of memory that each byte of the body needs.
    pub(crate) memory_factor: usize,
}

impl Upload<'_> {
    /// Takes the body out of a request, and begins the deadline again.
    pub(crate) async fn receive(
        &self,
        request: &mut Request,
        deadline: &mut Deadline,
    ) -> Result<Bytes, Status> {
        let start = self.partial.open(request.headers())?;
        if start.len() > 0 {
            self.budget.take(start.len())?;
        }
        let body = self.read(start, std::mem::take(request.body_mut()), *deadline).await?;
        *deadline = deadline.begun_again();
        if let Some(wait) = preferred_wait(request.headers())? {
            deadline.due = deadline.due.min(Instant::now() + wait);
        }
        request.extensions_mut().insert(*deadline);
        Ok(body.into())
    }

    async fn read(
        &self,
        received: PartialBody<'_>,
        body: Body,
        deadline: Deadline,
    ) -> Result<Vec<u8>, Status> {
        let mut chunks = body.into_data_stream();
        let (mut due, mut slow_permit) = (deadline.due, None);
        loop {
            let next = timeout_at(deadline.at_most(due), chunks.next()).await;
            let Some(chunk) = next.map_err(|_| ServiceError::Unknown)? else {
                return Ok(received.complete()?);
            };
            let chunk = chunk.map_err(|error| read_error(&BoxError::from(error)))?;
            if received.len() + chunk.len() > self.bytes_max {
                return Err(too_large(self.bytes_max).into());
            }
            received.append(&chunk)?;

            let (now, earned) =
                (Instant::now(), Duration::from_secs(chunk.len() as u64) / UPLOAD_RATE_MIN);
            due = (due + earned).min(now + self.limits.stall_max).max(due);
            if now > deadline.due {
                drop(slow_permit.take());
                slow_permit = Some(self.permits.slow_upload(received.len() * self.memory_factor)?);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::{future::join_all, stream};
    use proto::convert::detail_of;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Sends 100 chunks with a pause before each. Returns the node's answer, and the seconds until then.
    async fn send(
        permits: &Permits,
        bytes: usize,
        pause_s: u32,
        timeout: Option<Duration>,
    ) -> (String, u64) {
        let chunks = stream::iter(0..100).then(move |_| async move {
            tokio::time::sleep(SECOND * pause_s).await;
            Ok::<_, Infallible>(vec![0; bytes])
        });
        let (limits, began) = (&RequestLimits::default(), Instant::now());
        let mut deadline = Deadline::new(began, timeout, limits.deadline, limits.deadline_max);
        let (partial, budget) = (&PartialUploads::new(0), &permits.forwarded_body(1));
        let upload =
            Upload { limits, permits, partial, budget, bytes_max: usize::MAX, memory_factor: 1 };
        let answer = match upload
            .receive(&mut Request::new(Body::from_stream(chunks)), &mut deadline)
            .await
        {
            Ok(body) => format!("{} bytes, {:?} left", body.len(), deadline.due - Instant::now()),
            Err(status) => detail_of(&status).unwrap_or_default().code,
        };
        (answer, began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_continues_while_it_moves_and_its_client_waits() {
        let permits = Permits::new(&RequestLimits::default());
        for (bytes, pause_s, timeout, answer, seconds) in [
            (25_000, 5, None, "2500000 bytes, 10s left", 500),
            (25_000, 5, Some(SECOND * 503), "2500000 bytes, 3s left", 500),
            (25_000, 5, Some(SECOND * 92), "unknown", 92),
            (1, 1, None, "unknown", 10),
            (1_000_000, 50, Some(SECOND * 900), "unknown", 70),
        ] {
            assert_eq!(send(&permits, bytes, pause_s, timeout).await, (answer.to_owned(), seconds));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_uploads_get_only_a_part_of_the_requests_and_of_their_memory() {
        let usual = RequestLimits::default;
        for limits in [
            RequestLimits { requests: 8, ..usual() },
            RequestLimits { request_bytes: 2_000_000, ..usual() },
        ] {
            let permits = Permits::new(&limits);
            let answers = join_all((0..8).map(|_| send(&permits, 5_000, 1, None))).await;
            assert_eq!(answers.iter().filter(|(answer, _)| answer == "busy").count(), 6);
        }
    }
}
