//! Names and stored data of released versions. Each name adapts to the layers below, and new methods do not go here.

mod aliases;
pub(super) mod handles;
#[cfg(any(target_family = "wasm", test))]
mod released_js;
mod unshared;
