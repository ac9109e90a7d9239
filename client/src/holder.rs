//! The wallet as the holder of credentials: it receives, renews and presents them.
//!
//! The device talks to issuers and verifiers itself. The cluster only sees encrypted records, so it learns neither types
//! nor issuers. `openid` has the protocols, and this module connects them to the wallet.

mod handle;
mod jobs;
mod lists;
mod loss;
mod obtain;
mod present;
mod receive;
mod renew;
mod replica;
mod select;
mod updates;

pub use handle::{Holder, HolderOptions, Update};
pub use present::{Presentation, Verifier};
pub use receive::{Access, ReceiveOptions, Received};
pub use select::Disclosure;
pub use updates::Updates;
