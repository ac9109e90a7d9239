//! Writes CBOR from items that are encoded already, because digests and signatures cover their original bytes.

use ciborium_ll::{Encoder, Header};

pub(crate) const NULL: &[u8] = &[0xf6];

fn item(head: Header, content: &[u8]) -> Vec<u8> {
    let mut item = Vec::with_capacity(9 + content.len());
    Encoder::from(&mut item).push(head).expect("a vector takes all bytes");
    item.extend(content);
    item
}

pub(crate) fn text(text: &str) -> Vec<u8> {
    item(Header::Text(Some(text.len())), text.as_bytes())
}

pub(crate) fn bytes(bytes: &[u8]) -> Vec<u8> {
    item(Header::Bytes(Some(bytes.len())), bytes)
}

/// An encoded CBOR item (tag 24).
pub(crate) fn embedded(content: &[u8]) -> Vec<u8> {
    item(Header::Tag(24), &bytes(content))
}

pub(crate) fn array(items: &[&[u8]]) -> Vec<u8> {
    item(Header::Array(Some(items.len())), &items.concat())
}

pub(crate) fn map(members: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let mut map = item(Header::Map(Some(members.len())), &[]);
    for (name, value) in members {
        map.extend(text(name));
        map.extend(value);
    }
    map
}
