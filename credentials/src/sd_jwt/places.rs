//! Finds the claim that each disclosure reveals, so that a holder can choose among them.

use std::collections::HashMap;

use serde_json::Value;

use super::SdJwt;
use super::disclosure::{Disclosed, Disclosure};
use super::payload::{DIGESTS, ELEMENT};
use crate::dcql::path::{Path, Step};
use crate::error::Result;
use crate::json;

/// The text and the content of each disclosure, by digest.
type Disclosures<'f> = HashMap<String, (&'f [u8], Disclosed)>;

impl<'f> SdJwt<'f> {
    /// Each disclosure with its path in the expanded payload. The expansion has limited the depth.
    pub(crate) fn places(&self) -> Result<Vec<(Path, &'f [u8])>> {
        let mut disclosures = Disclosures::new();
        for segment in &self.compact.disclosures {
            let disclosure = Disclosure::new(segment, self.hash)?;
            disclosures.insert(disclosure.digest.clone(), (segment.text, disclosure.open()?));
        }
        let signed = &self.compact.payload;
        let mut places = Vec::new();
        walk(&json::value(&signed.location, &signed.decode()?)?, &[], &disclosures, &mut places);
        Ok(places)
    }
}

fn walk<'f>(
    value: &Value,
    path: &[Step],
    disclosures: &Disclosures<'f>,
    places: &mut Vec<(Path, &'f [u8])>,
) {
    let find = |digest: &Value| disclosures.get(digest.as_str()?);
    let mut visit = |step, child: &Value, text: Option<&'f [u8]>| {
        let path = [path, &[step]].concat();
        places.extend(text.map(|text| (path.clone(), text)));
        walk(child, &path, disclosures, places);
    };
    for (name, member) in value.as_object().into_iter().flatten() {
        visit(Step::Name(name.clone()), member, None);
    }
    for found in value[DIGESTS].as_array().into_iter().flatten().filter_map(find) {
        if let (text, Disclosed::Member(name, member)) = found {
            visit(Step::Name(name.clone()), member, Some(*text));
        }
    }
    let elements = value.as_array().into_iter().flatten();
    let elements = elements.filter_map(|element| match element.get(ELEMENT).map(find) {
        None => Some((element, None)),
        Some(Some((text, Disclosed::Element(element)))) => Some((element, Some(*text))),
        Some(_) => None,
    });
    for (index, (element, text)) in elements.enumerate() {
        visit(Step::Index(index), element, text);
    }
}
