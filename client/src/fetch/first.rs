//! The first pull, which opens a session in the same request.
//!
//! The device signs the channel binding of its connection instead of a nonce, and gets an ordinary session. So it signs
//! once for each session, however often it reconnects. After a failure that may pass, it answers a challenge instead.

use std::sync::Arc;
use std::time::Duration;

use crypto::{MemberKeys, es256::SoftwareKey};
use proto::{convert::detail_of, v1};
use sync::{random::rng, verify::Received};
use tonic::{Request, Status};
use types::prefer::Prefer;
use types::{Challenge, ChallengeUse, ClusterId, Suite, WalletId};

use super::{download::Download, within};
use crate::client::{Client, Reply};
use crate::endpoint::NodeIndex;
use crate::error::{ClientError, Result};
use crate::keys::Signer;
use crate::methods::{Read, grpc};
use crate::retry::Failure;
use crate::runtime::{sleep, timeout};
use crate::session::{Session, sensitive};
use crate::transport::Channel;

const TAG: &str = "holdfast/1 connection";
/// Nodes accept a signed binding for a minute after the handshake. The rest is for a slow key.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(30);

struct Connected {
    node: NodeIndex,
    channel: Channel,
    binding: [u8; 32],
}

impl Reply for Connected {}

/// Opens a session of a device. Also returns the pull, unless the session needed a challenge.
pub(crate) async fn open_and_pull(
    client: &Client,
    device: &Signer,
    wallet: WalletId,
    request: v1::PullRequest,
    prefer: Prefer,
) -> Result<(Session, Option<Received>)> {
    let (attempt, deadline) = (client.deadlines.attempt, client.deadline());
    let Connected { node, channel, binding } = connect(client, &wallet).await?;
    let key = Arc::new(SoftwareKey::generate(&mut rng()));
    let challenge = Challenge {
        suite: Suite::P256,
        usage: ChallengeUse::Session,
        // The binding stands for the cluster and the time.
        cluster: ClusterId::from_bytes([0; 16]),
        expires_s: 0,
        wallet,
        member: device.id(),
        nonce: binding,
        ephemeral: *key.public(),
    };
    let mut signed = challenge.encode();
    signed.extend(device.signature(TAG, &signed, deadline.left()).await?.signature);

    let pull = async {
        let (mut download, mut request) =
            Download::begin(client, wallet, Request::new(request), prefer);
        request.metadata_mut().insert("holdfast-open", sensitive(&hex::encode(signed))?);
        let reply = grpc::stream(channel.clone(), Read::Pull.path(), request).await?;
        let session = Session::from_headers(reply.metadata(), wallet, key)?;
        client.note_date(reply.metadata());
        session.keep_pass(binding, reply.metadata());
        Ok((session, download.receive(&mut reply.into_inner()).await?))
    };
    let pull = client.nodes().monitor_read(node, 0, Box::pin(pull));
    let status = match deadline.scope(within(attempt, pull)).await {
        Ok(Ok((session, received))) => {
            client.nodes().answered(node, Some(&wallet), received.leader());
            return Ok((session, Some(received?)));
        }
        Ok(Err(status)) | Err(status) => status,
    };
    // An older node misses the token. A node behind a proxy that ends TLS sees another binding.
    if detail_of(&status).is_some_and(|it| matches!(&*it.code, "session" | "unimplemented")) {
        // So does any node if the connection was replaced meanwhile.
        if let Some(now) = channel.binding(Duration::MAX)
            && timeout(deadline.left(), now).await.and_then(Result::ok) == Some(binding)
        {
            client.require_challenges();
        }
    } else {
        match Failure::of(&status).map_err(ClientError::from) {
            Ok(failure) => {
                client.fail_over(node, Some(&wallet), &failure);
                if failure.wait >= deadline.left() {
                    return Err(deadline.not_done(failure.why));
                }
                sleep(failure.wait).await;
            }
            Err(error) if error.is_unauthenticated() => {}
            Err(error) => return Err(error),
        }
    }
    let key = SoftwareKey::generate(&mut rng());
    Ok((deadline.scope(client.open_session(device, wallet, key)).await?, None))
}

async fn connect(client: &Client, wallet: &WalletId) -> Result<Connected> {
    let connected = client.call(Some(wallet), |node| {
        let channel = client.methods.channel(node);
        Box::pin(async move {
            let unbound = || Status::unavailable("the transport has no binding for this node");
            let channel = channel.ok_or_else(grpc::retired)?;
            let binding = channel.binding(CONNECTION_AGE_MAX).ok_or_else(unbound)?.await?;
            Ok(Connected { node, channel, binding })
        })
    });
    connected.await
}
