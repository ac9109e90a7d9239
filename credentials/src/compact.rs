//! Compact serialization: `header.payload.signature~disclosure~…~disclosure~` (RFC 9901, 4).

use crypto::jws::{Missing, Segments};

use crate::encoding::base64url;
use crate::error::{Location, Part, Problem, Result};

/// A segment of the file.
pub(crate) struct Segment<'f> {
    pub(crate) location: Location,
    pub(crate) text: &'f [u8],
}

impl Segment<'_> {
    pub(crate) fn decode(&self) -> Result<Vec<u8>> {
        base64url(&self.location, self.text)
    }
}

/// All segments, still encoded.
pub(crate) struct Compact<'f> {
    pub(crate) header: Segment<'f>,
    pub(crate) payload: Segment<'f>,
    pub(crate) signature: Segment<'f>,
    /// The signed bytes: header, dot, payload.
    pub(crate) signed: &'f [u8],
    pub(crate) disclosures: Vec<Segment<'f>>,
}

impl<'f> Compact<'f> {
    /// Splits a file into segments. Ignores white space around the token, which editors and shells add.
    pub(crate) fn split(file: &'f [u8]) -> Result<Self> {
        let start = file.len() - file.trim_ascii_start().len();
        let token = file.trim_ascii();
        let mut next = start;
        let mut pieces = token.split(|byte| *byte == b'~').map(|piece| {
            let at = next;
            next += piece.len() + 1;
            (at, piece)
        });
        let (_, jwt) = pieces.next().unwrap_or_default();
        if jwt.is_empty() {
            return Err(Part::JwtHeader.at(start).refused(Problem::Empty));
        }
        let disclosures = (1..).zip(pieces).map(|(number, (at, text))| {
            let location = Part::Disclosure(number).at(at);
            Segment { location, text }
        });
        let mut disclosures: Vec<_> = disclosures.collect();
        match disclosures.pop() {
            // A key binding JWT contains dots. A truncated disclosure does not.
            Some(last) if last.text.contains(&b'.') => {
                let location = Part::KeyBinding.at(last.location.at);
                return Err(location.refused(Problem::Presentation));
            }
            Some(last) if last.text.is_empty() => {}
            _ => return Err(Part::File.at(start + token.len()).refused(Problem::Cut)),
        }
        Ok(Self { disclosures, ..Self::of_jwt(start, jwt)? })
    }

    /// Splits a JWT without disclosures, which stands at the file offset `start`.
    pub(crate) fn of_jwt(start: usize, jwt: &'f [u8]) -> Result<Self> {
        let Segments { header, payload, signature, signed, excess_at } = Segments::split(jwt)
            .map_err(|missing| {
                let part = match missing {
                    Missing::Payload => Part::JwtPayload,
                    Missing::Signature => Part::JwtSignature,
                };
                part.at(start + jwt.len()).refused(Problem::Missing("this segment"))
            })?;
        if let Some(at) = excess_at {
            return Err(Part::JwtSignature.at(start + at).refused(Problem::Excess));
        }
        let segment = |part: Part, at, text| Segment { location: part.at(start + at), text };
        Ok(Self {
            header: segment(Part::JwtHeader, 0, header),
            payload: segment(Part::JwtPayload, header.len() + 1, payload),
            signature: segment(Part::JwtSignature, signed.len() + 1, signature),
            signed,
            disclosures: Vec::new(),
        })
    }
}
