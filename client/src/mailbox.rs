//! The mailbox in which two devices take turns during an approval. Every node has it, so a failover only delays them.

use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::v1::{Delivered, OpenMailboxRequest, ReceiveReply, ReceiveRequest, SendRequest};
use seal::approval::Pairing;
use types::Secret;
use types::limits::INVITATION_S;

use crate::client::Client;
use crate::error::AccessError;
use crate::session::Session;

type Result<T> = std::result::Result<T, AccessError>;

const POLL: Duration = Duration::from_millis(200);
/// Time for the first answer of a device that is waiting already.
const FIRST_ANSWER: Duration = Duration::from_secs(45);

pub(crate) struct Mailbox {
    client: Client,
    pub(crate) id: [u8; 16],
    /// Number of the next message.
    next: u32,
    began: Instant,
}

impl Mailbox {
    pub(crate) fn new(client: &Client, id: [u8; 16]) -> Self {
        Self { client: client.clone(), id, next: 0, began: Instant::now() }
    }

    pub(crate) async fn open(
        &mut self,
        session: &Session,
        message: [u8; 32],
        by_digits: bool,
    ) -> Result<()> {
        let request = OpenMailboxRequest {
            mailbox: self.id.to_vec().into(),
            message: message.to_vec().into(),
            by_digits,
        };
        let Delivered {} =
            self.client.ask("/holdfast.v1.Approvals/Open", request, Some(session)).await?;
        self.next = 1;
        Ok(())
    }

    pub(crate) async fn send(&mut self, message: Vec<u8>) -> Result<()> {
        let request = SendRequest {
            mailbox: self.id.to_vec().into(),
            number: self.next,
            message: message.into(),
        };
        let Delivered {} = self.client.ask("/holdfast.v1.Approvals/Send", request, None).await?;
        self.next += 1;
        Ok(())
    }

    pub(crate) async fn receive(&mut self) -> Result<Bytes> {
        let limit = if self.next == 1 { FIRST_ANSWER } else { Duration::from_secs(INVITATION_S) };
        while self.began.elapsed() < limit {
            let request = ReceiveRequest { mailbox: self.id.to_vec().into(), number: self.next };
            let ReceiveReply { message } =
                self.client.ask("/holdfast.v1.Approvals/Receive", request, None).await?;
            if !message.is_empty() {
                self.next += 1;
                return Ok(message);
            }
            tokio::time::sleep(POLL).await;
        }
        Err(AccessError::NoAnswer)
    }

    /// Sends an authenticated message. An empty one cancels the approval.
    pub(crate) async fn send_sealed(&mut self, pairing: &Pairing, message: &[u8]) -> Result<()> {
        self.send(pairing.seal(self.next, message)).await
    }

    pub(crate) async fn receive_sealed(&mut self, pairing: &Pairing) -> Result<Secret> {
        let message = pairing.open(self.next, &self.receive().await?).map_err(tampered)?;
        if message.is_empty() { Err(AccessError::Declined) } else { Ok(message) }
    }
}

/// The error for any message that an honest device does not send.
pub(crate) fn tampered<E>(_: E) -> AccessError {
    AccessError::Tampered
}
