//! The example in client/examples/backend: its database, its replicas, and HTTP callers.

use crate::{Finished, PATIENCE, binary, free_port, postgres::Postgres, run, tools, until};
use aws_lc_rs::hmac;
use client::{Protection, Secret32, Settings};
use ops::cluster::{Scratch, ports::ReservedPort};
use reqwest::{Method, RequestBuilder};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::{
    fs,
    path::PathBuf,
    process::{Command, ExitStatus},
};
use tokio::process::Child;

/// The bearer token of callers.
pub const TOKEN: &str = "planted-caller-token";
/// The data key at the start.
pub const DATA_KEY: &str = "1f1e1d1c1b1a191817161514131211100f0e0d0c0b0a09080706050403020100";

/// The protection that the example derives from a data key.
pub fn protection(data_key: &str) -> Protection {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &hex::decode(data_key).unwrap());
    Protection::Key(Secret32::from_slice(hmac::sign(&key, b"saved states").as_ref()).unwrap())
}

/// Dropping it ends all processes and removes their files.
pub struct Backend {
    /// The cluster, for the replicas that start next.
    pub cluster: Settings,
    /// Their time limit for each call to the cluster.
    pub deadline_s: u64,
    /// Whether they open states that are bound to no user.
    pub allows_unbound: bool,
    /// The file with their escrow's public key.
    pub escrow: Option<PathBuf>,
    replicas: Vec<(ReservedPort, Option<Child>)>,
    pub database: Postgres,
    scratch: Scratch,
}

impl Backend {
    /// Starts PostgreSQL and the replicas. Calls [`testkit::skip`] if PostgreSQL is missing.
    pub async fn start(cluster: Settings, replicas: usize, deadline_s: u64) -> Option<Backend> {
        let scratch = Scratch::new("holdfast-backend").unwrap();
        let database = Postgres::start(scratch.path()).await?;
        let replicas = Vec::from_iter((0..replicas).map(|_| (free_port(), None)));
        let mut backend = Backend {
            cluster,
            deadline_s,
            allows_unbound: false,
            escrow: None,
            replicas,
            database,
            scratch,
        };
        fs::write(backend.file("token"), TOKEN).unwrap();
        backend.set_data_keys(&[DATA_KEY]);
        backend.restart_all().await;
        Some(backend)
    }

    /// Sets the data keys of the replicas that start next.
    pub fn set_data_keys(&self, keys: &[&str]) {
        fs::write(self.file("keys"), keys.join("\n")).unwrap();
    }

    /// A caller of one replica. It stays valid across restarts.
    pub fn caller(&self, replica: usize) -> Caller {
        let origin = format!("http://{}", self.replicas[replica].0.address());
        Caller { origin, http: net::outbound::client(None, PATIENCE).unwrap() }
    }

    /// Sends SIGKILL to a replica, if it runs.
    pub async fn kill(&mut self, replica: usize) {
        if let Some(mut process) = self.replicas[replica].1.take() {
            process.kill().await.unwrap();
        }
    }

    /// Sends SIGTERM to a replica, and waits until it has ended.
    pub async fn stop(&mut self, replica: usize) -> ExitStatus {
        self.signal(replica, Signal::TERM);
        self.replicas[replica].1.take().unwrap().wait().await.unwrap()
    }

    pub fn signal(&self, replica: usize, signal: Signal) {
        let id = self.replicas[replica].1.as_ref().and_then(Child::id).expect("a running replica");
        kill_process(Pid::from_raw(id.cast_signed()).unwrap(), signal).unwrap();
    }

    /// Kills a replica if it runs, starts it, and waits until it listens.
    pub async fn restart(&mut self, replica: usize) {
        self.kill(replica).await;
        let (mut command, address) = (self.command("serve"), self.replicas[replica].0.address());
        command.arg(format!("--listen={address}")).arg("--token").arg(self.file("token"));
        if let Some(escrow) = &self.escrow {
            command.arg("--escrow").arg(escrow);
        }
        let mut process = tools::serve(command, &self.file(&format!("{replica}.log")));
        until("the replica listens", async || {
            assert!(process.try_wait().unwrap().is_none(), "{}", self.log(replica));
            self.log(replica).contains("listening").then_some(())
        })
        .await;
        self.replicas[replica].1 = Some(process);
    }

    pub async fn restart_all(&mut self) {
        for replica in 0..self.replicas.len() {
            self.restart(replica).await;
        }
    }

    /// Output of a replica since its last start.
    pub fn log(&self, replica: usize) -> String {
        fs::read_to_string(self.file(&format!("{replica}.log"))).unwrap()
    }

    /// Runs a command of the program, such as `rotate-key`. The arguments are separated by blanks.
    pub async fn run(&self, arguments: &str) -> Finished {
        run(self.command(arguments)).await
    }

    fn command(&self, arguments: &str) -> Command {
        fs::write(self.file("ca.pem"), &self.cluster.ca_pem).unwrap();
        let mut command = Command::new(binary().with_file_name("holdfast-backend"));
        command.env("DATABASE_URL", self.database.url());
        command.arg(format!("--endpoints={}", self.cluster.endpoints.join(",")));
        command.arg("--ca").arg(self.file("ca.pem")).arg("--data-keys").arg(self.file("keys"));
        command.arg(format!("--deadline-s={}", self.deadline_s));
        // Few, so that tests also reopen wallets.
        command.arg("--open-wallets=4");
        command.args(self.allows_unbound.then_some("--allow-unbound")).args(arguments.split(' '));
        command
    }

    fn file(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }
}

/// Sends requests to one replica. An `Err` means that no complete answer came, so a write may have taken effect.
#[derive(Clone)]
pub struct Caller {
    pub origin: String,
    pub http: reqwest::Client,
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub etag: Option<String>,
    pub body: String,
}

impl Caller {
    pub async fn create(&self, user: &str) -> Result<Answer, String> {
        send(self.request(Method::POST, user)).await
    }

    pub async fn put(&self, user: &str, name: &str, value: &str) -> Result<Answer, String> {
        send(self.record(Method::PUT, user, name).body(value.to_owned())).await
    }

    pub async fn get(&self, user: &str, name: &str) -> Result<Answer, String> {
        send(self.record(Method::GET, user, name)).await
    }

    pub async fn delete(&self, user: &str, name: &str) -> Result<Answer, String> {
        send(self.record(Method::DELETE, user, name)).await
    }

    pub fn record(&self, method: Method, user: &str, name: &str) -> RequestBuilder {
        self.request(method, &format!("{user}/records/{name}"))
    }

    /// A request with the token, for a path below `/users/`.
    pub fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("{}/users/{path}", self.origin)).bearer_auth(TOKEN)
    }
}

pub async fn send(request: RequestBuilder) -> Result<Answer, String> {
    let answer = net::outbound::send(request).await?;
    let etag = answer.headers.get("etag").map(|etag| etag.to_str().unwrap().to_owned());
    Ok(Answer {
        status: answer.status.as_u16(),
        etag,
        body: String::from_utf8_lossy(&answer.body).into_owned(),
    })
}

impl Answer {
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|_| panic!("no JSON: {self:?}"))
    }
}
