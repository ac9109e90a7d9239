//! Mailboxes for the pairing of devices.
//!
//! Only a member of a wallet opens one, so strangers store nothing. Each message is a temporary register that is
//! written once: the time at which the mailbox closes, and bytes that only the two devices can read. Large
//! messages count against the hourly quota of the wallet that opened the mailbox, for any sender.

use std::sync::Arc;

use crypto::Session;
use proto::v1::{Delivered, OpenMailboxRequest, ReceiveReply, ReceiveRequest, SendRequest};
use store::rows::Retention;
use types::limits::{DIGIT_PAIRINGS_PER_HOUR, INVITATION_S, MAIL_MAX};
use types::tagged;

use crate::context::Context;
use crate::error::{Result, ServiceError};
use crate::registers::{Loaded, Registers, register_id};

const MESSAGES_MAX: u32 = 8;
const PAIRINGS_PER_HOUR: usize = 20;
const MAIL_KIB_PER_HOUR: usize = 4096;
/// Messages up to this size are limited by their number only.
const FREE_BYTES: usize = 4096;

/// Carries messages between a device of a wallet and a new device.
pub struct Mailboxes {
    cx: Arc<Context>,
    registers: Arc<Registers>,
}

impl Mailboxes {
    pub(crate) fn new(cx: Arc<Context>, registers: Arc<Registers>) -> Self {
        Self { cx, registers }
    }

    /// Opens a mailbox with its first message.
    pub async fn open_mailbox(
        &self,
        session: &Session,
        request: &OpenMailboxRequest,
    ) -> Result<Delivered> {
        let mailbox = parse_id(&request.mailbox)?;
        let message = check_size(&request.message)?;
        // These texts are part of the ids of stored registers, so they keep their word for a pairing.
        let (what, limit) = match request.by_digits {
            true => ("approvals without a camera", DIGIT_PAIRINGS_PER_HOUR),
            false => ("approvals", PAIRINGS_PER_HOUR),
        };
        let ((), owner, old) = tokio::try_join!(
            self.registers.count_action(session, what, mailbox, limit),
            self.registers.load(register_id("mailbox owner", mailbox)),
            self.load_mail(mailbox, 0),
        )?;

        if owner.value.is_empty() {
            self.registers.swap(&owner, session.wallet.as_bytes(), Retention::Temporary).await?;
        }
        let closes_s = self.cx.clock.now_s().saturating_add(INVITATION_S);
        self.deliver(mailbox, 0, old, closes_s, message).await
    }

    /// Adds the next message to an open mailbox.
    pub async fn send_mail(&self, request: &SendRequest) -> Result<Delivered> {
        let mailbox = parse_id(&request.mailbox)?;
        let message = check_size(&request.message)?;
        if !(1..MESSAGES_MAX).contains(&request.number) {
            return Err(ServiceError::malformed(
                "messages after the first have the numbers 1 to 7",
            ));
        }
        let (previous, old) = tokio::try_join!(
            self.load_mail(mailbox, request.number - 1),
            self.load_mail(mailbox, request.number),
        )?;
        let (closes_s, _) = self.read_mail(&previous)?.ok_or(ServiceError::Mailbox)?;
        self.deliver(mailbox, request.number, old, closes_s, message).await
    }

    /// Returns a message, which is empty until it has arrived.
    pub async fn receive_mail(&self, request: &ReceiveRequest) -> Result<ReceiveReply> {
        let stored = self.load_mail(parse_id(&request.mailbox)?, request.number).await?;
        let (_, message) = self.read_mail(&stored)?.unwrap_or_default();
        Ok(ReceiveReply { message: message.to_vec().into() })
    }

    /// Stores a message in place of `old`. Callers load that with their other registers, which saves a read index.
    async fn deliver(
        &self,
        mailbox: &[u8; 16],
        number: u32,
        mut old: Loaded,
        closes_s: u64,
        message: &[u8],
    ) -> Result<Delivered> {
        loop {
            if let Some((_, stored)) = self.read_mail(&old)? {
                return if stored == message {
                    Ok(Delivered {})
                } else {
                    Err(ServiceError::Mailbox)
                };
            }
            self.count_mail(mailbox, number, message).await?;
            if self
                .registers
                .swap(&old, &[&closes_s.to_be_bytes(), message].concat(), Retention::Temporary)
                .await?
            {
                return Ok(Delivered {});
            }
            old = self.load_mail(mailbox, number).await?;
        }
    }

    async fn count_mail(&self, mailbox: &[u8; 16], number: u32, message: &[u8]) -> Result<()> {
        if message.len() <= FREE_BYTES {
            return Ok(());
        }
        let owner = self.registers.load(register_id("mailbox owner", mailbox)).await?;
        // Older programs record no owner.
        let Ok(wallet) = <&[u8; 32]>::try_from(owner.value.expose()) else { return Ok(()) };
        let mut subject = [0; 16];
        let kib = message.len().div_ceil(1024) as u16;
        subject[..2].copy_from_slice(&kib.to_be_bytes());
        subject[2..]
            .copy_from_slice(&tagged("holdfast/1 mail", &[mailbox, &number.to_be_bytes()])[..14]);
        let cost =
            |subject: &[u8]| subject.first_chunk().map_or(0, |kib| u16::from_be_bytes(*kib).into());
        self.registers
            .count_cost(wallet, "KiB of approval messages", &subject, MAIL_KIB_PER_HOUR, cost)
            .await
    }

    async fn load_mail(&self, mailbox: &[u8; 16], number: u32) -> Result<Loaded> {
        self.registers
            .load(register_id("mail", &[&mailbox[..], &number.to_be_bytes()].concat()))
            .await
    }

    /// The closing time and the message, if there is one. Fails after that time.
    fn read_mail<'a>(&self, stored: &'a Loaded) -> Result<Option<(u64, &'a [u8])>> {
        match stored
            .value
            .expose()
            .split_first_chunk()
            .map(|(time, message)| (u64::from_be_bytes(*time), message))
        {
            Some((closes_s, _)) if closes_s <= self.cx.clock.now_s() => Err(ServiceError::Mailbox),
            mail => Ok(mail),
        }
    }
}

fn parse_id(mailbox: &[u8]) -> Result<&[u8; 16]> {
    mailbox.try_into().map_err(|_| ServiceError::malformed("the id of a mailbox has 16 bytes"))
}

fn check_size(message: &[u8]) -> Result<&[u8]> {
    let fits = (1..=MAIL_MAX).contains(&message.len());
    fits.then_some(message)
        .ok_or_else(|| ServiceError::malformed("a message has 1 byte to 512 KiB"))
}
