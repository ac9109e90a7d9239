//! Reasons for refusing a link.

use thiserror::Error;

use crate::link::LinkKind;
use crate::member::MemberKind;

/// Rule that a link breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum LinkRefused {
    #[error("a wallet begins with a genesis link")]
    NoGenesis,
    #[error("a genesis names at least one device")]
    GenesisWithoutDevice,
    #[error("a genesis is signed first by the first device it names")]
    GenesisSigner,
    #[error("a genesis names at most one recovery code")]
    GenesisRecoveryCodes,
    #[error(
        "a genesis cannot contain a passphrase, because its keys need the wallet to exist; add it later"
    )]
    GenesisPassphrase,
    #[error("the link is out of place: link {expected} is the next")]
    OutOfPlace { expected: u32 },
    #[error("the link belongs to another wallet")]
    OtherWallet,
    #[error("the link does not continue this chain")]
    OtherChain,
    #[error("the suite is below the lowest that this wallet still admits")]
    SuiteTooLow,
    #[error("the link after the genesis makes generation 1 of the wallet key")]
    RotateFirst,
    #[error("the signer is not an active member")]
    SignerInactive,
    #[error("a {signer} may not sign this {link} link")]
    NotAllowed { signer: MemberKind, link: LinkKind },
    #[error("the generation of the wallet key is not the one due here")]
    Generation,
    #[error("the history in the rotation is not this wallet's")]
    History,
    #[error("a rotation grants the key to exactly the active members that have an encryption key")]
    Seals,
    #[error("a former member or public key of this wallet cannot be added again")]
    KeyReused,
    #[error("at most 255 active members may have an encryption key; revoke one first")]
    TooManyMembers,
    #[error("only an active member can be revoked")]
    NotAMember,
    #[error("the lowest suite only rises")]
    SuiteNotRising,
    #[error("nothing follows an erasure")]
    Erased,
}
