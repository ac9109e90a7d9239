//! Objects and functions of JavaScript that implement the facade's traits.

use ffi::error::CallbackError;
use js_sys::{Array, Function, Promise, Reflect};
use send_wrapper::SendWrapper;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::convert::{FromJs, Result, wrong_type};

/// WebAssembly has one thread, so the wrapper never panics.
pub(crate) struct Callback(SendWrapper<JsValue>);

impl Callback {
    /// A trait with one method needs a function. Others need an object with these methods.
    pub(crate) fn new(value: JsValue, path: &str, methods: &[&str]) -> Result<Self> {
        let has =
            |name: &&str| Reflect::get(&value, &(*name).into()).is_ok_and(|it| it.is_function());
        match methods {
            [_] if !value.is_function() => Err(wrong_type(path, "a function")),
            [_, _, ..] if value.is_function() || !methods.iter().all(has) => {
                Err(wrong_type(path, &format!("an object with the methods {}", methods.join(", "))))
            }
            _ => Ok(Self(SendWrapper::new(value))),
        }
    }

    /// Fails if the callback returns a promise, because the client would go on before it has settled.
    pub(crate) fn call<T: FromJs>(
        &self,
        name: &str,
        arguments: Vec<JsValue>,
    ) -> Result<T, CallbackError> {
        let value = self.apply(name, arguments).and_then(|value| {
            // `instanceof` would miss a promise of another realm.
            if !value.is_object() || !Reflect::get(&value, &"then".into())?.is_function() {
                return Ok(value);
            }
            // The future handles a rejection, which would otherwise end Node.js.
            let promise: Promise = Promise::resolve(&value);
            drop(JsFuture::from(promise));
            Err(wrong_type(&format!("`{name}`"), "synchronous").into())
        });
        convert(name, value)
    }

    pub(crate) fn call_async<T: FromJs>(
        &self,
        name: &'static str,
        arguments: Vec<JsValue>,
    ) -> impl Future<Output = Result<T, CallbackError>> + Send + use<T> {
        let outcome = self.start(name, arguments);
        SendWrapper::new(async move { convert(name, outcome.await) })
    }

    /// Calls a method that may return a promise.
    pub(crate) fn start(&self, name: &str, arguments: Vec<JsValue>) -> JsFuture {
        let promise: Promise = match self.apply(name, arguments) {
            Ok(value) => Promise::resolve(&value),
            Err(error) => Promise::reject(&error),
        };
        promise.into()
    }

    fn apply(&self, name: &str, arguments: Vec<JsValue>) -> Result<JsValue, JsValue> {
        let (this, arguments): (&JsValue, Array) = (&self.0, arguments.into_iter().collect());
        let function =
            if this.is_function() { this.clone() } else { Reflect::get(this, &name.into())? };
        Reflect::apply(function.unchecked_ref::<Function>(), this, &arguments)
    }
}

fn convert<T: FromJs>(name: &str, outcome: Result<JsValue, JsValue>) -> Result<T, CallbackError> {
    let value =
        outcome.and_then(|value| Ok(T::from_js(value, &format!("the result of `{name}`"))?));
    value.map_err(|error| CallbackError::Failed { reason: ffi::platform::describe(&error) })
}
