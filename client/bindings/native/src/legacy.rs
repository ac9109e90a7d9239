//! The blocking `Wallet` of released versions, on top of the facade. New methods do not go here.

mod blocking;
mod devices;
mod records;
mod wallet;
