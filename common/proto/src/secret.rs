//! `Debug` for messages that contain a secret, without the secret.

use std::fmt;

#[cfg(feature = "services")]
use crate::admin::{InviteReply, UnlockRequest, UnlockShareRequest};
#[cfg(feature = "services")]
use crate::peer::{ReadRequest, RevokeTask};
use crate::v1::{BindRequest, CreateRequest, HealRequest, Invitation, Session};

/// Shows the name of each message, and only the listed fields.
macro_rules! debug_only {
    ($($message:ident { $($field:ident),* })+) => {$(
        impl fmt::Debug for $message {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter
                    .debug_struct(stringify!($message))
                    $(.field(stringify!($field), &self.$field))*
                    .finish_non_exhaustive()
            }
        }
    )+};
}

debug_only! {
    BindRequest {}
    CreateRequest { commit }
    HealRequest { commit, whole }
    Invitation {}
    Session { expires, wallet }
}

#[cfg(feature = "services")]
debug_only! {
    InviteReply {}
    ReadRequest { request }
    RevokeTask {}
    UnlockRequest {}
    UnlockShareRequest {}
}

#[cfg(test)]
#[cfg(feature = "services")]
mod tests {
    use super::*;

    #[test]
    fn no_secret_is_shown() {
        let secret = "a-planted-secret";
        let session = Session { token: secret.to_owned(), ..Session::default() };
        let create = CreateRequest { registration_token: secret.to_owned(), commit: None };
        let unlock = UnlockRequest { passphrase: secret.into() };
        let read = ReadRequest { token: secret.to_owned(), ..ReadRequest::default() };
        let shown = format!("{session:?} {read:?} {create:?} {unlock:?}");
        assert!(!shown.contains(secret), "{shown}");
        assert!(!shown.contains(&format!("{:?}", secret.as_bytes())), "{shown}");
    }
}
