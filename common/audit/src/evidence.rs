//! Receipts and erasure certificates: signed notes with a title, lines of `name: value`, and inclusion proofs.
//!
//! ```text
//! text = title ‖ 0A ‖ lines ‖ 0A ‖ proofs
//! ```

use crate::proof::{FIRST_LINE, Proof};
use crate::{AuditError, AuditRecord, NoteSigner, Verifier};

/// Title of the receipt of a push.
pub const RECEIPT: &str = "holdfast receipt 1";
/// Title of an erasure certificate.
pub const ERASURE: &str = "holdfast erasure certificate 1";

/// Signs a statement.
pub fn sign(
    signer: &NoteSigner,
    title: &str,
    facts: &[(&str, String)],
    proofs: &[Proof],
) -> String {
    let facts: String = facts.iter().map(|(name, value)| format!("{name}: {value}\n")).collect();
    signer.sign(&format!(
        "{title}\n{facts}\n{}",
        proofs.iter().map(Proof::to_string).collect::<String>()
    ))
}

/// The verified content of a receipt, a certificate or a bare proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// `receipt`, `erasure certificate` or `proof`.
    pub kind: &'static str,
    /// The statements of the cluster, and the description of the first leaf.
    pub facts: Vec<(String, String)>,
    /// The proven leaves; at least one.
    pub leaves: Vec<AuditRecord>,
}

impl Evidence {
    /// Verifies a file under the key of the log, and the cosignatures of all these cosigners.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(file: &str, key: &Verifier, cosigners: &[Verifier]) -> Result<Self, AuditError> {
        let malformed = AuditError::Malformed("receipt, erasure certificate or proof");
        let kind = match file.lines().next() {
            Some(RECEIPT) => "receipt",
            Some(ERASURE) => "erasure certificate",
            _ if file.starts_with(FIRST_LINE) => "proof",
            _ => return Err(malformed),
        };
        let (lines, proofs) = if kind == "proof" {
            ("", vec![Proof::parse(file)?])
        } else {
            let (lines, proofs) = key.open(file)?.split_once("\n\n").ok_or(malformed.clone())?;
            let proofs = proofs
                .split(FIRST_LINE)
                .skip(1)
                .map(|proof| Proof::parse(&format!("{FIRST_LINE}{proof}")));
            (lines, proofs.collect::<Result<_, _>>()?)
        };
        let leaves =
            proofs.iter().map(|proof| proof.verify(key, cosigners)).collect::<Result<_, _>>()?;
        let lines = proofs.first().ok_or(malformed)?.opening.lines().chain(lines.lines().skip(1));
        let facts =
            lines.filter_map(|line| line.split_once(": ")).filter(|(name, _)| *name != "salt");
        Ok(Self {
            kind,
            facts: facts.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            leaves,
        })
    }
}
