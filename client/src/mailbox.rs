//! The mailbox in which two devices take turns during a pairing. Every node has it, so a failover only delays them.
//!
//! A device that gives up says so with an empty encrypted message, also out of turn. A device that is killed cannot, so
//! every wait has a limit.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crypto::pairing::Pairing;
use proto::v1::{Delivered, OpenMailboxRequest, ReceiveReply, ReceiveRequest, SendRequest};
use types::Secret;
use types::limits::INVITATION_S;

use crate::client::Client;
use crate::deadline::Deadline;
use crate::error::{AccessError, ClientError};
use crate::runtime::{Instant, sleep};
use crate::session::Session;

type Result<T> = std::result::Result<T, AccessError>;

const POLL: Duration = Duration::from_millis(200);
/// A slower poll means that the cluster was unavailable. That time does not count against the other device.
const POLL_MAX: Duration = Duration::from_secs(1);
const MESSAGES_MAX: u32 = 8;

/// Time for a step that the other device takes by itself.
pub(crate) const DEVICE_STEP: Duration = Duration::from_secs(20);
/// Time for a step that waits for the user's answer on the other device.
pub(crate) const USER_STEP: Duration = Duration::from_secs(120);
/// Time for which an invitation works.
pub(crate) const INVITATION: Duration = Duration::from_secs(INVITATION_S);

#[derive(Clone)]
pub(crate) struct Mailbox {
    client: Client,
    pub(crate) id: [u8; 16],
    /// Number of the next message.
    next: u32,
}

impl Mailbox {
    pub(crate) fn new(client: &Client, id: [u8; 16]) -> Self {
        Self { client: client.clone(), id, next: 0 }
    }

    pub(crate) async fn open(
        self,
        session: &Session,
        message: [u8; 32],
        by_digits: bool,
    ) -> crate::error::Result<Self> {
        let request = OpenMailboxRequest {
            mailbox: self.id.to_vec().into(),
            message: message.to_vec().into(),
            by_digits,
        };
        let Delivered {} =
            self.client.ask("/holdfast.v1.Approvals/Open", request, Some(session)).await?;
        Ok(Self { next: 1, ..self })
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

    /// The wait for the other device counts towards `patience`, and not towards the deadline of the call.
    pub(crate) async fn receive(&mut self, mut patience: Duration) -> Result<Bytes> {
        loop {
            let began = Instant::now();
            let request = ReceiveRequest { mailbox: self.id.to_vec().into(), number: self.next };
            let ReceiveReply { message } =
                self.client.ask("/holdfast.v1.Approvals/Receive", request, None).await?;
            if !message.is_empty() {
                self.next += 1;
                return Ok(message);
            }
            if patience.is_zero() {
                return Err(AccessError::NoAnswer);
            }
            sleep(POLL).await;
            Deadline::postpone(began.elapsed());
            patience = patience.saturating_sub(began.elapsed().min(POLL_MAX));
        }
    }
}

/// A mailbox whose further messages are encrypted and authenticated.
#[derive(Clone)]
pub(crate) struct Channel {
    mailbox: Mailbox,
    pub(crate) pairing: Arc<Pairing>,
}

impl Channel {
    pub(crate) fn new(mailbox: Mailbox, pairing: Pairing) -> Self {
        Self { mailbox, pairing: Arc::new(pairing) }
    }

    /// Fails with [`AccessError::Declined`] if the other device has cancelled in its place.
    pub(crate) async fn send(&mut self, message: &[u8]) -> Result<()> {
        let sent = self.mailbox.send(self.pairing.encrypt(self.mailbox.next, message)).await;
        if sent.as_ref().is_err_and(is_taken)
            && let Err(AccessError::Declined) = self.clone().receive(Duration::ZERO).await
        {
            return Err(AccessError::Declined);
        }
        sent
    }

    pub(crate) async fn receive(&mut self, patience: Duration) -> Result<Secret> {
        let number = self.mailbox.next;
        let encrypted = self.mailbox.receive(patience).await?;
        let message = self.pairing.open(number, &encrypted).map_err(tampered)?;
        if message.is_empty() { Err(AccessError::Declined) } else { Ok(message) }
    }

    /// Tells the other device that this one has given up, in the first free message.
    pub(crate) async fn cancel(mut self) -> Result<()> {
        loop {
            match self.send(&[]).await {
                Err(error) if is_taken(&error) && self.mailbox.next + 1 < MESSAGES_MAX => {
                    self.mailbox.next += 1;
                }
                sent => return sent,
            }
        }
    }

    /// Passes the result of a step on, and cancels if the step has failed on this side.
    pub(crate) async fn cancel_on_error<T>(&self, result: Result<T>) -> Result<T> {
        let is_futile = |error: &AccessError| {
            matches!(
                error,
                AccessError::Declined | AccessError::Client(ClientError::Unavailable(_))
            )
        };
        if result.as_ref().is_err_and(|error| !is_futile(error)) {
            // Without the message, the other device waits until its limit. So it gets a moment even after the deadline.
            let left = self.mailbox.client.deadline().left();
            let _ = Deadline::detached(POLL_MAX.max(left)).scope(self.clone().cancel()).await;
        }
        result
    }

    /// Waits until the other device cancels or the invitation expires.
    pub(crate) async fn closed(mut self) -> AccessError {
        loop {
            if let Err(error) = self.receive(INVITATION).await {
                return error;
            }
        }
    }
}

/// Whether the mailbox has another message with this number, or has expired.
fn is_taken(error: &AccessError) -> bool {
    matches!(error, AccessError::Client(error) if error.refusal_code() == Some("mailbox"))
}

/// The error for any message that an honest device does not send.
pub(crate) fn tampered<E>(_: E) -> AccessError {
    AccessError::Tampered
}
