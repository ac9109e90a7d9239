//! Claims path pointers (OpenID4VP 1.0, section 7), and the parts of a JSON value that they select.
//!
//! In a presented SD-JWT, a gap stands for each withheld array element, so that the others keep their indices. An object
//! with a withheld member has a mark. No path selects a gap or a mark.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::claim::one_line;

/// The one member of a gap. An SD-JWT cannot have a claim of this name.
pub(crate) const GAP: &str = "...";
/// The mark of an object, with the value null. An SD-JWT cannot have this claim either.
pub(crate) const INCOMPLETE: &str = "_sd";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged, expecting = "a path may have strings, null and integers from 0 on")]
pub(crate) enum Step {
    Name(String),
    Index(usize),
    /// `null`: all elements of an array.
    All,
}

pub(crate) type Path = Vec<Step>;

/// Formats a path as one line, such as `degrees[0].type`.
pub(crate) fn show(path: &[Step]) -> String {
    let step = |(at, step): (usize, &Step)| match step {
        Step::Name(name) => format!("{}{}", if at == 0 { "" } else { "." }, one_line(name)),
        Step::Index(index) => format!("[{index}]"),
        Step::All => "[*]".to_owned(),
    };
    path.iter().enumerate().map(step).collect()
}

/// The members of an object, or the elements of an array.
pub(crate) fn children(value: &Value) -> impl Iterator<Item = (Step, &Value)> {
    let members = value.as_object().into_iter().flatten();
    let elements = value.as_array().into_iter().flatten().enumerate();
    let elements = elements.filter(|(_, element)| element.get(GAP).is_none());
    let members = members.filter(|(name, member)| !is_mark(name, member));
    let members = members.map(|(name, member)| (Step::Name(name.clone()), member));
    members.chain(elements.map(|(index, element)| (Step::Index(index), element)))
}

fn is_mark(name: &str, member: &Value) -> bool {
    name == INCOMPLETE && member.is_null()
}

/// Whether an array has a gap, or an object has the mark.
pub(super) fn is_incomplete(value: &Value) -> bool {
    let length = value.as_array().map(Vec::len).or(value.as_object().map(|members| members.len()));
    length.is_some_and(|length| children(value).count() < length)
}

/// Whether a value, or any part of it, is incomplete.
pub(super) fn hides_content(value: &Value) -> bool {
    is_incomplete(value) || children(value).any(|(_, child)| hides_content(child))
}

/// The selected values, each with its own path. A step that meets a value of the wrong type selects nothing at all.
pub(super) fn select<'v>(root: &'v Value, path: &[Step]) -> Vec<(Path, &'v Value)> {
    let mut selected = vec![(Path::new(), root)];
    for step in path {
        for (parent, value) in std::mem::take(&mut selected) {
            let below = |(step, child)| ([&parent[..], &[step]].concat(), child);
            match (step, value) {
                (Step::Name(name), Value::Object(members)) => {
                    let member = members.get(name).filter(|member| !is_mark(name, member));
                    selected.extend(member.map(|member| below((step.clone(), member))));
                }
                (Step::All, Value::Array(_)) => selected.extend(children(value).map(below)),
                (Step::Index(_), Value::Array(_)) => {
                    selected.extend(children(value).find(|(found, _)| found == step).map(below));
                }
                _ => return Vec::new(),
            }
        }
    }
    selected
}

/// Copies a value without its gaps, and without the parts whose path `keeps` refuses. `path` is that of the value.
pub(crate) fn prune(value: &Value, path: &mut Path, keeps: &dyn Fn(&[Step]) -> bool) -> Value {
    let kept = children(value).filter_map(|(step, child)| {
        path.push(step);
        let child = keeps(path).then(|| prune(child, path, keeps));
        path.pop().zip(child)
    });
    let member =
        |(step, child)| if let Step::Name(name) = step { Some((name, child)) } else { None };
    match value {
        Value::Object(_) => Value::Object(kept.filter_map(member).collect()),
        Value::Array(_) => kept.map(|(_, child)| child).collect(),
        plain => plain.clone(),
    }
}
