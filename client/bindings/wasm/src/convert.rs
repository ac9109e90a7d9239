//! Conversions between Rust and JavaScript. A value of another type causes a `TypeError`; nothing is coerced.

use std::any::Any;
use std::collections::HashMap;
use std::sync::Arc;

use ffi::error::SdkError;
use js_sys::{Array, JsString, Object, Reflect, TypeError, Uint8Array};
use wasm_bindgen::prelude::*;

pub(crate) type Result<T, E = Thrown> = std::result::Result<T, E>;

#[wasm_bindgen(raw_module = "./errors.js")]
extern "C" {
    type HoldfastError;

    #[wasm_bindgen(constructor)]
    fn new(class: &str, code: &str, message: &str, doubt: Option<String>) -> HoldfastError;
}

#[wasm_bindgen(raw_module = "./objects.js")]
extern "C" {
    fn wrap(class: &str, handle: Handle) -> JsValue;

    #[wasm_bindgen(js_name = handleOf)]
    fn handle_of(value: &JsValue) -> Option<Handle>;

    #[wasm_bindgen(js_name = isOrdinary)]
    fn is_ordinary(value: &JsValue) -> bool;

    #[wasm_bindgen(js_name = isBytes)]
    fn is_bytes(value: &JsValue) -> bool;
}

/// An exception for JavaScript.
pub struct Thrown(pub(crate) JsValue);

impl From<Thrown> for JsValue {
    fn from(thrown: Thrown) -> Self {
        thrown.0
    }
}

impl<E: Into<SdkError>> From<E> for Thrown {
    fn from(error: E) -> Self {
        let (class, code, reason, doubt) = match error.into() {
            SdkError::Refused { code, reason } => ("refused", code, reason, None),
            SdkError::Usage { code, reason } => ("usage", code, reason, None),
            SdkError::Unavailable { code, reason, doubt } => ("unavailable", code, reason, doubt),
            SdkError::Integrity { code, reason } => ("integrity", code, reason, None),
        };
        Self(HoldfastError::new(class, &code, &reason, doubt).into())
    }
}

/// The message omits the value, which may be secret.
pub(crate) fn wrong_type(path: &str, expected: &str) -> Thrown {
    Thrown(TypeError::new(&format!("{path} must be {expected}")).into())
}

pub(crate) trait FromJs: Sized {
    /// `path` names the value in errors.
    fn from_js(value: JsValue, path: &str) -> Result<Self>;

    fn list_from_js(value: JsValue, path: &str) -> Result<Vec<Self>> {
        let list: Array = value.dyn_into().map_err(|_| wrong_type(path, "an array"))?;
        let item = |(at, item)| Self::from_js(item, &format!("{path}[{at}]"));
        list.iter().enumerate().map(item).collect()
    }
}

pub(crate) trait ToJs: Sized {
    fn to_js(self) -> JsValue;

    fn list_to_js(list: Vec<Self>) -> JsValue {
        list.into_iter().map(Self::to_js).collect::<Array>().into()
    }
}

/// The properties of an object, or the arguments of a call.
pub(crate) struct Fields {
    object: JsValue,
    prefix: String,
}

impl Fields {
    pub(crate) fn new(object: JsValue, path: &str) -> Result<Self> {
        match is_ordinary(&object) {
            true => Ok(Self { object, prefix: format!("{path}.") }),
            false => Err(wrong_type(path, "an object")),
        }
    }

    pub(crate) fn arguments(object: JsValue, function: &str) -> Self {
        Self { object, prefix: format!("{function}: ") }
    }

    /// Otherwise a misspelt property would leave the intended one at its default.
    pub(crate) fn allow_only(&self, known: &[&str]) -> Result<()> {
        let Some(key) = self.keys()?.into_iter().find(|key| !known.contains(&key.as_str())) else {
            return Ok(());
        };
        let expected = format!("one of the properties {}", known.join(", "));
        Err(wrong_type(&format!("{}{key}", self.prefix), &expected))
    }

    fn keys(&self) -> Result<Vec<String>> {
        let keys = Object::keys(self.object.unchecked_ref::<Object>());
        Vec::from_js(keys.into(), &format!("{}keys()", self.prefix))
    }

    pub(crate) fn get<T: FromJs>(&self, key: &str) -> Result<T> {
        let value = Reflect::get(&self.object, &key.into()).map_err(Thrown)?;
        T::from_js(value, &format!("{}{key}", self.prefix))
    }
}

/// Keys such as `__proto__` become ordinary properties.
pub(crate) fn object<K: AsRef<str>>(fields: impl IntoIterator<Item = (K, JsValue)>) -> JsValue {
    let entry = |(key, value): (K, JsValue)| Array::of2(&key.as_ref().into(), &value);
    let entries: Array = fields.into_iter().map(entry).collect();
    Object::from_entries(&entries).map_or(JsValue::UNDEFINED, Into::into)
}

