//! The list of barred staff.
//!
//! It is a register of group 1, so backups, the journal and a rescue carry it. Its value is in clear, because locked
//! nodes and witnesses check it too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::register::Register;
use crate::codec::{self, DecodeError};

/// Stands in place of a key epoch.
const IN_CLEAR: [u8; 4] = [0; 4];

/// How a member of staff authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StaffKind {
    Certificate,
    Login,
}

impl StaffKind {
    pub const ALL: [Self; 2] = [Self::Certificate, Self::Login];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Certificate => "certificate",
            Self::Login => "login",
        }
    }
}

/// All certificates with a name, or all logins with a subject. It omits the authority and the identity provider, so
/// that a bar outlasts a change of those.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StaffId {
    pub name: String,
    pub kind: StaffKind,
}

/// Who has set a bar, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    pub by: StaffId,
    /// In Unix milliseconds. Only for display.
    pub time_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bars(pub BTreeMap<StaffId, Bar>);

impl Bars {
    /// With the longest names, the list still fits into a page of the journal.
    pub const MAX: usize = 4_096;

    pub fn contains(&self, staff: &StaffId) -> bool {
        self.0.contains_key(staff)
    }

    /// Reads the register [`Register::BARS`], which exists from the first bar on.
    pub fn from_register(register: Option<&Register>) -> Result<Self, DecodeError> {
        let Some(register) = register else { return Ok(Self::default()) };
        let value = register.value.as_bytes().strip_prefix(&IN_CLEAR);
        codec::decode(value.ok_or_else(|| DecodeError::Malformed("no value in clear".into()))?)
    }

    /// The version of that register which replaces `old`.
    pub fn to_register(&self, old: Option<&Register>) -> Register {
        let version = old.map_or(0, |old| old.version).saturating_add(1);
        let value = [IN_CLEAR.to_vec(), codec::encode(self)].concat();
        Register { id: Register::BARS, version, value: value.into() }
    }
}
