//! Former names, for programs that still use them. They say "seal" for encryption and for key grants.
//!
//! Those of two constants stand in `limits`, because their paths must stay.
#![expect(missing_docs, reason = "each alias names the item that has the docs")]

use crate::member::{Member, PublicKey};
use crate::membership::{MemberState, Membership};

pub use sealed::Sealed;
pub use wrapped::WrappedSeal;

pub mod sealed {
    pub use crate::ciphertext::Ciphertext as Sealed;
}

pub mod wrapped {
    pub use crate::key_grant::KeyGrant as WrappedSeal;
}

impl Member {
    pub const fn seal(&self) -> Option<&PublicKey> {
        self.encryption_key()
    }
}

impl Membership {
    pub fn seal_members(&self) -> impl Iterator<Item = &MemberState> {
        self.grantees()
    }
}
