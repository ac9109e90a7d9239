//! Relays a response stream from another node, for a group that this node has no replica of.
//!
//! This node authenticates the client. The other node checks the membership and ends the stream as it ends those of
//! its own clients. The stream counts against the limits of both.

use crypto::Session;
use prost::Message;
use proto::convert::{detail_of, status_with_detail};
use proto::peer::{ForwardRequest, ReadRequest};
use services::admission::StreamPermit;
use services::error::NO_ANSWER;
use services::{Connection, PeerError};
use tonic::{Request, Status};
use types::NodeInfo;
use types::prefer::Prefer;

use super::deadline::Deadline;
use super::forward::{LINKS, PULL, WATCH};
use super::stream::{self, Ended, Frames};
use super::{Handlers, Reply, caller, from_gate};

impl Handlers {
    /// Sends a request to another node, and returns its stream. `amend` gets each frame with that node's endpoint.
    pub(super) async fn relay<T: Message + Default + 'static>(
        &self,
        to: NodeInfo,
        path: &str,
        request: &Request<impl Message>,
        amend: fn(&mut T, &str),
    ) -> Reply<Frames<T>> {
        let deadline: Deadline = from_gate(request)?;
        let session: Option<&Session> = request.extensions().get();
        let prefer = caller::preferences(request).to_owned();
        let is_remedy = path == LINKS || path == PULL && Prefer::parse(&prefer).is_brief;
        let permit = match session {
            Some(session) if path == WATCH => {
                self.permits.stream(&self.permits.watches, session)?
            }
            Some(session) => self.admit_pull(session, is_remedy).await?,
            None => StreamPermit::new(()),
        };
        let token =
            session.map(|session| self.auth.issue_token(session)).transpose()?.unwrap_or_default();
        let body = request.get_ref().encode_to_vec().into();
        let timeout_ms = deadline
            .timeout
            .map_or(0, |timeout| timeout.as_millis().try_into().unwrap_or(u32::MAX));
        let opened =
            self.cx.call_peer(to.id, Connection::Streams, None, |mut peer, hello| async move {
                let request = ForwardRequest { hello, method: path.to_owned(), body, timeout_ms };
                peer.read(ReadRequest { request: Some(request), token, prefer }).await
            });
        let opened = match opened.await {
            Ok(frames) => Ok(frames),
            Err(PeerError::Failed(status)) => Err(status),
            Err(PeerError::NotSent) => return Err(NO_ANSWER.into()),
        };
        self.cx
            .metrics
            .forwarded(opened.as_ref().err().is_none_or(|status| detail_of(status).is_some()));
        let mut frames = opened.map_err(for_client)?;

        let this = self.clone();
        Ok(stream::spawn(
            self.limits.stall_max,
            deadline.of_endless_stream(),
            permit,
            |sender| async move {
                while let Some(frame) =
                    frames.message().await.map_err(|status| Ended::Error(for_client(status)))?
                {
                    let mut frame = T::decode(frame.body).map_err(|_| NO_ANSWER)?;
                    amend(&mut frame, &to.endpoint);
                    sender.drained().await?;
                    let is_large = store::formats::is_large(frame.encoded_len());
                    let permit = this.permits.frames(is_large, is_remedy).await;
                    sender.send(frame, Some(&permit)).await?;
                }
                Ok(())
            },
        ))
    }
}

/// Passes on a refusal of the other node. Errors without a detail are those of the connection.
fn for_client(status: Status) -> Status {
    match detail_of(&status) {
        Some(detail) => status_with_detail(status.code(), &detail),
        None => NO_ANSWER.into(),
    }
}
