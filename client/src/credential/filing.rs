//! Converts a file into a record of the wallet.
//!
//! | file | `kind` | `policy` | `body` |
//! |---|---|---|---|
//! | portable credential | `dc+sd-jwt`, `mso_mdoc`, `jwt_vc_json`, `vc+jwt`, `vc+sd-jwt`, `ldp_vc` | `portable` | the file, byte for byte |
//! | device-bound credential | the same | `re-issue` | a [`Pointer`](super::portability::Pointer) as JSON |
//! | received credential | `credential-batch` | either | its copies, keys and tokens, or where to get them |
//! | holder's key | `holder-key` | `portable` | the file |
//! | any other file | `opaque` | empty | the file |
//!
//! `fields` holds metadata, so that a list needs no parsing: `type`, `issuer`, `valid_from`, `valid_until` (RFC
//! 3339), `holder_key` (thumbprint of the key that the credential is bound to, or that the file contains) and
//! `signature` (how it was checked). Absent values are omitted.

use std::collections::BTreeMap;
use std::fmt;

use credentials::claim::one_line;
use credentials::{Binding, Credential, Details, Format, Portability, Thumbprint};
use sync::record::Record;

pub use crate::naming::{FIELD_ISSUER, REISSUE, with_remark};

/// Field with the credential's type.
pub const FIELD_TYPE: &str = "type";
/// Field with the format of a received credential: `dc+sd-jwt` or `mso_mdoc`.
pub const FIELD_FORMAT: &str = "format";
/// Field with the start of the validity period.
pub const FIELD_VALID_FROM: &str = "valid_from";
/// Field with the end of the validity period.
pub const FIELD_VALID_UNTIL: &str = "valid_until";
/// Field with the thumbprint of the holder's key.
pub const FIELD_HOLDER_KEY: &str = "holder_key";
/// Field that tells how the signature was checked.
pub const FIELD_SIGNATURE: &str = "signature";
/// Policy of records that work on every device.
pub const PORTABLE: &str = "portable";

/// A file converted for storage in the wallet.
#[derive(Clone, PartialEq)]
pub struct Filing {
    /// The record, which is encrypted and synchronized to every device.
    pub record: Record,
    /// The file itself if it is bound to this device. It is stored on this device only.
    pub kept_here: Option<Vec<u8>>,
}

/// Result of storing a file without replacing another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filed {
    /// Name of the record. It differs from the requested name if that one was taken by other content.
    pub name: String,
    /// Whether the same content was already stored, so that nothing changed.
    pub stored_before: bool,
}

/// A device-only file that was stored again because the wallet changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refiled {
    /// Current name of its record.
    pub name: String,
    /// Previous name of its record. Differs from `name` if other content has taken the previous name.
    pub before: String,
    /// Whether the credential is portable now, because its key is in the wallet.
    pub portable: bool,
}

/// Whether a new phone gets a record in working order when it recovers the wallet, as far as this device knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prospect {
    /// The cluster has confirmed the record, and the key that it needs.
    Restored,
    /// The record or its key waits for a push.
    AfterPush,
    /// The credential is bound to a device.
    Reissue,
    /// The key of the credential is for this device only, or no longer in the wallet.
    WithoutKey,
    /// The record is on this device only, or the wallet is erased.
    Lost,
    /// This device is revoked, or the key may be among the records that it does not store.
    Unknown,
}

/// Shows lengths only, because the content is private.
impl fmt::Debug for Filing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kept_here = self.kept_here.as_ref().map_or(0, Vec::len);
        write!(f, "Filing({:?}, {kept_here} bytes kept here)", self.record)
    }
}

impl Filing {
    /// Converts `file`, which was parsed as `credential`. `holds` tells whether the wallet contains, or is about to
    /// contain, the private key with a given thumbprint.
    pub fn new(
        name: &str,
        file: &[u8],
        credential: &Credential,
        holds: impl Fn(&Thumbprint) -> bool,
    ) -> Self {
        let key =
            if let Credential::HolderKey(key) = credential { Some(key.thumbprint()) } else { None };
        let record = Record::new(credential.format().kind(), name, file);
        Self::of(record, credential.details(), key, holds)
    }

    /// Completes a record whose body is a credential with these `details`, a holder's `key`, or another file.
    pub(super) fn of(
        mut record: Record,
        details: Option<&Details>,
        key: Option<&Thumbprint>,
        holds: impl Fn(&Thumbprint) -> bool,
    ) -> Self {
        let mut kept_here = None;
        if let Some(details) = details {
            record.fields = fields(details);
            record.policy = PORTABLE.to_owned();
            if let Portability::ReissueNeeded(pointer) =
                Portability::of(Format::Opaque, details, holds)
            {
                kept_here = Some(record.body.to_vec());
                record.policy = REISSUE.to_owned();
                record.body = pointer.to_json_as(&record.kind).into_bytes().into();
            }
        } else if let Some(key) = key {
            record.policy = PORTABLE.to_owned();
            record.fields.insert(FIELD_HOLDER_KEY.to_owned(), key.to_string());
        }
        Self { record, kept_here }
    }
}

fn fields(details: &Details) -> BTreeMap<String, String> {
    let holder_key = match &details.binding {
        Binding::Key(thumbprint) => Some(thumbprint.to_string()),
        Binding::None | Binding::Unnamed => None,
    };
    let fields = [
        (FIELD_TYPE, Some(one_line(&details.credential_type))),
        (FIELD_ISSUER, details.issuer.as_deref().map(one_line)),
        (FIELD_VALID_FROM, details.valid_from.map(|moment| moment.to_string())),
        (FIELD_VALID_UNTIL, details.valid_until.map(|moment| moment.to_string())),
        (FIELD_HOLDER_KEY, holder_key),
        (FIELD_SIGNATURE, Some(details.checked.to_string())),
    ];
    fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}
