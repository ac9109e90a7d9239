//! Finds the credentials in a file as users have it.
//!
//! A file with one credential is stored byte for byte. Of an OpenID4VCI response or a list, each credential is
//! stored by itself, without the tokens around it. A departure from a specification that leaves signature and digests
//! intact becomes a note.

use serde_json::Value;
use types::limits::BODY_MAX;

use crate::details::Details;
use crate::encoding::{any_base64, to_base64url};
use crate::error::{Part, Problem, Result};
use crate::format::Format;
use crate::holder_key::HolderKey;
use crate::key::Thumbprint;
use crate::mdoc::{self, Mdoc};
use crate::parsed::Parsed;
use crate::{sd_jwt, text, w3c};

enum Content {
    /// With its text as OpenID4VCI delivers it.
    Credential(Box<Parsed>, String),
    Key(HolderKey),
    /// With the reason.
    Opaque(String),
}

/// A credential, a holder's key, or another file.
pub struct Item {
    bytes: Vec<u8>,
    content: Content,
}

impl Item {
    /// Reads a file, and returns at least one item. The extension of `name` can fix the format. A damaged entry of a
    /// list fails by itself. The whole call fails if the only credential is damaged, or if the file exceeds 8 MiB.
    pub fn read_each(name: &str, file: &[u8]) -> Result<Vec<Result<Self>>> {
        let whole = Self::unread(file)?;
        let format = Format::of(name, file);
        let found = match text::decode(file) {
            Some(text) => read_text(file, &text::unwrap(&text)),
            None => Ok(Found::Whole(opaque("it is neither text nor an mdoc"))),
        };
        let content = match found {
            Ok(Found::Parts(parts)) => {
                let item = |part: Entry| part.map(|(bytes, content)| Self { bytes, content });
                return Ok(parts.into_iter().map(item).collect());
            }
            // CBOR, or a credential whose beginning is damaged.
            Ok(Found::Whole(Content::Opaque(_))) if format == Format::Mdoc => read_mdoc(file)?,
            Ok(Found::Whole(Content::Opaque(_))) if format == Format::SdJwtVc && !is_json(file) => {
                read_jwt(file)?
            }
            Ok(Found::Whole(content)) => content,
            Err(error)
                if format == Format::Opaque
                    && matches!(error.problem, Problem::Unsupported { .. }) =>
            {
                opaque(error)
            }
            Err(error) => return Err(error),
        };
        Ok(vec![Ok(Self { content, ..whole })])
    }

    /// Takes a file without reading it. Fails if it exceeds 8 MiB.
    pub fn unread(file: &[u8]) -> Result<Self> {
        if file.len() > BODY_MAX {
            return Err(Part::File.at(BODY_MAX).refused(Problem::TooLarge(BODY_MAX)));
        }
        Ok(Self { bytes: file.to_vec(), content: opaque("that was asked for") })
    }

    /// The bytes to store: the whole file, or one entry of a list.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The format identifier of OpenID4VCI or the media type of a credential; otherwise as [`Format::kind`].
    pub fn kind(&self) -> &'static str {
        match &self.content {
            Content::Credential(parsed, _) => parsed.kind,
            Content::Key(_) => Format::HolderKey.kind(),
            Content::Opaque(_) => Format::Opaque.kind(),
        }
    }

    /// Type, issuer, validity and claims of a credential.
    pub fn details(&self) -> Option<&Details> {
        Some(&self.parsed()?.details)
    }

    pub(crate) fn parsed(&self) -> Option<&Parsed> {
        if let Content::Credential(parsed, _) = &self.content { Some(parsed) } else { None }
    }

    /// Whether the validity period has a date that cannot be read.
    pub fn has_unknown_date(&self) -> bool {
        self.parsed().is_some_and(|parsed| parsed.has_unknown_date)
    }

    /// A credential as OpenID4VCI delivers it, without anything that its file adds.
    pub fn token(&self) -> Option<&str> {
        if let Content::Credential(_, token) = &self.content { Some(token) } else { None }
    }

    /// The thumbprint, if this is a holder's private key.
    pub fn holder_key(&self) -> Option<&Thumbprint> {
        if let Content::Key(key) = &self.content { Some(key.thumbprint()) } else { None }
    }

    /// Remarks for the user: checks that were not possible, and why a file is opaque.
    pub fn notes(&self) -> &[String] {
        match &self.content {
            Content::Credential(parsed, _) => &parsed.notes,
            Content::Key(_) => &[],
            Content::Opaque(reason) => std::slice::from_ref(reason),
        }
    }
}

