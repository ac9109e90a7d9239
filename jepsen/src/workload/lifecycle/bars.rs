//! Operators leave, and try their certificates at every node as soon as they are barred.

use super::{Lifecycle, Outcome, require, until};
use ops::cluster::{
    Cluster,
    admin::{OperatorFiles, connect, operator_tls},
    nodes::new_request_id,
    operator,
};
use proto::admin::{BarRequest, IdentityRequest, StatusRequest, admin_client::AdminClient};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::{task::JoinSet, time::timeout};
use tonic::{Code, transport::Channel};

/// The operator who leaves after the last backup.
const LAST: &str = "last-leaver";
/// Time for a node to admit or refuse a certificate.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

impl Lifecycle {
    /// Issues a certificate, bars it, and tries it.
    pub(super) async fn bar_new_operator(&self, number: u32) -> Outcome<Value> {
        let name = format!("leaver-{number}");
        let files = operator(&self.dir, &name)?;
        self.bar(&name).await?;
        let endpoints = self.operator().nodes().endpoints().to_vec();
        try_certificate(&files, endpoints).await
    }

    pub(super) async fn bar_after_backup(&self) -> Outcome<Value> {
        until(async || self.bar(LAST).await).await.map(|()| Value::Null)
    }

    async fn bar(&self, name: &str) -> Outcome {
        let call = |mut admin: AdminClient<Channel>| async move {
            let names = vec![name.to_owned()];
            admin.bar(BarRequest { names, only: String::new(), request_id: new_request_id() }).await
        };
        self.operator().ask(call).await?;
        Ok(())
    }
}

/// Tries the name whose bar only the journal had.
pub(super) async fn try_after_restore(restored: &Cluster) -> Outcome<Value> {
    let files = operator(restored.dir(), LAST)?;
    until(async || try_certificate(&files, restored.endpoints()).await).await
}

/// Counts the nodes that admit a certificate. Fails if no node decides.
async fn try_certificate(files: &OperatorFiles, endpoints: Vec<String>) -> Outcome<Value> {
    let (tls, mut attempts) = (operator_tls(files)?, JoinSet::new());
    for endpoint in endpoints {
        let tls = tls.clone();
        attempts.spawn(async move {
            answer_of(timeout(ANSWERS_WITHIN, connect(&endpoint, tls)).await.ok()?.ok()?).await
        });
    }
    let answers = attempts.join_all().await;
    let count = |code| answers.iter().filter(|answer| **answer == Some(code)).count();
    let (admitted, refused) = (count(Code::Ok), count(Code::PermissionDenied));
    require(admitted + refused > 0, "no node has decided about the certificate")?;
    Ok(json!({"admitted": admitted, "refused": refused}))
}

/// Returns `None` if the node is silent, or is in no cluster: a wiped node has neither bars nor data until it joins.
async fn answer_of(mut admin: AdminClient<Channel>) -> Option<Code> {
    if let Err(status) = timeout(ANSWERS_WITHIN, admin.identity(IdentityRequest {})).await.ok()? {
        return Some(status.code());
    }
    match timeout(ANSWERS_WITHIN, admin.status(StatusRequest::default())).await {
        Ok(Ok(status)) if status.get_ref().cluster.is_empty() => None,
        _ => Some(Code::Ok),
    }
}
