//! Checkpoints, and the index that names the key and the logs of a cluster.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use types::{GroupId, TreeHash};

use crate::{AuditError, NoteSigner, Verifier, number};

/// Largest size of a tree, so that no sum of sizes overflows.
const SIZE_MAX: u64 = 1 << 62;
const INDEX: &str = "holdfast logs 1";

/// The size and root of a group's log. Its origin is the name of the key, `/` and the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The group.
    pub group: GroupId,
    /// Number of leaves.
    pub size: u64,
    /// The RFC 6962 hash over them.
    pub root: TreeHash,
}

impl Checkpoint {
    /// The text that the log with this key and its cosigners sign.
    pub fn text(&self, key: &Verifier) -> String {
        format!("{}\n{}\n{}\n", Self::origin(key, self.group), self.size, BASE64.encode(self.root))
    }

    /// The name by which cosigners know the log of a group.
    pub fn origin(key: &Verifier, group: GroupId) -> String {
        format!("{}/{group}", key.name())
    }

    /// The checkpoint as a signed note.
    pub fn sign(&self, signer: &NoteSigner) -> String {
        signer.sign(&self.text(signer.verifier()))
    }

    /// Verifies a signed checkpoint.
    ///
    /// # Errors
    /// The key has not signed it, or it is no checkpoint of that key's logs.
    pub fn open(note: &str, key: &Verifier) -> Result<Self, AuditError> {
        let mut lines = key.open(note)?.lines();
        let mut parse = || {
            let group = number(lines.next()?.strip_prefix(key.name())?.strip_prefix('/')?)?
                .try_into()
                .ok()?;
            let size = number(lines.next()?).filter(|size| *size <= SIZE_MAX)?;
            Some(Self { group: GroupId(group), size, root: parse_hash(lines.next()?)? })
        };
        parse().ok_or(AuditError::Malformed("checkpoint"))
    }
}

pub(crate) fn parse_hash(line: &str) -> Option<TreeHash> {
    TreeHash::parse(&BASE64.decode(line).ok()?).ok()
}

/// Hashes in base64, one per line, as proofs and requests to cosigners have them.
pub fn hash_lines(hashes: &[TreeHash]) -> String {
    hashes.iter().map(|hash| BASE64.encode(hash) + "\n").collect()
}

/// The file `index` beside the logs. It is signed, so that no log can be left out unnoticed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    /// The key of all logs.
    pub key: Verifier,
    /// Number of logs. Their groups count from 0.
    pub logs: u32,
}

impl Index {
    /// The signed index of so many logs.
    pub fn sign(signer: &NoteSigner, logs: u32) -> String {
        signer.sign(&format!("{INDEX}\nkey: {}\nlogs: {logs}\n", signer.verifier()))
    }

    /// Reads an index that its own key has signed. The caller decides whether to trust that key.
    ///
    /// # Errors
    /// It is no index, or was altered.
    pub fn open(note: &str) -> Result<Self, AuditError> {
        let parse = || {
            let mut lines = note.strip_prefix(INDEX)?.strip_prefix('\n')?.lines();
            let key = lines.next()?.strip_prefix("key: ")?.parse().ok()?;
            Some(Self {
                key,
                logs: lines.next()?.strip_prefix("logs: ")?.parse::<u16>().ok()?.into(),
            })
        };
        let index = parse().ok_or(AuditError::Malformed("index of audit logs"))?;
        index.key.open(note)?;
        Ok(index)
    }
}
