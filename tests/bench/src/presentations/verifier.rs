//! A `holdfast verifier` process on loopback, with default limits.

use anyhow::{Context, ensure};
use issuer::{Authority, VCT};
use ops::cluster::Scratch;
use reqwest::{Method, header::CONTENT_TYPE};
use serde_json::Value;
use std::{fs, io::Write, os::unix::fs::OpenOptionsExt, path::Path, process::Stdio};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
};

/// Callers of the API. Each sends one request at a time, and so stays below its limit on the rate.
pub(super) const CALLERS: usize = 16;

pub(super) struct Verifier {
    pub(super) pid: u32,
    pub(super) url: String,
    pub(super) metrics_url: String,
    pub(super) http: reqwest::Client,
    /// The token for notices. That of a caller has its number at the end.
    pub(super) token: String,
    _process: Child,
    _scratch: Scratch,
}

impl Verifier {
    /// Starts a verifier that trusts this authority, and fetches status lists from this origin.
    #[allow(clippy::disallowed_methods, reason = "stands for a caller, not for a node")]
    pub(super) async fn start(
        program: &Path,
        authority: &Authority,
        origin: &str,
    ) -> anyhow::Result<Self> {
        let scratch = Scratch::new("holdfast-bench")?;
        let write = |name: &str, content: &[u8]| {
            let mut options = fs::File::options();
            let file = options.write(true).create(true).truncate(true).mode(0o600);
            file.open(scratch.path().join(name))?.write_all(content)
        };
        let token = format!("{:032x}", rand::random::<u128>());
        let identity = authority.certify("Benchmark verifier", "127.0.0.1")?;
        write("anchor.pem", authority.pem().as_bytes())?;
        write("access.pem", identity.certificate_pem.as_bytes())?;
        write("access.key", identity.key_pem.expose())?;
        write("notice.token", token.as_bytes())?;
        let mut settings = format!(
            "listen = '127.0.0.1:0'\nmetrics_listen = '127.0.0.1:0'\nlog.filter = 'warn'\n\
             identity = {{ cert = 'access.pem', key = 'access.key' }}\n\
             anchors = [{{ file = 'anchor.pem', types = ['{VCT}'] }}]\n\
             origins = [{{ url = '{origin}', notice_token = 'notice.token' }}]\n"
        );
        for caller in 0..CALLERS {
            write(&format!("{caller}.token"), format!("{token}{caller}").as_bytes())?;
            settings += &format!("callers.caller-{caller} = '{caller}.token'\n");
        }
        write("verifier.toml", settings.as_bytes())?;

        let mut command = Command::new(program);
        command.args(["--json", "verifier", "--config"]).arg(scratch.path().join("verifier.toml"));
        let mut process = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let output = process.stdout.as_mut().context("read the verifier's output")?;
        let line = BufReader::new(output).lines().next_line().await?.unwrap_or_default();
        let started: Value = serde_json::from_str(&line).context("the verifier did not start")?;
        let url = |name: &str| started[name].as_str().map(str::to_owned).context(line.clone());
        Ok(Self {
            pid: process.id().context("the verifier has ended")?,
            url: url("url")?,
            metrics_url: url("metrics_url")?,
            http: reqwest::Client::builder().no_proxy().build()?,
            token,
            _process: process,
            _scratch: scratch,
        })
    }

    /// Calls the API, with POST if there is a body.
    pub(super) async fn call(
        &self,
        caller: usize,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let request = self.http.request(method, format!("{}{path}", self.url));
        let request = request.bearer_auth(format!("{}{caller}", self.token));
        let body = body.map(Value::to_string).unwrap_or_default();
        let response = request.header(CONTENT_TYPE, "application/json").body(body).send().await?;
        let (status, text) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{path}: {status}: {text}");
        Ok(serde_json::from_str(&text)?)
    }

    /// The most resident memory that the process has had.
    pub(super) fn peak_memory_mib(&self) -> anyhow::Result<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix(" kB"));
        Ok(kib.context("read the verifier's memory")?.trim().parse::<f64>()? / 1_024.0)
    }
}