enum Found {
    Whole(Content),
    Parts(Vec<Entry>),
}

/// An entry of a list, with the bytes to store.
type Entry = Result<(Vec<u8>, Content)>;

/// Stores an entry unread if this version cannot check it.
fn entry(bytes: &[u8], content: Result<Content>) -> Entry {
    match content {
        Err(error) if matches!(error.problem, Problem::Unsupported { .. }) => {
            Ok((bytes.into(), opaque(error)))
        }
        content => Ok((bytes.into(), content?)),
    }
}

fn is_credential(entry: &Entry) -> bool {
    matches!(entry, Ok((_, Content::Credential(..))))
}

fn opaque(reason: impl std::fmt::Display) -> Content {
    Content::Opaque(format!("stored as an opaque file: {reason}"))
}

fn is_json(file: &[u8]) -> bool {
    matches!(file.trim_ascii_start().first(), Some(b'{' | b'['))
}

fn read_text(file: &[u8], text: &str) -> Result<Found> {
    if is_json(text.as_bytes()) {
        return read_json(text);
    }
    let token = text.replace(text::is_blank, "");
    // Errors have exact offsets if nothing was removed.
    let whole =
        read_token(if token.as_bytes() == file.trim_ascii() { file } else { token.as_bytes() });
    if matches!(whole, Ok(Content::Credential(..))) || text::cells(text).nth(1).is_none() {
        return whole.map(Found::Whole);
    }
    let mut parts = Vec::new();
    let mut surroundings = 0;
    for cell in text::cells(text) {
        let bytes = cell.as_bytes();
        match read_token(bytes) {
            // An SD-JWT whose beginning is damaged.
            Ok(Content::Opaque(_)) if cell.ends_with('~') && cell.contains(".eyJ") => {
                parts.push((bytes, read_jwt(bytes)));
            }
            Ok(Content::Opaque(_)) => {
                surroundings += cell.len();
                // A line of disclosures shows that the lines are one credential.
                if cell.contains('~') || surroundings > text::SURROUNDINGS_MAX {
                    return whole.map(Found::Whole);
                }
            }
            content => parts.push((bytes, content)),
        }
    }
    if parts.len() > 1 && parts.iter().any(|(_, content)| content.is_ok()) {
        return Ok(Found::Parts(
            parts.into_iter().map(|(bytes, read)| entry(bytes, read)).collect(),
        ));
    }
    match parts.into_iter().next() {
        Some((_, content)) if content.is_ok() || whole.is_ok() => content,
        _ => whole,
    }
    .map(Found::Whole)
}

