//! Deterministic CBOR (RFC 8949, 4.2.1): equal values have equal bytes. ciborium writes the shortest integers and
//! definite lengths; this module sorts maps, and rejects deep nesting and duplicate keys.

use std::collections::BTreeSet;
use std::io;

use ciborium::Value;
use zeroize::Zeroizing;

/// Maximum nesting depth, so that no input can exhaust the stack.
const DEPTH_MAX: usize = 16;

/// Encodes a value deterministically.
pub(crate) fn encode(value: Value) -> Zeroizing<Vec<u8>> {
    // Allocate the full length at once: growing would leave unwiped copies behind.
    let mut bytes = Zeroizing::new(Vec::with_capacity(encoded_len(&value)));
    ciborium::into_writer(&sorted(value), &mut *bytes).expect("a Vec accepts any length");
    bytes
}

/// The length of the result of [`encode`].
pub(crate) fn encoded_len(value: &Value) -> usize {
    let mut counter = ByteCounter(0);
    ciborium::into_writer(value, &mut counter).expect("a counter accepts any length");
    counter.0
}

struct ByteCounter(usize);

impl io::Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Decodes one value that fills `bytes`, or returns the problem. Accepts non-deterministic encodings, because signed
/// data must stay readable. The next change writes the deterministic form.
pub(crate) fn decode(bytes: &[u8]) -> Result<Value, &'static str> {
    let mut rest = bytes;
    let value: Value = ciborium::de::from_reader_with_recursion_limit(&mut rest, DEPTH_MAX)
        .map_err(|_| "it is not CBOR, or nested too deeply")?;
    match rest {
        [] if has_duplicate_keys(&value) => Err("a key occurs twice"),
        [] => Ok(value),
        _ => Err("bytes follow its end"),
    }
}

/// Returns the value with every map sorted by its encoded keys.
pub(crate) fn sorted(value: Value) -> Value {
    match value {
        Value::Map(entries) => {
            let mut entries: Vec<_> =
                entries.into_iter().map(|(key, value)| (sorted(key), sorted(value))).collect();
            entries.sort_by_cached_key(|(key, _)| encode_key(key));
            Value::Map(entries)
        }
        Value::Array(items) => Value::Array(items.into_iter().map(sorted).collect()),
        Value::Tag(tag, inner) => Value::Tag(tag, Box::new(sorted(*inner))),
        other => other,
    }
}

fn encode_key(key: &Value) -> Vec<u8> {
    std::mem::take(&mut *encode(key.clone()))
}

fn has_duplicate_keys(value: &Value) -> bool {
    match value {
        Value::Map(entries) => {
            let mut seen = BTreeSet::new();
            !entries.iter().all(|(key, _)| seen.insert(encode_key(key)))
                || entries
                    .iter()
                    .any(|(key, value)| has_duplicate_keys(key) || has_duplicate_keys(value))
        }
        Value::Array(items) => items.iter().any(has_duplicate_keys),
        Value::Tag(_, inner) => has_duplicate_keys(inner),
        _ => false,
    }
}
