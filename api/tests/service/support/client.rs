//! Test clients: sessions, proofs, and gRPC clients of one node's routes.

use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use crypto::es256::SoftwareKey;
use crypto::{MemberKeys, SoftwareMember, dpop, sign_challenge};
use futures::TryStreamExt;
use proto::admin::admin_client::AdminClient;
use proto::v1::approvals_client::ApprovalsClient;
use proto::v1::devices_client::DevicesClient;
use proto::v1::pull_reply::Part;
use proto::v1::recovery_client::RecoveryClient;
use proto::v1::wallets_client::WalletsClient;
use proto::v1::{
    ChallengeReply, ChallengeRequest, CreateRequest, LinksRequest, OpenMailboxRequest,
    OpenSessionRequest, PullReply, PullRequest, PushReply, PushRequest, Session, SignedLink,
};
use rand::SeedableRng;
use rand::rngs::StdRng;
use services::RequestLimits;
use tonic::{Request, Status, Streaming};
use types::{Challenge, ChallengeUse, ClusterId, Commit, RecordId, Suite, WalletId};

use super::cluster::{Cluster, Member};
use super::code;
use super::owner::{Change, Owner};

pub const PULL: &str = "/holdfast.v1.Wallets/Pull";
pub const WATCH: &str = "/holdfast.v1.Wallets/Watch";
pub const LINKS: &str = "/holdfast.v1.Devices/Links";

/// A random number generator with another seed for each call.
pub fn new_rng() -> StdRng {
    static CALLS: AtomicU64 = AtomicU64::new(1000);
    StdRng::seed_from_u64(CALLS.fetch_add(1, Ordering::Relaxed))
}

/// A key for a session.
pub fn new_key() -> SoftwareKey {
    SoftwareKey::generate(&mut new_rng())
}

/// A session and its key.
pub struct Held {
    pub session: Session,
    pub key: SoftwareKey,
}

impl Cluster {
    /// Starts one node with a wallet, and opens a session for the wallet's phone.
    pub async fn with_wallet() -> (Self, Owner, Held) {
        Self::limited_with_wallet(|_| {}).await
    }

    /// As [`Cluster::with_wallet`], with other limits.
    pub async fn limited_with_wallet(
        change: impl FnOnce(&mut RequestLimits),
    ) -> (Self, Owner, Held) {
        let (cluster, owner) = (Self::limited(change).await, Owner::new(1));
        cluster.create(&owner.first).await.unwrap();
        let session = cluster.open(owner.wallet(), &owner.phone).await.unwrap();
        (cluster, owner, session)
    }
}

impl Member {
    pub fn wallets(&self) -> WalletsClient<Router> {
        WalletsClient::new(self.routes.clone())
            .max_decoding_message_size(16 << 20)
            .max_encoding_message_size(16 << 20)
    }

    pub fn devices(&self) -> DevicesClient<Router> {
        DevicesClient::new(self.routes.clone())
    }

    pub fn recovery(&self) -> RecoveryClient<Router> {
        RecoveryClient::new(self.routes.clone())
    }

    pub fn admin(&self) -> AdminClient<Router> {
        AdminClient::new(self.routes.clone())
    }

    pub async fn create(&self, commit: &Commit) -> Result<PushReply, Status> {
        let request =
            CreateRequest { commit: Some(commit.into()), registration_token: String::new() };
        Ok(self.wallets().create(request).await?.into_inner())
    }

    pub async fn push(&self, commit: &Commit) -> Result<PushReply, Status> {
        let request = PushRequest { receipt: false, commit: Some(commit.into()) };
        Ok(self.wallets().push(request).await?.into_inner())
    }

    /// Pushes a new record, and returns its id.
    pub async fn add_record(&self, owner: &mut Owner, data: &[u8]) -> RecordId {
        let id = owner.record();
        self.push(&owner.put(id, data)).await.unwrap();
        id
    }

    /// Pushes a new device, and returns its keys.
    pub async fn add_device(&self, owner: &mut Owner) -> SoftwareMember {
        let device = owner.device();
        self.push(&owner.change(Change::add(&device))).await.unwrap();
        device
    }

    pub async fn challenge(&self) -> ChallengeReply {
        self.devices().challenge(ChallengeRequest {}).await.unwrap().into_inner()
    }

    /// Opens a session for a device.
    pub async fn open(&self, wallet: WalletId, keys: &dyn MemberKeys) -> Result<Held, Status> {
        let key = new_key();
        self.exchange(self.answer(wallet, keys, &key).await, key).await
    }