fn read_json(text: &str) -> Result<Found> {
    // Specifications and mails break lines inside strings. Web pages use no-break spaces.
    let joined: String =
        text.lines().map(|line| line.trim().replace(text::is_blank, " ")).collect();
    let json = match crypto::json::parse(text.as_bytes())
        .or_else(|error| crypto::json::parse(joined.as_bytes()).map_err(|_| error))
    {
        Ok(json) if json["kty"].is_null() || json["d"].is_null() => json,
        Err(error) if !HolderKey::resembles(text.as_bytes()) => {
            return Ok(Found::Whole(opaque(format!("it is not valid JSON: {error}"))));
        }
        _ => return Ok(Found::Whole(Content::Key(HolderKey::read(text.as_bytes())?))),
    };
    // OpenID4VCI 1.0, and the batches and single responses of its drafts.
    let list = json["credentials"]
        .as_array()
        .or(json["credential_responses"].as_array())
        .or(json.as_array());
    let Some(list) = list.map(Vec::as_slice).or(json.get("credential").map(std::slice::from_ref))
    else {
        return read_value(&json).map(Found::Whole);
    };
    let read = |value: &Value| {
        let value = value.get("credential").unwrap_or(value);
        let content = read_value(value);
        let bytes = match (&content, value.as_str()) {
            (Ok(Content::Credential(_, token)), _) => token.clone(),
            (_, text) => text.map_or_else(|| value.to_string(), str::to_owned),
        };
        entry(bytes.as_bytes(), content)
    };
    let parts: Vec<_> =
        list.iter().filter(|value| value["transaction_id"].is_null()).map(read).collect();
    let known = parts.iter().filter(|part| part.is_err() || is_credential(part)).count();
    Ok(match parts.as_slice() {
        [] => Found::Whole(opaque("its list has no credential")),
        [Ok((_, Content::Opaque(reason)))] => Found::Whole(Content::Opaque(reason.clone())),
        _ if 2 * known < parts.len() => {
            Found::Whole(opaque("most entries of its list are not credentials of a known format"))
        }
        _ => Found::Parts(parts),
    })
}

fn read_value(value: &Value) -> Result<Content> {
    let enveloped =
        value["id"].as_str().filter(|_| value["type"] == "EnvelopedVerifiableCredential");
    if let Some(token) = value.as_str().or_else(|| Some(enveloped?.split_once(',')?.1)) {
        return read_token(token.replace(text::is_blank, "").as_bytes());
    }
    Ok(match value.as_object().and_then(w3c::model) {
        Some(model) => Content::Credential(w3c::read(model).into(), value.to_string()),
        None if value["transaction_id"].is_string() => {
            opaque("the issuer has deferred the credential")
        }
        None => opaque("its JSON is not a credential, a credential response or a private key"),
    })
}

fn read_token(token: &[u8]) -> Result<Content> {
    let segments = || token.trim_ascii().split(|letter| *letter == b'.');
    let object = |number| {
        crypto::json::parse(&any_base64(segments().nth(number)?)?).ok().filter(Value::is_object)
    };
    let is_w3c =
        || object(1).is_some_and(|payload| payload.as_object().and_then(w3c::model).is_some());
    match object(0) {
        _ if Mdoc::resembles(token) => read_mdoc(token),
        None if token.is_empty() => Ok(opaque("it is empty")),
        None => Ok(opaque("not a JWT, an mdoc or JSON")),
        Some(_) if sd_jwt::resembles(token) || is_w3c() => read_jwt(token),
        Some(header) if header["enc"].is_string() => {
            Ok(opaque("it is encrypted; a Migration Object needs a wallet import"))
        }
        Some(_) => Ok(opaque("it is a JWT without a credential")),
    }
}

fn read_mdoc(file: &[u8]) -> Result<Content> {
    let parsed = Mdoc::read(file)?.0;
    let cbor = mdoc::decode(file)?;
    Ok(Content::Credential(parsed.into(), to_base64url(&cbor[mdoc::issuer_signed(&cbor)?])))
}

fn read_jwt(file: &[u8]) -> Result<Content> {
    let is_plain = !file.contains(&b'~');
    let parsed = match sd_jwt::read_any(file, false) {
        Err(cut) if cut.problem == Problem::Cut => {
            match sd_jwt::read_any(&[file.trim_ascii_end(), b"~"].concat(), is_plain) {
                Ok(parsed) if [w3c::JWT_1, w3c::JWT_2].contains(&parsed.kind) => parsed,
                Ok(mut parsed) => {
                    parsed.notes.push(
                        "the last '~' is missing: its issuer omits it, or disclosures were cut off"
                            .into(),
                    );
                    parsed
                }
                Err(error)
                    if matches!(
                        error.problem,
                        Problem::BadSignature | Problem::Unsupported { .. }
                    ) =>
                {
                    return Err(error);
                }
                Err(_) => return Err(cut),
            }
        }
        parsed => parsed?,
    };
    Ok(Content::Credential(parsed.into(), String::from_utf8_lossy(file.trim_ascii()).into()))
}

#[cfg(test)]
mod tests;