/// Implements both conversions, with the name of the type in errors.
macro_rules! primitives {
    ($($type:ty: $name:literal, $from_js:expr, $to_js:expr;)*) => {$(
        impl FromJs for $type {
            fn from_js(value: JsValue, path: &str) -> Result<Self> {
                $from_js(&value).ok_or_else(|| wrong_type(path, $name))
            }
        }

        impl ToJs for $type {
            fn to_js(self) -> JsValue {
                $to_js(self)
            }
        }
    )*};
}

primitives! {
    JsValue: "anything", |value: &JsValue| Some(value.clone()), |value| value;
    (): "anything", |_| Some(()), |()| JsValue::UNDEFINED;
    bool: "a boolean", JsValue::as_bool, JsValue::from;
    u32: "an integer from 0 to 2^32 - 1", integer, JsValue::from;
    u64: "an integer from 0 to 2^53 - 1", integer, |number| JsValue::from(number as f64);
    i64: "an integer", integer, |number| JsValue::from(number as f64);
}

fn integer<T: TryFrom<i64>>(value: &JsValue) -> Option<T> {
    let number = value.as_f64().filter(|_| js_sys::Number::is_safe_integer(value))?;
    T::try_from(number as i64).ok()
}

impl FromJs for String {
    fn from_js(value: JsValue, path: &str) -> Result<Self> {
        let text = value.as_string().ok_or_else(|| wrong_type(path, "a string"))?;
        // UTF-8 has no lone surrogates. Each becomes the replacement character, so two names would become one.
        if text.contains(char::REPLACEMENT_CHARACTER)
            && !value.unchecked_ref::<JsString>().is_valid_utf16()
        {
            return Err(wrong_type(path, "a string without lone surrogates"));
        }
        Ok(text)
    }
}

impl ToJs for String {
    fn to_js(self) -> JsValue {
        self.into()
    }
}

impl FromJs for u8 {
    fn from_js(value: JsValue, path: &str) -> Result<Self> {
        integer(&value).ok_or_else(|| wrong_type(path, "an integer from 0 to 255"))
    }

    fn list_from_js(value: JsValue, path: &str) -> Result<Vec<Self>> {
        match is_bytes(&value) {
            true => Ok(value.unchecked_ref::<Uint8Array>().to_vec()),
            false => Err(wrong_type(path, "a Uint8Array")),
        }
    }
}

impl ToJs for u8 {
    fn to_js(self) -> JsValue {
        self.into()
    }

    fn list_to_js(list: Vec<Self>) -> JsValue {
        Uint8Array::from(zeroize::Zeroizing::new(list).as_slice()).into()
    }
}

impl<T: FromJs> FromJs for Vec<T> {
    fn from_js(value: JsValue, path: &str) -> Result<Self> {
        T::list_from_js(value, path)
    }
}

impl<T: ToJs> ToJs for Vec<T> {
    fn to_js(self) -> JsValue {
        T::list_to_js(self)
    }
}

impl<T: FromJs> FromJs for Option<T> {
    fn from_js(value: JsValue, path: &str) -> Result<Self> {
        let is_given = !value.is_undefined() && !value.is_null();
        is_given.then(|| T::from_js(value, path)).transpose()
    }
}

impl<T: ToJs> ToJs for Option<T> {
    fn to_js(self) -> JsValue {
        self.map_or(JsValue::UNDEFINED, T::to_js)
    }
}

impl<T: FromJs> FromJs for HashMap<String, T> {
    fn from_js(value: JsValue, path: &str) -> Result<Self> {
        let given = Fields::new(value, path)?;
        let entry = |key: String| given.get(&key).map(|value| (key, value));
        given.keys()?.into_iter().map(entry).collect()
    }
}

impl<T: ToJs> ToJs for HashMap<String, T> {
    fn to_js(self) -> JsValue {
        let sorted: std::collections::BTreeMap<_, _> = self.into_iter().collect();
        object(sorted.into_iter().map(|(key, value)| (key, value.to_js())))
    }
}

/// A type of which JavaScript has only a handle.
pub(crate) trait Class: Any + Send + Sync {
    const NAME: &str;
}

/// Keeps an object alive until JavaScript collects the handle.
#[wasm_bindgen]
pub struct Handle(Arc<dyn Any + Send + Sync>);

#[wasm_bindgen]
impl Handle {
    /// Passing a handle to Rust consumes it.
    pub fn duplicate(&self) -> Handle {
        Self(self.0.clone())
    }
}

impl<T: Class> FromJs for Arc<T> {
    fn from_js(value: JsValue, path: &str) -> Result<Self> {
        let object = handle_of(&value).and_then(|handle| handle.0.downcast().ok());
        object.ok_or_else(|| wrong_type(path, &format!("an instance of {}", T::NAME)))
    }
}

impl<T: Class> ToJs for Arc<T> {
    fn to_js(self) -> JsValue {
        wrap(T::NAME, Handle(self))
    }
}
