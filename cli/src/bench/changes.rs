//! The workload `changes`: linearizable pulls that return changed records.
//!
//! A device gets a change only once, because it stores it. So each client here asks as other programs do, with an exported
//! session, and always from the head before the change. It counts the records that arrive and does not decrypt them.

use super::{
    BenchOptions,
    target::{Access, CLIENTS_AT_ONCE, Measured, Target, prepare},
    workloads::Content,
};
use crate::failure::Failure;
use client::{ClientError, Endpoint, ExportedSession, Settings, SharedWallet, tls::Trust};
use proto::v1::{PullRequest, pull_reply::Part, wallets_client::WalletsClient};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tonic::{Request, transport::Channel};

const PULL: &str = "/holdfast.v1.Wallets/Pull";
const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// A session is renewed when it has less time left.
const SESSION_LEFT_S: u64 = 120;
/// Number of links of a new wallet: the genesis and the first rotation.
const LINKS: u32 = 2;

pub(super) async fn changes(target: &Target, options: &BenchOptions) -> Result<Measured, Failure> {
    let content = Content::of(options);
    let reader = |n| Reader::new(target.access.clone(), content, n);
    let readers = prepare(CLIENTS_AT_ONCE, options.clients as usize, reader).await?;
    let pull = |mut reader: Reader| async move {
        reader.pull().await?;
        Ok(reader)
    };
    target.measure(options, readers, pull).await
}

/// A program with an exported session.
struct Reader {
    settings: Settings,
    wallet: SharedWallet,
    session: ExportedSession,
    node: WalletsClient<Channel>,
    request: PullRequest,
    /// Number of records that a pull returns.
    records: u32,
}

impl Reader {
    async fn new(access: Access, content: Content, n: usize) -> Result<Reader, Failure> {
        let settings = access.settings.clone();
        let wallet = content.wallet(access, n).await?;
        let before = wallet.summary()?;
        content.push_changes(&wallet).await?;
        let mut reader = Reader {
            session: wallet.session().await?,
            node: connect(&settings, &settings.endpoints[0])?,
            request: PullRequest {
                wallet: before.wallet.as_bytes().to_vec().into(),
                seq: before.seq,
                head: before.head.as_bytes().to_vec().into(),
                links: LINKS,
                at_least: false,
            },
            records: content.changing,
            settings,
            wallet,
        };
        // The first pull learns the leader, which devices ask too. The second connects to it.
        reader.pull().await?;
        reader.pull().await?;
        Ok(reader)
    }

    async fn pull(&mut self) -> Result<(), Failure> {
        let now_s = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_secs());
        if self.session.expires_s < now_s + SESSION_LEFT_S {
            self.session = self.wallet.session().await?;
        }
        let mut request = Request::new(self.request.clone());
        let proof = self.session.proof("POST", PULL)?;
        for (name, value) in
            [("authorization", format!("DPoP {}", self.session.token)), ("dpop", proof)]
        {
            let value = value.parse().map_err(|_| Failure::refused(format!("invalid {name}")))?;
            request.metadata_mut().insert(name, value);
        }
        let (mut frames, mut records) = (self.node.pull(request).await?.into_inner(), 0);
        let mut leader = String::new();
        while let Some(frame) = frames.message().await? {
            match frame.part {
                Some(Part::Envelope(_)) => records += 1,
                Some(Part::End(end)) => leader = end.leader,
                _ => {}
            }
        }
        if self.settings.endpoints.contains(&leader) {
            self.node = connect(&self.settings, &leader)?;
        }
        if records != self.records {
            let expected = self.records;
            let text = format!("a pull returned {records} of {expected} changed records");
            return Err(Failure::integrity(text));
        }
        Ok(())
    }
}

fn connect(settings: &Settings, endpoint: &str) -> Result<WalletsClient<Channel>, Failure> {
    let trust = Trust::from_pem(settings.ca_pem.as_bytes()).map_err(ClientError::from)?;
    let endpoint = Endpoint::parse(endpoint).map_err(ClientError::from)?;
    let channel = trust.channel(&endpoint, CONNECT_WITHIN).map_err(ClientError::from)?;
    Ok(WalletsClient::new(channel).max_decoding_message_size(types::limits::PUSH_MAX))
}
