//! `holdfast doctor`, `admin report` and `admin webhook`: diagnosis for operators and for support tickets.

use super::connection::{Connection, OperatorArgs};
use crate::{failure::Failure, login::LoginArgs, output::Output};
use node::{config::Config, error::with_causes, files::decode, machine::Machine};
use ops::{
    cluster::{admin::tls_config, files::write_secret, nodes::Nodes},
    doctor::{self, Finding},
    report,
    webhook::Webhook,
};
use proto::admin::IdentityRequest;
use serde_json::json;
use std::{net::SocketAddr, path::PathBuf};
use tokio::net::TcpListener;

/// Arguments of `holdfast doctor`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Ends with 1 if it finds a problem.")]
pub(crate) struct DoctorArgs {
    /// Check only this machine, by the configuration of its node, which need not run. Run it as the node's user.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["endpoints", "ca", "cert", "key", "dev"])]
    config: Option<PathBuf>,
    /// Check only the identity provider: log in as staff, and compare the token with the cluster's settings.
    #[arg(long, conflicts_with = "config")]
    log_in: bool,
    /// The same with the access token in this file (mode 0600). It is sent nowhere, so its signature is not checked.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["config", "log_in"])]
    token_file: Option<PathBuf>,
    #[command(flatten, next_help_heading = "With --log-in")]
    how: LoginArgs,
    #[command(flatten)]
    operator: OperatorArgs,
}

/// Arguments of `holdfast admin webhook`.
#[derive(Debug, clap::Args)]
pub(super) struct WebhookArgs {
    /// IP address and port for Alertmanager, without TLS.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7610")]
    listen: SocketAddr,
    /// The requests to the ticket system; `deploy/monitoring/ticket.toml` is an example.
    #[arg(long, value_name = "FILE")]
    template: PathBuf,
    /// File with the bearer token that Alertmanager sends (mode 0600).
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
}

pub(crate) async fn doctor(args: DoctorArgs, output: &Output) -> Result<(), Failure> {
    let findings = match &args.config {
        Some(file) => {
            let config = Config::load(file)?;
            doctor::of_machine(&Machine::measure(&config, config.known_addresses()).await?)
        }
        None if args.log_in || args.token_file.is_some() => check_provider(&args, output).await?,
        None => {
            let Connection { nodes, files, .. } = Connection::new(&args.operator)?;
            let warnings = super::warnings::of_files(files.as_ref());
            warnings.iter().for_each(|warning| output.warning(warning));
            doctor::of_cluster(&nodes).await?
        }
    };
    findings.iter().for_each(|finding| output.result(finding, finding));
    match findings.iter().filter(|finding| finding.remedy.is_some()).count() {
        0 => Ok(()),
        problems => Err(Failure::refused(format!(
            "{problems} of {} checks found a problem",
            findings.len()
        ))),
    }
}

async fn check_provider(args: &DoctorArgs, output: &Output) -> Result<Vec<Finding>, Failure> {
    let (endpoints, tls) = (args.operator.endpoints()?, tls_config(&args.operator.ca()?, None)?);
    let provider = Nodes::new(endpoints.clone(), tls.clone()).provider().await?;
    let mut findings = doctor::of_provider(&provider);
    if let Some(file) = &args.token_file {
        let token = decode(file, &crate::passphrase::read_file(file, "--token-file")?)?;
        let token = str::from_utf8(token.expose()).unwrap_or_default().trim();
        findings.extend(doctor::of_token(&provider, token, args.how.mfa));
        return Ok(findings);
    }
    let login = args.how.any_token(&provider, output).await?;
    findings.extend(doctor::of_token(&provider, &login.token, args.how.mfa));
    let nodes = Nodes::with_login(endpoints, tls, login);
    let answer =
        nodes.ask(IdentityRequest {}, async |mut node, request| node.identity(request).await).await;
    let roles = answer.map(|subject| subject.roles).map_err(|error| with_causes(&error));
    findings.extend(doctor::of_answer(roles));
    Ok(findings)
}

pub(super) async fn report(
    to: Option<PathBuf>,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let report = report::collect(nodes).await?;
    let file = to.unwrap_or_else(|| report.name.into());
    if report.missing > 0 {
        output.warning(&format!(
            "{} files could not be fetched; the report has the errors in their place",
            report.missing
        ));
    }
    if file.as_os_str() == "-" {
        output.bytes(&report.bytes);
        return Ok(());
    }
    write_secret(&file, &report.bytes)?;
    output.result(
        format!("{} is written", file.display()),
        &json!({ "report": file, "missing": report.missing }),
    );
    Ok(())
}

pub(super) async fn webhook(
    args: WebhookArgs,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    crate::passphrase::check_path(&args.token_file, "--token-file")?;
    let webhook = Webhook::load(&args.template, &args.token_file)?;
    let bound = TcpListener::bind(args.listen).await;
    let context = format!("cannot listen on {}", args.listen);
    let listener = bound.map_err(|error| Failure::from(error).context(context))?;
    let url = format!("http://{}/", listener.local_addr()?);
    output.result(format!("waiting for Alertmanager at {url}"), &json!({ "url": url }));
    let done = |sent: &Result<String, String>| match sent {
        Ok(name) => output.result(format!("{name} is sent"), &json!({ "sent": name })),
        Err(error) => output.warning(error),
    };
    Ok(webhook.serve(listener, nodes, done).await?)
}