    /// Answers a new challenge of this node for a session with this key.
    pub async fn answer(
        &self,
        wallet: WalletId,
        keys: &dyn MemberKeys,
        key: &SoftwareKey,
    ) -> (Vec<u8>, Vec<u8>) {
        sign_invitation(&self.challenge().await, ChallengeUse::Session, wallet, keys, key)
    }

    /// Exchanges a signed challenge for a session.
    pub async fn exchange(
        &self,
        (challenge, signature): (Vec<u8>, Vec<u8>),
        key: SoftwareKey,
    ) -> Result<Held, Status> {
        let request =
            OpenSessionRequest { challenge: challenge.into(), signature: signature.into() };
        let session = self.devices().open_session(request).await?.into_inner();
        Ok(Held { session, key })
    }

    /// All parts of a pull of the whole wallet.
    pub async fn pull(&self, held: &Held) -> Result<Vec<Part>, Status> {
        self.pull_since(held, pull_all(held)).await
    }

    /// All parts of a pull.
    pub async fn pull_since(&self, held: &Held, request: PullRequest) -> Result<Vec<Part>, Status> {
        let frames = self.begin_pull(held, request).await?;
        frames.map_ok(|frame| frame.part.unwrap()).try_collect().await
    }

    pub async fn begin_pull(
        &self,
        held: &Held,
        request: PullRequest,
    ) -> Result<Streaming<PullReply>, Status> {
        Ok(self.wallets().pull(self.with_session(held, PULL, request)).await?.into_inner())
    }

    /// Watches the whole wallet.
    pub async fn watch(&self, held: &Held) -> Result<Streaming<PullReply>, Status> {
        let request = self.with_session(held, WATCH, pull_all(held));
        Ok(self.wallets().watch(request).await?.into_inner())
    }

    /// Links from this number on.
    pub async fn links(&self, held: &Held, from: u32) -> Result<Vec<SignedLink>, Status> {
        let message = LinksRequest { wallet: held.session.wallet.clone(), from };
        let request = self.with_session(held, LINKS, message);
        self.devices().links(request).await?.into_inner().try_collect().await
    }

    /// Begins a pairing, and returns the code of the response.
    pub async fn open_mailbox(&self, held: &Held, mailbox: u8) -> String {
        let mailbox = vec![mailbox; 16].into();
        let request = OpenMailboxRequest { mailbox, message: vec![0].into(), by_digits: false };
        let request = self.with_session(held, "/holdfast.v1.Approvals/Open", request);
        code(ApprovalsClient::new(self.routes.clone()).open(request).await)
    }

    /// A request to a method, with token and proof.
    pub fn with_session<T>(&self, held: &Held, path: &str, message: T) -> Request<T> {
        held.with_proof(&held.proof("POST", path, self.now_s()), message)
    }
}

impl Held {
    /// A proof for one request.
    pub fn proof(&self, method: &str, uri: &str, now_s: u64) -> String {
        let request = dpop::Request { method, uri, token: &self.session.token };
        dpop::build(&mut new_rng(), &self.key, &request, now_s).unwrap()
    }

    /// A request with this proof.
    pub fn with_proof<T>(&self, proof: &str, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let token = format!("DPoP {}", self.session.token);
        request.metadata_mut().insert("authorization", token.parse().unwrap());
        request.metadata_mut().insert("dpop", proof.parse().unwrap());
        request
    }
}

/// Builds and signs the challenge of an invitation.
pub fn sign_invitation(
    invitation: &ChallengeReply,
    usage: ChallengeUse,
    wallet: WalletId,
    keys: &dyn MemberKeys,
    ephemeral: &SoftwareKey,
) -> (Vec<u8>, Vec<u8>) {
    let challenge = Challenge {
        suite: Suite::P256,
        usage,
        cluster: ClusterId::parse(&invitation.cluster).unwrap(),
        wallet,
        member: keys.id(),
        nonce: invitation.nonce.as_ref().try_into().unwrap(),
        ephemeral: *ephemeral.public(),
        expires_s: invitation.expires,
    };
    sign(&challenge, keys)
}

/// Signs a challenge.
pub fn sign(challenge: &Challenge, keys: &dyn MemberKeys) -> (Vec<u8>, Vec<u8>) {
    let signature = sign_challenge(&mut new_rng(), keys, challenge).unwrap();
    (challenge.encode(), signature.signature.to_vec())
}

/// A pull of the session's whole wallet.
pub fn pull_all(held: &Held) -> PullRequest {
    PullRequest { wallet: held.session.wallet.clone(), ..PullRequest::default() }
}
