//! Registers recovery passphrases, and evaluates attempts at them.
//!
//! An attempt is committed as a failure before it is evaluated. Unknown locators get a temporary register with the
//! same rules, and refused attempts commit too and get a fake response. So all attempts do the same work. Only
//! beyond the shared rates does a caller that has a locator learn whether it is known.
//!
//! Between two steps, the client carries the server's state as an encrypted ticket, and may go to any node.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use crypto::opaque::{VERIFIER_LEN, Verifier};
use crypto::{CryptoError, Session};
use proto::v1::{PassphraseReply, PassphraseRequest};
use store::rows::Retention;
use tokio::time::Instant;
use types::layout::{Reader, Writer};
use types::{GroupId, Locator, Rejection, Secret, tagged};

use crate::admission::limits::RequestLimits;
use crate::admission::recoveries::RecoveryRate;
use crate::clock::sleep_to_multiple;
use crate::context::Context;
use crate::context::members::check_writer;
use crate::error::{Result, ServiceError};
use crate::keys::register_ids::{passphrase_owner, passphrase_record};
use crate::registers::{Loaded, Registers, register_id};
use crate::wallets::history::History;

mod attempts;

use attempts::Attempts;

const REGISTRATIONS_PER_HOUR: usize = 3;
const TICKET_S: u64 = 300;
/// Attempts are answered at multiples of this time.
const RESPONSE_STEP: Duration = Duration::from_millis(250);
/// Purposes of tickets.
const REGISTRATION: &str = "registration ticket";
const ATTEMPT: &str = "attempt ticket";

/// The server's side of OPAQUE (RFC 9807).
pub struct Passphrases {
    cx: Arc<Context>,
    registers: Arc<Registers>,
    history: Arc<History>,
    attempts: RecoveryRate,
}

impl Passphrases {
    pub(crate) fn new(
        cx: Arc<Context>,
        registers: Arc<Registers>,
        history: Arc<History>,
        limits: &RequestLimits,
    ) -> Self {
        Self { cx, registers, history, attempts: RecoveryRate::new(limits) }
    }

    /// Answers the first message of a registration.
    pub async fn begin_registration(
        &self,
        session: &Session,
        request: &PassphraseRequest,
    ) -> Result<PassphraseReply> {
        let locator = Locator::parse(&request.locator)?;
        let verifier = Verifier::generate(&mut kms::rng());
        let message = verifier.register(&locator, &request.message).map_err(invalid)?;
        self.registers
            .count_action(session, "new passphrases", locator.as_bytes(), REGISTRATIONS_PER_HOUR)
            .await?;
        self.reply(REGISTRATION, locator, &verifier.0, message)
    }

    /// Stores the verifier of a new recovery passphrase, with the session's wallet as its owner.
    pub async fn finish_registration(
        &self,
        session: &Session,
        request: &PassphraseRequest,
    ) -> Result<PassphraseReply> {
        let (locator, ticket) = self.open_ticket(REGISTRATION, request)?;
        check_writer(self.cx.members_of(session.wallet).await?, session.member)?;
        let value =
            Attempts::new(Verifier(ticket).complete(&request.message).map_err(invalid)?).encode();
        let record = (passphrase_record(locator), value.expose());
        let owner = [&locator.as_bytes()[..], &session.wallet.as_bytes()[..]].concat();
        // First, so that no wallet becomes the owner of another one's record.
        has_value(&self.registers.load(record.0).await?, record.1)?;
        for (id, value) in [(passphrase_owner(locator.concealed()), &owner[..]), record] {
            let mut is_stored = false;
            while !is_stored {
                let old = self.registers.load(id).await?;
                is_stored = has_value(&old, value)?
                    || self.registers.swap(&old, value, Retention::Journaled).await?;
            }
        }
        Ok(PassphraseReply::default())
    }

    /// Counts an attempt as a failure, and then evaluates it.
    pub async fn begin_attempt(
        &self,
        request: &PassphraseRequest,
        address: Option<IpAddr>,
    ) -> Result<PassphraseReply> {
        let began = Instant::now();
        let locator = Locator::parse(&request.locator)?;
        if !Verifier::is_attempt(&request.message) {
            return Err(invalid(CryptoError::DoesNotOpen));
        }
        self.admit(locator, address)?;
        let hash = tagged("holdfast/1 attempt", &[&request.message]);
        let (number, verifier) = loop {
            let old = self.load_attempts(locator).await?;
            let [unknown, refused] = [(); 2].map(|()| Verifier::generate(&mut kms::rng()));
            let mut attempts =
                if old.value.is_empty() { Attempts::new(unknown) } else { parse(&old)? };
            let before = attempts.count;
            let verifier = attempts.admit(hash, self.cx.clock.now_s());
            let retention = match old.is_permanent {
                false => Retention::Temporary,
                true if attempts.count == before => Retention::Permanent,
                true => Retention::Journaled,
            };
            if self.registers.swap_urgently(&old, attempts.encode().expose(), retention).await? {
                if retention == Retention::Journaled {
                    self.history.note_attempt(locator);
                }
                break (attempts.count, verifier.unwrap_or(refused));
            }
        };
        let (state, message) = verifier.evaluate(&mut kms::rng(), &locator, &request.message)?;
        let padding = vec![0; VERIFIER_LEN.saturating_sub(verifier.0.len())];
        let ticket = Secret::new(
            [&number.to_be_bytes(), verifier.0.expose(), &padding, state.expose()].concat(),
        );
        let reply = self.reply(ATTEMPT, locator, &ticket, message);
        sleep_to_multiple(began, RESPONSE_STEP).await;
        reply
    }

