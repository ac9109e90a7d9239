//! The client in WebAssembly, for the TypeScript package. On other targets this crate is empty.
//!
//! JavaScript calls each function of the crate `ffi` by its name, with the arguments in an object. The build script
//! generates that table. `memory_wallet` serves the class `Wallet`, whose methods are synchronous.

#![cfg(target_family = "wasm")]

mod callback;
mod convert;
#[cfg(feature = "full")]
mod memory_wallet;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, select};
use js_sys::Promise;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, future_to_promise};

use convert::{Fields, Result, wrong_type};

#[allow(unused, clippy::all, reason = "generated")]
mod facade {
    use std::{collections::HashMap, sync::Arc};

    use futures::future::LocalBoxFuture;
    use wasm_bindgen::JsValue;

    use crate::callback::Callback;
    use crate::convert::{Class, Fields, FromJs, Result, ToJs, object, wrong_type};

    type Work = LocalBoxFuture<'static, Result<JsValue>>;
    /// Checks and copies the arguments of a function.
    type Start = fn(Fields) -> Result<Work>;

    fn work(call: impl Future<Output = Result<JsValue>> + 'static) -> Result<Work> {
        Ok(Box::pin(call))
    }

    include!(concat!(env!("OUT_DIR"), "/facade.rs"));
}

/// Without this hook, JavaScript would not get the message of a panic.
#[wasm_bindgen(start)]
fn report_panics() {
    std::panic::set_hook(Box::new(|panic| wasm_bindgen::throw_str(&panic.to_string())));
}

fn start(name: &str, given: JsValue) -> Result<LocalBoxFuture<'static, Result<JsValue>>> {
    let start = facade::find(name).ok_or_else(|| wrong_type(name, "a function of the client"))?;
    start(Fields::arguments(given, name))
}

/// Calls a synchronous function.
#[wasm_bindgen]
pub fn call(name: &str, given: JsValue) -> Result<JsValue> {
    start(name, given)?.now_or_never().ok_or_else(|| wrong_type(name, "synchronous"))?
}

/// Calls an asynchronous function. Its work stops if `stop` is rejected.
#[wasm_bindgen(js_name = callAsync)]
pub fn call_async(name: &str, given: JsValue, stop: Promise) -> Result<Promise> {
    let work = start(name, given)?.map(|done| done.map_err(JsValue::from));
    Ok(future_to_promise(select(JsFuture::from(stop), work).map(|first| first.factor_first().0)))
}
