//! Programs of released versions still compile. `xtask/freeze_api` has written one for each, which uses the API that
//! the release has added.
//!
//! An error in such a program is a break for users, such as a changed signature, a lost trait, or a new variant of an
//! exhaustive enum. Change the library, not the program.

#![cfg(all(
    feature = "credentials",
    feature = "directory",
    feature = "passphrase",
    feature = "tracing"
))]

#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod of_510913a {
    use holdfast_client as client;

    include!("released/510913a.rs");
}

#[cfg(feature = "testing")]
#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod of_0eb9ab1 {
    use holdfast_client as client;

    include!("released/0eb9ab1.rs");
}

#[cfg(feature = "testing")]
#[allow(warnings, clippy::all, reason = "generated, and never run")]
mod of_ad2117e {
    use holdfast_client as client;

    include!("released/ad2117e.rs");
}
