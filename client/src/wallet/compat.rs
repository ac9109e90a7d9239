//! Names and stored data of released versions.

mod aliases;
#[cfg(any(target_family = "wasm", test))]
mod released_js;
