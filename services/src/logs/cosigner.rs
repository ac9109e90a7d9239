//! Asks a cosigner to cosign a checkpoint (c2sp.org/tlog-witness).

use std::time::Duration;

use audit::Verifier;
use audit::checkpoint::{Checkpoint, hash_lines};
use net::outbound;
use reqwest::{Client, StatusCode};
use store::Reader;
use types::tree::consistency_proof;

use super::exports::Exports;

/// Two attempts end before a client gives up.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A server that cosigns checkpoints. C2SP calls it a witness.
#[derive(Clone, Debug)]
pub struct Cosigner {
    url: String,
    pub(super) key: Verifier,
    client: Client,
}

impl Cosigner {
    /// Reads `URL KEY`: the submission prefix, and the verifier key of its cosignatures.
    ///
    /// # Errors
    /// The text has another form.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (url, key) = text.split_once(' ').ok_or("it has no key")?;
        outbound::parse_url(url).ok_or(format!("it does not begin with {}", outbound::URL_RULE))?;
        let key = key.trim().parse().map_err(|error: audit::NoteError| error.to_string())?;
        Ok(Self {
            url: format!("{}/add-checkpoint", url.trim_end_matches('/')),
            key,
            client: outbound::client(None, TIMEOUT)?,
        })
    }

    /// Returns the line with the cosignature. `old` is a guess at the size that the cosigner saw last.
    pub(super) async fn cosign(
        &self,
        reader: &Reader,
        exports: &Exports,
        mut old: u64,
        checkpoint: &Checkpoint,
        text: &str,
        note: &str,
    ) -> Result<String, String> {
        for _ in 0..2 {
            // The proof from an empty log needs no leaf.
            let last_seen = old.checked_sub(1).unwrap_or(checkpoint.size);
            let subtrees = exports.subtrees_around(reader, last_seen).await;
            let subtrees = subtrees.map_err(|error| error.to_string())?;
            let proof = consistency_proof(subtrees, old, checkpoint.size)
                .map_err(|fault| fault.to_string())?;
            let proof = proof.ok_or_else(|| {
                format!("it has seen {old} leaves, and the log has {}", checkpoint.size)
            })?;
            let answer = outbound::send(
                self.client
                    .post(&self.url)
                    .body(format!("old {old}\n{}\n{note}", hash_lines(&proof))),
            )
            .await?;
            let body = String::from_utf8_lossy(&answer.body);
            match (answer.status, body.trim_end().parse()) {
                (StatusCode::OK, _) => {
                    return self
                        .key
                        .signature_of(text, &body)
                        .map(str::to_owned)
                        .ok_or_else(|| "its answer has no cosignature by its key".into());
                }
                (StatusCode::CONFLICT, Ok(size)) => old = size,
                (status, _) => return Err(format!("it answered {status}")),
            }
        }
        Err("it has seen another checkpoint".into())
    }
}