    /// Clears the failures if the client proves that its attempt has succeeded.
    pub async fn finish_attempt(&self, request: &PassphraseRequest) -> Result<PassphraseReply> {
        let began = Instant::now();
        let (locator, ticket) = self.open_ticket(ATTEMPT, request)?;
        let mut ticket = Reader::new("ticket", ticket.expose());
        let number = ticket.u64("attempt")?;
        let verifier = ticket.bytes("verifier", VERIFIER_LEN)?;
        if !Verifier::has_succeeded(ticket.rest(), &request.message) {
            // Only failures wait: a caller with the passphrase learns nothing from the time, and may be racing a thief.
            sleep_to_multiple(began, RESPONSE_STEP).await;
            return Ok(PassphraseReply::default());
        }
        let mut is_settled = false;
        while !is_settled {
            let old = self.load_attempts(locator).await?;
            if !old.is_permanent {
                break;
            }
            let mut attempts = parse(&old)?;
            is_settled = !attempts.succeed(number, verifier)
                || self
                    .registers
                    .swap_urgently(&old, attempts.encode().expose(), Retention::Journaled)
                    .await?;
        }
        Ok(PassphraseReply::default())
    }

    /// A passphrase that this node knows has a rate of its own beyond the shared ones, so strangers cannot block it.
    fn admit(&self, locator: Locator, address: Option<IpAddr>) -> Result<()> {
        self.attempts.take_or_reserve(address, locator, || {
            let replica = self.cx.node.replica(GroupId::PUBLIC);
            replica.is_ok_and(|it| matches!(it.register(passphrase_record(locator)), Ok(Some(_))))
        })
    }

    async fn load_attempts(&self, locator: Locator) -> Result<Loaded> {
        self.registers.load(passphrase_record(locator)).await
    }

    /// A ticket is its expiry, and the state, encrypted like a register with the expiry as its version.
    fn reply(
        &self,
        purpose: &str,
        locator: Locator,
        state: &Secret,
        message: Vec<u8>,
    ) -> Result<PassphraseReply> {
        let id = register_id(purpose, locator.as_bytes());
        let expires_s = self.cx.clock.now_s().saturating_add(TICKET_S);
        let encrypted = self.cx.keyring.service.encrypt_register(
            &mut kms::rng(),
            id,
            expires_s,
            state.expose(),
        )?;
        Ok(PassphraseReply {
            message: message.into(),
            ticket: Writer::default().u64(expires_s).bytes(encrypted).finish().into(),
        })
    }

    fn open_ticket(&self, purpose: &str, request: &PassphraseRequest) -> Result<(Locator, Secret)> {
        self.cx.check_serving()?;
        let locator = Locator::parse(&request.locator)?;
        let mut ticket = Reader::new("ticket", &request.ticket);
        let expires_s = ticket.u64("expiry")?;
        match self.cx.keyring.service.open_register(
            register_id(purpose, locator.as_bytes()),
            expires_s,
            ticket.rest(),
        ) {
            Ok(state) if self.cx.clock.now_s() < expires_s => Ok((locator, state)),
            _ => Err(ServiceError::Challenge),
        }
    }
}

/// Whether a register that is written once has this value already. Fails if it has or had another one.
fn has_value(register: &Loaded, value: &[u8]) -> Result<bool> {
    let is_equal = bool::from(subtle::ConstantTimeEq::ct_eq(register.value.expose(), value));
    if is_equal || register.version == 0 {
        Ok(is_equal)
    } else {
        Err(Rejection::RequestReused.into())
    }
}

fn parse(register: &Loaded) -> Result<Attempts> {
    Attempts::parse(&register.value)
        .map_err(|error| ServiceError::broken("read a passphrase's register", &error))
}

fn invalid(_: CryptoError) -> ServiceError {
    ServiceError::malformed("the message is not the one that RFC 9807 specifies for this step")
}
