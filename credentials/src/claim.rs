//! Claims about the holder, in one form for all credential formats.

use std::fmt;

/// A claim (SD-JWT VC) or data element (mdoc).
///
/// `Debug` shows the name and never the value.
#[derive(Clone, PartialEq)]
pub struct Claim {
    /// Name space of an mdoc element; `None` for an SD-JWT VC.
    pub space: Option<String>,
    /// Name of the claim, as the issuer wrote it.
    pub name: String,
    /// Value of the claim.
    pub value: ClaimValue,
    /// Whether a presentation can omit the claim or a part of it.
    pub disclosable: bool,
}

impl fmt::Debug for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Claim({:?}, {:?})", self.space, self.name)
    }
}

/// A claim value from JSON or CBOR.
#[derive(Clone, PartialEq)]
pub enum ClaimValue {
    /// Null.
    Null,
    /// A Boolean.
    Truth(bool),
    /// A number, in decimal.
    Number(String),
    /// Text, including the dates of an mdoc.
    Text(String),
    /// Bytes, such as a portrait. CBOR only.
    Bytes(Vec<u8>),
    /// An array.
    List(Vec<ClaimValue>),
    /// Named values, in file order (CBOR) or sorted by name (JSON).
    Map(Vec<(String, ClaimValue)>),
}

impl ClaimValue {
    /// Converts to JSON, with bytes in base64url (RFC 8949, 6.1).
    pub(crate) fn to_json(&self) -> serde_json::Value {
        use serde_json::Value;
        match self {
            Self::Null => Value::Null,
            Self::Truth(value) => (*value).into(),
            Self::Number(digits) => digits.parse().map_or(Value::Null, Value::Number),
            Self::Text(text) => text.as_str().into(),
            Self::Bytes(bytes) => crypto::jws::encode(bytes).into(),
            Self::List(values) => values.iter().map(Self::to_json).collect(),
            Self::Map(members) => {
                members.iter().map(|(name, value)| (name.as_str(), value.to_json())).collect()
            }
        }
    }
}

impl fmt::Debug for ClaimValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClaimValue(…)")
    }
}

/// Formats the value as one line. Bytes appear as their length, control characters as a replacement character.
impl fmt::Display for ClaimValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Truth(value) => write!(f, "{value}"),
            Self::Number(digits) => f.write_str(digits),
            Self::Text(text) => f.write_str(&one_line(text)),
            Self::Bytes(bytes) => write!(f, "({} bytes)", bytes.len()),
            Self::List(values) => {
                let values: Vec<_> = values.iter().map(ToString::to_string).collect();
                f.write_str(&values.join(", "))
            }
            Self::Map(members) => {
                let member =
                    |(name, value): &(String, Self)| format!("{}: {value}", one_line(name));
                f.write_str(&members.iter().map(member).collect::<Vec<_>>().join("; "))
            }
        }
    }
}

impl From<&serde_json::Value> for ClaimValue {
    fn from(value: &serde_json::Value) -> Self {
        use serde_json::Value;
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Truth(*value),
            Value::Number(number) => Self::Number(number.to_string()),
            Value::String(text) => Self::Text(text.clone()),
            Value::Array(values) => Self::List(values.iter().map(Self::from).collect()),
            Value::Object(members) => Self::Map(
                members.iter().map(|(name, value)| (name.clone(), value.into())).collect(),
            ),
        }
    }
}

impl From<ciborium::Value> for ClaimValue {
    fn from(value: ciborium::Value) -> Self {
        use ciborium::Value;
        match value {
            Value::Bool(value) => Self::Truth(value),
            Value::Integer(number) => Self::Number(i128::from(number).to_string()),
            Value::Float(number) => Self::Number(number.to_string()),
            Value::Text(text) => Self::Text(text),
            Value::Bytes(bytes) => Self::Bytes(bytes),
            // Tags mark dates, for example. The text is readable without the tag.
            Value::Tag(_, value) => (*value).into(),
            Value::Array(values) => Self::List(values.into_iter().map(Self::from).collect()),
            Value::Map(members) => {
                let named = |(name, value)| (Self::from(name).to_string(), Self::from(value));
                Self::Map(members.into_iter().map(named).collect())
            }
            // Null, and variants that later ciborium versions may add.
            _ => Self::Null,
        }
    }
}

/// Replaces control characters in untrusted text, so that it cannot send commands to a terminal.
pub fn one_line(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { char::REPLACEMENT_CHARACTER } else { c }).collect()
}

/// [`one_line`] of the first 200 characters.
pub(crate) fn excerpt(text: &str) -> String {
    one_line(&text.chars().take(200).collect::<String>())
}
