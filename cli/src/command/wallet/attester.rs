//! Gets attestations and signatures from a program that the user names. docs/reference/credentials.md has the protocol.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use client::{Attester, HolderOptions, KeyRequest, PublicKey};
use crypto::{jwk, jws};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use serde_json::{Value, json};
use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::time::timeout;

/// The program may wait for a PIN. A renewal's lease lasts longer.
const TIMEOUT: Duration = Duration::from_secs(40);
const OUTPUT_MAX: u64 = 256 << 10;

#[derive(Clone, Debug, clap::Args)]
pub(super) struct AttesterArgs {
    /// A program that supplies attestations and signs with attested keys, for issuers that demand them.
    #[arg(long, value_name = "PROGRAM", env = "HOLDFAST_ATTESTER", hide_env_values = true)]
    attester: Option<PathBuf>,
}

impl AttesterArgs {
    pub(super) fn options(&self) -> HolderOptions {
        let attester = self.attester.clone().map(|path| Arc::new(Program(path)) as _);
        HolderOptions { attester, ..HolderOptions::default() }
    }
}

struct Program(PathBuf);

type Answer<T> = BoxFuture<'static, Result<T, String>>;

impl Attester for Program {
    fn attest_wallet(&self, server: &str) -> Answer<Option<String>> {
        let jwt = self.ask("attest-wallet", json!({ "authorization_server": server }));
        jwt.map_ok(|jwt| Some(jwt).filter(|jwt| !jwt.is_empty())).boxed()
    }

    fn attest_keys(&self, request: KeyRequest) -> Answer<String> {
        let request = json!({
            "issuer": request.issuer, "count": request.count, "nonce": request.nonce,
            "key_storage": request.key_storage, "user_authentication": request.user_authentication,
        });
        self.ask("attest-keys", request)
    }

    fn sign(&self, key: &PublicKey, message: &[u8]) -> Answer<Vec<u8>> {
        let text =
            self.ask("sign", json!({ "key": jwk::encode(key), "message": jws::encode(message) }));
        let wrong = |_| "its signature is not in base64url".into();
        text.map(move |text| jws::decode(text?.trim_end_matches('=')).map_err(wrong)).boxed()
    }
}

impl Program {
    fn ask(&self, verb: &'static str, request: Value) -> Answer<String> {
        let path = self.0.clone();
        Box::pin(async move {
            let late = |_| Err(io::Error::other(format!("it has not ended within {TIMEOUT:?}")));
            let output = timeout(TIMEOUT, run(&path, verb, &request)).await.unwrap_or_else(late);
            output.map_err(|error| format!("`{} {verb}`: {error}", path.display()))
        })
    }
}

/// The issuer's texts go to standard input only, and no shell takes part.
async fn run(program: &Path, verb: &str, request: &Value) -> io::Result<String> {
    let mut command = Command::new(program);
    let mut child = command
        .arg(verb)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // A program need not read the request.
        let _ = stdin.write_all(format!("{request}\n").as_bytes()).await;
    }
    let mut output = String::new();
    if let Some(stdout) = child.stdout.take()
        && stdout.take(OUTPUT_MAX + 1).read_to_string(&mut output).await? as u64 > OUTPUT_MAX
    {
        return Err(io::Error::other(format!("it has printed more than {OUTPUT_MAX} bytes")));
    }
    match child.wait().await? {
        status if status.success() => Ok(output.trim().to_owned()),
        status => Err(io::Error::other(status.to_string())),
    }
}
