//! Inserts disclosures into the payload (RFC 9901, 7.1, steps 3 to 5). Each digest may occur only once, disclosed or
//! not, and every disclosure needs a digest. Disclosures can contain digests of further disclosures.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::{Map, Value, json};

use super::disclosure::{Disclosed, Disclosure};
use crate::dcql::path::{GAP, INCOMPLETE};
use crate::error::{Location, Part, Problem, Result};

/// Maximum nesting of objects and arrays, including nested disclosures.
const MAX_DEPTH: usize = 64;

/// Member that holds the digests of an object's members.
pub(super) const DIGESTS: &str = "_sd";

/// Member that holds the digest of an array element.
pub(super) const ELEMENT: &str = "...";

/// A payload with all disclosures inserted.
pub(super) struct Expanded {
    /// The payload without `_sd`, `...` and `_sd_alg`.
    pub(super) payload: Map<String, Value>,
    /// Top-level members that came from disclosures.
    pub(super) disclosed: Vec<(String, Location)>,
    /// Top-level members that a presentation can omit, completely or in part.
    pub(super) disclosable: BTreeSet<String>,
    /// Number of digests without a disclosure: decoys, or claims that this file omits.
    pub(super) withheld: usize,
}

/// Expands the signed payload. With `keeps_gaps`, a [`GAP`] takes the place of each withheld array element, and
/// [`INCOMPLETE`] marks each inner object with a withheld member.
pub(super) fn expand(
    payload: Map<String, Value>,
    location: &Location,
    disclosures: &[Disclosure],
    keeps_gaps: bool,
) -> Result<Expanded> {
    let mut by_digest = HashMap::new();
    for disclosure in disclosures {
        if by_digest.insert(disclosure.digest.as_str(), disclosure).is_some() {
            return Err(disclosure.location.refused(Problem::Repeated("this disclosure")));
        }
    }
    let mut expander = Expander { by_digest, seen: HashSet::new(), withheld: 0, keeps_gaps };
    let mut expanded = Map::new();
    let mut disclosed = Vec::new();
    let mut disclosable = BTreeSet::new();
    let signed = Origin { location, depth: 0 };
    for (name, value, origin) in expander.members(payload, signed)? {
        let before = expander.seen.len();
        let value = expander.value(value, origin.deeper()?)?;
        let is_disclosed = origin.location.part != Part::JwtPayload;
        if is_disclosed {
            disclosed.push((name.clone(), origin.location.clone()));
        }
        if is_disclosed || expander.seen.len() > before {
            disclosable.insert(name.clone());
        }
        expanded.insert(name, value);
    }
    expanded.remove("_sd_alg");
    let is_unused = |disclosure: &&Disclosure| !expander.seen.contains(&disclosure.digest);
    match culprit(&disclosures.iter().filter(is_unused).collect::<Vec<_>>()) {
        None => {
            let withheld = expander.withheld;
            Ok(Expanded { payload: expanded, disclosed, disclosable, withheld })
        }
        Some(disclosure) => Err(disclosure.location.refused(Problem::NotSigned)),
    }
}

/// Origin of a value, for error messages, and its nesting depth.
#[derive(Clone, Copy)]
struct Origin<'d> {
    location: &'d Location,
    depth: usize,
}

impl<'d> Origin<'d> {
    fn deeper(self) -> Result<Self> {
        match self.depth {
            MAX_DEPTH.. => Err(self.location.refused(Problem::TooDeep(MAX_DEPTH))),
            depth => Ok(Self { depth: depth + 1, ..self }),
        }
    }

    fn within(self, disclosure: &'d Disclosure) -> Self {
        Self { location: &disclosure.location, ..self }
    }
}

struct Expander<'d> {
    by_digest: HashMap<&'d str, &'d Disclosure>,
    seen: HashSet<String>,
    withheld: usize,
    keeps_gaps: bool,
}

impl<'d> Expander<'d> {
    fn value(&mut self, value: Value, origin: Origin<'d>) -> Result<Value> {
        match value {
            Value::Object(object) => {
                let (mut expanded, withheld) = (Map::new(), self.withheld);
                let members = self.members(object, origin)?;
                if self.keeps_gaps && self.withheld > withheld {
                    expanded.insert(INCOMPLETE.into(), Value::Null);
                }
                for (name, value, origin) in members {
                    expanded.insert(name, self.value(value, origin.deeper()?)?);
                }
                Ok(Value::Object(expanded))
            }
            Value::Array(elements) => {
                let mut expanded = Vec::new();
                for element in elements {
                    if let Some((element, origin)) = self.element(element, origin)? {
                        expanded.push(self.value(element, origin.deeper()?)?);
                    } else if self.keeps_gaps {
                        expanded.push(json!({ GAP: null }));
                    }
                }
                Ok(Value::Array(expanded))
            }
            other => Ok(other),
        }
    }

