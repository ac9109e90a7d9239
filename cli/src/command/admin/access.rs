//! `admin login` and `admin roles`.

use super::{Client, connection::OperatorArgs};
use crate::{
    failure::Failure,
    login::{self, LoginArgs},
    output::Output,
};
use clap::Subcommand;
use ops::cluster::{
    admin::tls_config,
    nodes::{Nodes, new_request_id},
};
use proto::admin::{IdentityRequest, RoleRequest, RolesRequest, Subject};
use serde_json::{Value, json};

#[derive(Debug, Subcommand)]
pub(super) enum RolesCommand {
    /// List everyone who has a role. This is the default.
    List,
    /// Show your own name and roles.
    Mine,
    /// Grant a role. With a login, this needs two people.
    Grant(RoleArgs),
    /// Revoke a role. It ends at once, also for tokens that were issued.
    Revoke(RoleArgs),
}

#[derive(Debug, clap::Args)]
pub(super) struct RoleArgs {
    /// The `sub` of the access tokens, as `admin login` shows it.
    subject: String,
    #[arg(value_parser = ["operator", "auditor", "issuer", "support", "backend"])]
    role: String,
    /// The identity provider. Default: that of the node's settings.
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
}

impl From<RoleArgs> for RoleRequest {
    fn from(RoleArgs { subject, role, issuer }: RoleArgs) -> Self {
        let issuer = issuer.unwrap_or_default();
        RoleRequest { subject, role, request_id: new_request_id(), issuer }
    }
}

pub(super) async fn log_in(
    args: LoginArgs,
    operator: &OperatorArgs,
    output: &Output,
) -> Result<(), Failure> {
    let (endpoints, tls, file) =
        (operator.endpoints()?, tls_config(&operator.ca()?, None)?, operator.login_file());
    login::run(args, &Nodes::new(endpoints.clone(), tls.clone()).provider().await?, &file, output)
        .await?;
    roles(Some(RolesCommand::Mine), &Nodes::with_login(endpoints, tls, login::load(&file)?), output)
        .await
}

pub(super) async fn roles(
    command: Option<RolesCommand>,
    nodes: &Nodes,
    output: &Output,
) -> Result<(), Failure> {
    let subject = match command.unwrap_or(RolesCommand::List) {
        RolesCommand::List => return list(nodes, output).await,
        RolesCommand::Mine => {
            let call = async |mut node: Client, request| node.identity(request).await;
            nodes.ask(IdentityRequest {}, call).await?
        }
        RolesCommand::Grant(args) => {
            let call = async |mut node: Client, request| node.grant_role(request).await;
            nodes.ask(RoleRequest::from(args), call).await?
        }
        RolesCommand::Revoke(args) => return revoke(args, nodes, output).await,
    };
    output.result(text(&subject), &to_json(&subject));
    Ok(())
}

async fn revoke(args: RoleArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let role = args.role.clone();
    let call = async |mut node: Client, request| node.revoke_role(request).await;
    let subject = nodes.ask(RoleRequest::from(args), call).await?;
    let Subject { name, issuer, groups_with_role, .. } = &subject;
    let line = match subject.changed {
        Some(false) => format!(
            "nothing changed: {name} ({issuer}) has no stored role {role}. Check the spelling with `holdfast admin \
             roles`; to end access by a certificate or a group, use `holdfast admin bar`"
        ),
        _ => text(&subject),
    };
    let mut value = to_json(&subject);
    // Null from older nodes, which do not tell.
    value["changed"] = json!(subject.changed);
    output.result(line, &value);
    if !groups_with_role.is_empty() && !subject.barred {
        output.warning(&format!(
            "members of {} at the provider keep the role {role}; `holdfast admin bar` ends that too",
            groups_with_role.join(", ")
        ));
    }
    Ok(())
}

async fn list(nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let reply = nodes.ask(RolesRequest {}, async |mut node, request| node.roles(request).await);
    let subjects = reply.await?.subjects;
    let lines = match subjects.is_empty() {
        true => "no roles were granted".into(),
        false => Vec::from_iter(subjects.iter().map(text)).join("\n"),
    };
    output.result(lines, &json!({ "subjects": Vec::from_iter(subjects.iter().map(to_json)) }));
    Ok(())
}

fn text(Subject { name, roles, issuer, barred, .. }: &Subject) -> String {
    let roles = if roles.is_empty() { "no role".into() } else { roles.join(", ") };
    let bar = if *barred { " (barred)" } else { "" };
    format!("{name} ({}): {roles}{bar}", if issuer.is_empty() { "certificate" } else { issuer })
}

fn to_json(Subject { name, roles, issuer, barred, .. }: &Subject) -> Value {
    let mut value = json!({ "subject": name, "issuer": issuer, "roles": roles });
    if *barred {
        value["barred"] = json!(true);
    }
    value
}
