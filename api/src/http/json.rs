//! Converts messages to and from JSON by their descriptors.
//!
//! Fields have the names of the schema. `bytes` are base64url without padding (RFC 4648, section 5), in one valid
//! form. Integers are numbers. Absent optional fields are omitted; all others are always written. Parsing rejects
//! unknown and repeated names, null, numbers of another type and two fields of one `oneof`, and names their
//! position.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value as Proto,
};
use serde_json::{Map, Value};
use services::admission::limits::COMMIT_PARTS_MAX;
use services::error::{Result, ServiceError};

/// Most values in a body. Each part of the largest commit can add a bracket and a name.
const VALUES_MAX: usize = 2 * COMMIT_PARTS_MAX;

const INTEGER: &str = "must be a whole number from 0 on";
const INTEGER_32: &str = "must be a whole number from 0 to 4294967295";
const BASE64URL: &str = "must be a string in base64url without padding";
const UNSUPPORTED: &str = "a field of this type has no form in JSON";

/// Parses a body of up to [`VALUES_MAX`] values.
pub(super) fn parse(body: &[u8]) -> Result<Value> {
    // Each value but the first follows one of these characters. A value of two bytes needs more than thirty bytes
    // of memory.
    let values = body.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count();
    if values > VALUES_MAX {
        return Err(invalid("", &format!("there are more than {VALUES_MAX} values")));
    }
    crypto::json::parse(body).map_err(|error| invalid("", &error.to_string()))
}

/// The error for a value at this position; the whole body if it is empty.
fn invalid(at: &str, problem: &str) -> ServiceError {
    let at = if at.is_empty() { "the body" } else { at };
    ServiceError::Malformed(format!("{at}: {problem}"))
}

/// Converts an object to a message. The object must not have the fields in `elsewhere`.
pub(super) fn read(
    descriptor: &MessageDescriptor,
    value: &Value,
    elsewhere: &[&str],
) -> Result<DynamicMessage> {
    read_message(descriptor, value, "", elsewhere)
}

fn read_message(
    descriptor: &MessageDescriptor,
    value: &Value,
    at: &str,
    elsewhere: &[&str],
) -> Result<DynamicMessage> {
    let object = value.as_object().ok_or_else(|| invalid(at, "must be an object"))?;
    let mut message = DynamicMessage::new(descriptor.clone());
    let mut choices = Vec::new();
    for (name, value) in object {
        let field = descriptor
            .get_field_by_name(name)
            .filter(|field| !elsewhere.contains(&field.name()))
            .ok_or_else(|| invalid(at, &format!("there is no field {name:?} here")))?;
        let at = if at.is_empty() { name.clone() } else { format!("{at}.{name}") };
        if let Some(choice) = field.containing_oneof() {
            if choices.contains(&choice) {
                let problem = format!("only one field of {} may be there", choice.name());
                return Err(invalid(&at, &problem));
            }
            choices.push(choice);
        }
        let value = if field.is_list() {
            let items = value.as_array().ok_or_else(|| invalid(&at, "must be an array"))?;
            let items = items.iter().enumerate();
            let items = items.map(|(n, item)| read_one(&field.kind(), item, &format!("{at}[{n}]")));
            Proto::List(items.collect::<Result<_, _>>()?)
        } else {
            read_one(&field.kind(), value, &at)?
        };
        message.try_set_field(&field, value).map_err(|_| invalid(&at, UNSUPPORTED))?;
    }
    Ok(message)
}

fn read_one(kind: &Kind, value: &Value, at: &str) -> Result<Proto> {
    let (found, problem) = match kind {
        Kind::Bool => (value.as_bool().map(Proto::Bool), "must be true or false"),
        Kind::Uint64 => (value.as_u64().map(Proto::U64), INTEGER),
        Kind::Sint64 => (value.as_i64().map(Proto::I64), "must be an integer"),
        Kind::Uint32 => {
            let number = value.as_u64().ok_or_else(|| invalid(at, INTEGER))?;
            (u32::try_from(number).ok().map(Proto::U32), INTEGER_32)
        }
        Kind::String => {
            (value.as_str().map(|text| Proto::String(text.to_owned())), "must be a string")
        }
        Kind::Bytes => {
            let text = value.as_str().ok_or_else(|| invalid(at, BASE64URL))?;
            (Some(Proto::Bytes(from_base64url(text, at)?.into())), BASE64URL)
        }
        Kind::Message(descriptor) => {
            (Some(Proto::Message(read_message(descriptor, value, at, &[])?)), UNSUPPORTED)
        }
        _ => (None, UNSUPPORTED),
    };
    found.ok_or_else(|| invalid(at, problem))
}

/// Sets a scalar field from the text in a path or query.
pub(super) fn set_text(
    message: &mut DynamicMessage,
    field: &FieldDescriptor,
    text: &str,
) -> Result<()> {
    let (at, kind) = (field.name(), field.kind());
    if field.is_list() || matches!(kind, Kind::Message(_)) {
        return Err(invalid(at, "cannot be in a path or query"));
    }
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    let value: Value = match kind {
        Kind::Bool => text.parse::<bool>().ok().into(),
        Kind::Uint32 | Kind::Uint64 => text.parse::<u64>().ok().filter(|_| is_number).into(),
        _ => Value::from(text),
    };
    let value = read_one(&kind, &value, at)?;
    message.try_set_field(field, value).map_err(|_| invalid(at, UNSUPPORTED))
}

/// Decodes text in base64url; errors name the position `at`.
pub(super) fn from_base64url(text: &str, at: &str) -> Result<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).map_err(|_| invalid(at, BASE64URL))
}

/// Encodes bytes for JSON, paths and entity tags.
pub(super) fn base64url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Converts a message to an object.
pub(crate) fn write(message: &DynamicMessage) -> Value {
    let mut object = Map::new();
    for field in message.descriptor().fields() {
        if !field.supports_presence() || message.has_field(&field) {
            object.insert(field.name().to_owned(), write_one(&message.get_field(&field)));
        }
    }
    Value::Object(object)
}

fn write_one(value: &Proto) -> Value {
    match value {
        Proto::Bool(value) => Value::from(*value),
        Proto::U32(value) => Value::from(*value),
        Proto::U64(value) => Value::from(*value),
        Proto::I64(value) => Value::from(*value),
        Proto::String(value) => Value::from(value.as_str()),
        Proto::Bytes(value) => Value::String(base64url(value)),
        Proto::Message(message) => write(message),
        Proto::List(items) => items.iter().map(write_one).collect(),
        // A test shows that the schema has no other types.
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests;