    /// Returns the members of an object, including disclosed ones. Their values are not expanded yet.
    fn members(
        &mut self,
        mut object: Map<String, Value>,
        origin: Origin<'d>,
    ) -> Result<Vec<(String, Value, Origin<'d>)>> {
        let digests = match object.remove(DIGESTS) {
            None => Vec::new(),
            Some(Value::Array(digests)) => digests,
            Some(_) => return Err(origin.location.refused(WRONG_DIGESTS)),
        };
        if object.contains_key(ELEMENT) {
            return Err(origin.location.refused(WRONG_ELEMENT));
        }
        let mut names: HashSet<String> = object.keys().cloned().collect();
        let mut members: Vec<_> =
            object.into_iter().map(|(name, value)| (name, value, origin)).collect();
        for digest in digests {
            let Value::String(digest) = digest else {
                return Err(origin.location.refused(WRONG_DIGESTS));
            };
            let Some(disclosure) = self.find(digest, origin)? else { continue };
            let Disclosed::Member(name, value) = disclosure.open()? else {
                let wrong = Problem::WrongDisclosure("an array's element");
                return Err(disclosure.location.refused(wrong));
            };
            if !names.insert(name.clone()) {
                return Err(disclosure.location.refused(Problem::NameTaken));
            }
            members.push((name, value, origin.within(disclosure)));
        }
        Ok(members)
    }

    /// Returns an array element and opens its disclosure. `None` if the element is withheld.
    fn element(
        &mut self,
        element: Value,
        origin: Origin<'d>,
    ) -> Result<Option<(Value, Origin<'d>)>> {
        let Some(digest) = element.get(ELEMENT) else { return Ok(Some((element, origin))) };
        let (Some(1), Value::String(digest)) = (element.as_object().map(Map::len), digest) else {
            return Err(origin.location.refused(WRONG_ELEMENT));
        };
        let Some(disclosure) = self.find(digest.clone(), origin)? else { return Ok(None) };
        let Disclosed::Element(value) = disclosure.open()? else {
            let wrong = Problem::WrongDisclosure("an object's member");
            return Err(disclosure.location.refused(wrong));
        };
        Ok(Some((value, origin.within(disclosure))))
    }

    fn find(&mut self, digest: String, origin: Origin<'d>) -> Result<Option<&'d Disclosure>> {
        let disclosure = self.by_digest.get(digest.as_str()).copied();
        if !self.seen.insert(digest) {
            return Err(origin.location.refused(Problem::Repeated("a digest")));
        }
        self.withheld += usize::from(disclosure.is_none());
        Ok(disclosure)
    }
}

const WRONG_DIGESTS: Problem = Problem::Wrong { what: DIGESTS, expected: "a list of texts" };
const WRONG_ELEMENT: Problem = Problem::Wrong {
    what: "\"...\"",
    expected: "the one member, a text, of an object in an array",
};

/// Selects the disclosure to report when some have no digest. An altered disclosure also orphans those whose digests
/// it contained, so one that cannot be parsed, or that contains digests of others, is reported first.
fn culprit<'d>(unused: &[&'d Disclosure]) -> Option<&'d Disclosure> {
    let names: HashSet<&str> = unused.iter().map(|disclosure| disclosure.digest.as_str()).collect();
    let mut held = HashSet::new();
    let mut holders = Vec::new();
    for disclosure in unused {
        let (Ok(Disclosed::Member(_, value)) | Ok(Disclosed::Element(value))) = disclosure.open()
        else {
            return Some(disclosure);
        };
        let before = held.len();
        // Search all texts, because the damage may have hit the "_sd" member name.
        each_text(&value, &mut |text| {
            if let Some(name) = names.get(text) {
                held.insert(*name);
            }
        });
        if held.len() > before {
            holders.push(*disclosure);
        }
    }
    let is_held = |disclosure: &Disclosure| held.contains(disclosure.digest.as_str());
    holders.iter().chain(unused).find(|disclosure| !is_held(disclosure)).copied()
}

/// Calls `each` with every text in a value. `serde_json` has already limited the depth.
fn each_text(value: &Value, each: &mut dyn FnMut(&str)) {
    match value {
        Value::String(text) => each(text),
        Value::Array(values) => values.iter().for_each(|value| each_text(value, each)),
        Value::Object(object) => object.values().for_each(|value| each_text(value, each)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
