//! The identity provider of the tests, and requests with its tokens.

use crate::custody::{cli, holdfast, target};
use client::{Account, Login, ProviderReply};
use ops::cluster::{admin, ports::ReservedPort};
use ops::login::{Flow, log_in};
use std::{fs, path::PathBuf, process::Stdio};
use tests::{ClusterPlan, Finished, TestCluster, eventually, free_port, run, tools};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::Child,
};
use tonic::{Request, Status, client::Grpc};

pub(crate) const AUDIENCE: &str = "https://wallets.test";

pub(crate) struct Provider {
    port: ReservedPort,
    log: PathBuf,
    process: Option<Child>,
}

fn script(arguments: &[&str]) -> Option<std::process::Command> {
    let mut command = tools::interop("provider.js")?;
    command.args(arguments);
    Some(command)
}

impl Provider {
    /// Starts a provider, and a cluster that uses it for staff and owners.
    pub(crate) async fn start(plan: ClusterPlan) -> Option<(Provider, TestCluster)> {
        let mut provider =
            Provider { port: free_port(), log: plan.scratch().join("provider.log"), process: None };
        provider.restart("ES256").await?;
        let cluster = provider.configure(plan).start().await;
        cluster.await_newest_level().await;
        Some((provider, cluster))
    }

    pub(crate) fn configure(&self, plan: ClusterPlan) -> ClusterPlan {
        let plan = plan.setting("oidc.issuer", self.issuer()).setting("oidc.audience", AUDIENCE);
        plan.setting("oidc.owner_issuer", self.issuer())
    }

    pub(crate) fn issuer(&self) -> String {
        format!("http://{}", self.port.address())
    }

    pub(crate) async fn stop(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().await.unwrap();
        }
    }

    /// Starts with new keys, and signs tokens with this algorithm.
    pub(crate) async fn restart(&mut self, algorithm: &str) -> Option<()> {
        self.stop().await;
        let server = script(&["serve", &self.port.address().port().to_string(), algorithm])?;
        self.process = Some(tools::serve(server, &self.log));
        eventually("the provider is ready", async || self.count("ready\n") > 0).await;
        Some(())
    }

    pub(crate) fn count(&self, line: &str) -> usize {
        fs::read_to_string(&self.log).unwrap().matches(line).count()
    }

    pub(crate) async fn log_in(
        &self,
        client: &str,
        audience: &str,
        person: &str,
        with_mfa: bool,
    ) -> Login {
        let provider = ProviderReply {
            issuer: self.issuer(),
            client_id: client.into(),
            audience: audience.into(),
            acr_values: vec!["mfa".into()],
            max_age_s: 900,
            ..ProviderReply::default()
        };
        let browse = |page: &str, _: Option<&str>| {
            drop(tokio::spawn(run(script(&["browse", page, person]).unwrap())))
        };
        let login = log_in(&provider, None, Flow::Browser(0), with_mfa, browse);
        tokio::time::timeout(tests::PATIENCE, login).await.unwrap().unwrap()
    }

    pub(crate) async fn account(&self, cluster: &TestCluster, person: &str) -> Account {
        let login = self.log_in("holdfast-wallet", AUDIENCE, person, true).await;
        Account::new(&cluster.settings(), login).unwrap()
    }

    pub(crate) async fn staff(&self, person: &str, with_mfa: bool) -> Login {
        self.log_in("holdfast", AUDIENCE, person, with_mfa).await
    }
}

/// Runs a login command, and lets a person complete it. The login is in the file with their name.
pub(crate) async fn complete(cluster: &TestCluster, command: &str, person: &str) -> Finished {
    complete_with(cluster, command, person, |page| script(&["browse", page, person]).unwrap()).await
}

/// The same with the command that opens a page.
pub(crate) async fn complete_with(
    cluster: &TestCluster,
    command: &str,
    person: &str,
    browse: impl Fn(&str) -> std::process::Command,
) -> Finished {
    let arguments = format!("{command} {} --login {person}", target(cluster));
    let mut command = tokio::process::Command::from(holdfast(cluster, &arguments));
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let (mut notes, mut err) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    notes.read_line(&mut err).await.unwrap();
    if let Some(page) = err.strip_prefix("Open ").and_then(|rest| rest.split_whitespace().next()) {
        run(browse(page)).await;
    }
    tokio::time::timeout(tests::PATIENCE, notes.read_to_string(&mut err)).await.unwrap().unwrap();
    let output = child.wait_with_output().await.unwrap();
    Finished {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        err,
    }
}

/// Runs `holdfast admin` with a person's login.
pub(crate) async fn admin_as(cluster: &TestCluster, person: &str, arguments: &str) -> Finished {
    cli(cluster, &format!("admin {} --login {person} {arguments}", target(cluster))).await
}

/// The token of a login in the hands of another key.
pub(crate) fn steal(login: &Login) -> Login {
    let mut thief = Login::begin(&mut rand::rng());
    thief.token = login.token.clone();
    thief
}

/// Sends an empty request with these values of `authorization` and `dpop`.
pub(crate) async fn send(
    cluster: &TestCluster,
    node: usize,
    path: &'static str,
    authorization: &str,
    proof: &str,
) -> Result<(), Status> {
    let channel =
        admin::channel(&cluster.endpoints()[node], admin::tls_config(&cluster.ca(), None).unwrap())
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
    let (mut grpc, mut request) = (Grpc::new(channel), Request::new(()));
    request.metadata_mut().insert("authorization", authorization.parse().unwrap());
    request.metadata_mut().insert("dpop", proof.parse().unwrap());
    grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let codec = tonic_prost::ProstCodec::default();
    grpc.server_streaming::<_, (), _>(request, path.parse().unwrap(), codec).await.map(drop)
}

/// A new proof, with the node's nonce if it gives one to this login.
pub(crate) async fn proof(
    cluster: &TestCluster,
    node: usize,
    path: &'static str,
    login: &Login,
) -> String {
    let now_s = ops::clock::now_ms() / 1000;
    let proof = |nonce| login.proof(&mut rand::rng(), "POST", path, nonce, now_s).unwrap();
    let refusal = send(cluster, node, path, &format!("DPoP {}", *login.token), &proof(None))
        .await
        .unwrap_err();
    proof(refusal.metadata().get("dpop-nonce").map(|nonce| nonce.to_str().unwrap()))
}

/// Sends an empty request to the first node as a correct client does.
pub(crate) async fn call(
    cluster: &TestCluster,
    path: &'static str,
    login: &Login,
) -> Result<(), Status> {
    send(cluster, 0, path, &format!("DPoP {}", *login.token), &proof(cluster, 0, path, login).await)
        .await
}

pub(crate) fn code(result: &Result<(), Status>) -> String {
    let Err(status) = result else { return "ok".into() };
    proto::convert::detail_of(status).unwrap().code
}
