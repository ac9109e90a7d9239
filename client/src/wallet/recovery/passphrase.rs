//! Recovery with a passphrase and its handle. The cluster limits the attempts, and never sees the passphrase.

use std::sync::Arc;

use crypto::opaque::{Attempt, Handle, Registration};
use crypto::{RecoveryCode, SoftwareMember};
use proto::v1::{PassphraseReply, PassphraseRequest};
use rand::seq::IndexedRandom;
use sync::random::rng;
use types::Secret;
use unicode_normalization::UnicodeNormalization;
use zeroize::Zeroizing;

use super::keep::Keep;
use super::replacement::replace;
use crate::wallet::exchange::Exchange;
use crate::wallet::members::ownership::check_code;
use crate::{AccessError, Client, ClientError, Refusal, Settings};

mod readings;

use readings::readings;

type Result<T, E = AccessError> = std::result::Result<T, E>;

const BEGIN_REGISTRATION: &str = "/holdfast.v1.Passphrases/BeginRegistration";
const FINISH_REGISTRATION: &str = "/holdfast.v1.Passphrases/FinishRegistration";
const BEGIN_ATTEMPT: &str = "/holdfast.v1.Passphrases/BeginAttempt";
const FINISH_ATTEMPT: &str = "/holdfast.v1.Passphrases/FinishAttempt";
const BITS_MIN: u32 = 50;
/// Strength of a word from a list of 2,048.
const WORD_BITS: u32 = 11;

/// Proposes six random words, which have 66 bits.
pub fn propose_passphrase() -> Zeroizing<String> {
    loop {
        let words: Vec<_> =
            bip39::Language::English.word_list().sample(&mut rng(), 6).copied().collect();
        let proposal = Zeroizing::new(words.join(" "));
        if strength_bits(&proposal) >= BITS_MIN {
            return proposal;
        }
    }
}

/// Estimates with zxcvbn. That overrates a few plain words, so those count like proposed ones.
fn strength_bits(passphrase: &str) -> u32 {
    let estimate = zxcvbn::zxcvbn(passphrase, &["holdfast", "wallet"]).guesses().max(1).ilog2();
    let words: std::collections::BTreeSet<_> =
        passphrase.split([' ', '-', '_', '.', ',']).filter(|word| !word.is_empty()).collect();
    let are_plain = words
        .iter()
        .all(|word| word.len() <= 14 && word.bytes().all(|letter| letter.is_ascii_alphabetic()));
    if are_plain { estimate.min(WORD_BITS * words.len() as u32) } else { estimate }
}

/// Keyboards differ in how they compose letters, and users in how they space words.
fn normalize(passphrase: &str) -> Zeroizing<String> {
    let spaced = Zeroizing::new(passphrase.split_whitespace().collect::<Vec<_>>().join(" "));
    Zeroizing::new(spaced.nfkc().collect())
}

fn request(handle: &Handle, message: Vec<u8>, ticket: &[u8]) -> PassphraseRequest {
    PassphraseRequest {
        locator: handle.locator().as_bytes().to_vec().into(),
        message: message.into(),
        ticket: ticket.to_vec().into(),
    }
}

/// Sets the recovery passphrase, and revokes an earlier one. That needs the recovery code, so a thief with a device
/// cannot.
///
/// `announce` gets the handle, which the user must keep, before the wallet accepts the passphrase. The provider must not
/// store it: without the handle, not even an operator with all keys can test a guess.
pub(crate) async fn set_passphrase<E>(
    exchange: &mut Exchange,
    code: &RecoveryCode,
    passphrase: &str,
    announce: impl FnOnce(&Handle) -> Result<(), E>,
) -> Result<Result<(), E>> {
    let passphrase = readings(passphrase).into_iter().next().unwrap_or_default();
    if let bits @ ..BITS_MIN = strength_bits(&passphrase) {
        return Err(AccessError::WeakPassphrase { bits });
    }
    let code = code.member_keys();
    check_code(exchange, &code).await.map_err(|error| match error {
        ClientError::Refused(Refusal::NotActive(id)) if id != exchange.device() => {
            Refusal::NoWalletForCode.into()
        }
        error => error,
    })?;

    let handle = Handle::generate(&mut rng());
    let passphrase = handle.password(&Secret::new(passphrase.as_bytes().into()));
    let (registration, first) = Registration::begin(&mut rng(), &passphrase)?;
    let reply: PassphraseReply =
        exchange.ask(BEGIN_REGISTRATION, request(&handle, first, &[])).await?;
    let (member, last) = registration.finish(&mut rng(), &passphrase, &handle, &reply.message)?;
    let last = request(&handle, last, &reply.ticket);
    let _: PassphraseReply = exchange.ask(FINISH_REGISTRATION, last).await?;

    if let Err(error) = announce(&handle) {
        return Ok(Err(error));
    }
    Ok(replace(exchange, &code, &member, &Keep::All).await.map(Ok)?)
}

/// The keys that the right recovery passphrase gives. [`crate::Recovery::by_passphrase`] recovers a wallet with them.
#[derive(Clone)]
pub struct PassphraseAccess {
    pub(crate) client: Client,
    pub(crate) member: Arc<SoftwareMember>,
}

impl Client {
    /// Makes one attempt. Generated words may have any case, separators and their label; if they fail in such a form,
    /// a second attempt tries the text as entered. [`AccessError::WrongPassphrase`] does not tell the cause, because the
    /// cluster does not.
    pub async fn passphrase_access(
        &self,
        handle: &Handle,
        passphrase: &str,
    ) -> Result<PassphraseAccess> {
        let deadline = self.deadline();
        for reading in readings(passphrase) {
            match deadline.scope(PassphraseAccess::attempt(self.clone(), handle, &reading)).await {
                Err(AccessError::WrongPassphrase) => {}
                opened => return opened,
            }
        }
        Err(AccessError::WrongPassphrase)
    }
}

impl PassphraseAccess {
    /// [`Client::passphrase_access`] over new connections.
    pub async fn open(settings: Settings, handle: &Handle, passphrase: &str) -> Result<Self> {
        Client::from_settings(&settings)?.passphrase_access(handle, passphrase).await
    }

    async fn attempt(client: Client, handle: &Handle, passphrase: &str) -> Result<Self> {
        let passphrase = handle.password(&Secret::new(passphrase.into()));
        let (attempt, first) = Attempt::begin(&mut rng(), &passphrase)?;
        let reply: PassphraseReply =
            client.ask(BEGIN_ATTEMPT, request(handle, first, &[]), None).await?;
        let (member, proof) = attempt
            .finish(&mut rng(), &passphrase, handle, &reply.message)
            .map_err(|_| AccessError::WrongPassphrase)?;
        let last = request(handle, proof, &reply.ticket);
        // The keys work without this, and the attempt may have been the last.
        if let Err(error) = client.ask::<PassphraseReply>(FINISH_ATTEMPT, last, None).await {
            tracing::warn!(%error, "the cluster still counts the attempt as a failure");
        }
        Ok(Self { client, member: member.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_are_strong_enough_and_common_choices_are_not() {
        assert_eq!(propose_passphrase().split(' ').count(), 6);
        assert!(strength_bits("kq7#Vx2m!Rz9wLp4tB") >= BITS_MIN);
        for weak in [
            "",
            "Password123!",
            "correct horse battery staple",
            "cat cat cat cat cat cat",
            "qwertyuiopasdfghjkl",
        ] {
            assert!(strength_bits(weak) < BITS_MIN, "{weak}");
        }
        assert_eq!(normalize(" cafe\u{301}  noir\n"), normalize("café noir"));
    }
}
