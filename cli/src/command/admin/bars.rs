//! `admin bar`, `admin unbar` and `admin bars`.

use super::Client;
use crate::{failure::Failure, output::Output};
use ops::backup::time_text;
use ops::cluster::nodes::{Nodes, new_request_id};
use proto::admin::{BarReply, BarRequest, BarredStaff, BarsRequest};
use serde_json::json;

#[derive(Debug, clap::Args)]
pub(super) struct BarArgs {
    /// The name in the person's certificate, and the subject of their login.
    #[arg(value_name = "NAME", required = true)]
    names: Vec<String>,
    /// Only this kind of credential. Default: both.
    #[arg(long, value_name = "KIND", value_parser = ["certificate", "login"])]
    only: Option<String>,
}

impl BarArgs {
    fn request(&self) -> BarRequest {
        let only = self.only.clone().unwrap_or_default();
        BarRequest { names: self.names.clone(), only, request_id: new_request_id() }
    }
}

pub(super) async fn bar(args: BarArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let call = async |mut node: Client, request| node.bar(request).await;
    let reply = nodes.ask_patiently(args.request(), call).await?;
    let outcome = if reply.changed { "barred" } else { "nothing changed: already barred" };
    show(outcome, &args, &reply, output);
    if args.only.is_none() && reply.kinds == ["login"] {
        output.warning("a login cannot bar certificates; if the person has one, repeat this with a certificate");
    }
    for name in &reply.unknown_names {
        output.warning(&format!(
            "the person may still have access: {name} has no stored role, and no recent request in the audit log; \
             check the spelling"
        ));
    }
    // A known name may be that of a certificate, while the person's login has another one.
    let are_known_logins = reply.kinds == ["login"] && reply.unknown_names.is_empty();
    if args.only.as_deref() != Some("certificate") && !are_known_logins {
        output.warning(
            "a login is barred only by the claim `sub` of its token, which is rarely the e-mail address or user name. \
             If the person has a login, find its subject at the provider, in `admin roles` or in the audit log; \
             `admin bar SUBJECT --only login` warns if the cluster does not know it",
        );
    }
    Ok(())
}

pub(super) async fn unbar(args: BarArgs, nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let call = async |mut node: Client, request| node.bars(request).await;
    let before = nodes.ask_patiently(BarsRequest {}, call).await?.bars;
    let call = async |mut node: Client, request| node.unbar(request).await;
    let reply = nodes.ask_patiently(args.request(), call).await?;
    let outcome = if reply.changed { "no longer barred" } else { "nothing changed: not barred" };
    show(outcome, &args, &reply, output);
    for name in &args.names {
        if reply.changed && before.iter().all(|bar| bar.name != *name) {
            output.warning(&format!("{name} had no bar; check the spelling with `admin bars`"));
        }
    }
    Ok(())
}

pub(super) async fn list(nodes: &Nodes, output: &Output) -> Result<(), Failure> {
    let call = async |mut node: Client, request| node.bars(request).await;
    let (mut lines, mut values) = (Vec::new(), Vec::new());
    for BarredStaff { name, kind, by, time_ms } in nodes.ask(BarsRequest {}, call).await?.bars {
        lines.push(format!("{name} ({kind}): barred by {by} at {}", time_text(time_ms)));
        values.push(json!({ "name": name, "kind": kind, "by": by, "time_ms": time_ms }));
    }
    let text = if lines.is_empty() { "no staff are barred".into() } else { lines.join("\n") };
    output.result(text, &json!({ "bars": values }));
    Ok(())
}

fn show(outcome: &str, args: &BarArgs, reply: &BarReply, output: &Output) {
    let BarReply { changed, kinds, unknown_names, unconfirmed_nodes } = reply;
    output.result(
        format!("{outcome}: {} ({})", args.names.join(", "), kinds.join(" and ")),
        &json!({
            "names": args.names, "kinds": kinds, "changed": changed,
            "unknown_names": unknown_names, "unconfirmed_nodes": unconfirmed_nodes,
        }),
    );
    for node in unconfirmed_nodes {
        output.warning(&format!(
            "node {node} has not confirmed this. Until it is back, it goes by the old bars for the commands that \
             need no majority, and refuses all others"
        ));
    }
}
