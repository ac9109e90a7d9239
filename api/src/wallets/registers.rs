//! Reads and changes registers, from any node.
//!
//! A change reads a linearizable state, decides, and swaps. If another change came first, it decides again.

use raft::OperationId;
use seal::Session;
use store::Caller;
use store::command::SystemCommand;
use store::formats::REGISTER_LEVEL;
use store::rows::{Register, Retention};
use types::{GroupId, RegisterId, RequestId, Secret, tagged};

use super::{WalletService, session::check_reader};
use crate::error::{Result, ServiceError};

const HOUR_S: u64 = 3600;

/// The id of the register for a purpose and a subject.
pub(super) fn register_id(purpose: &str, subject: &[u8]) -> RegisterId {
    RegisterId::from_bytes(tagged("holdfast/1 register", &[purpose.as_bytes(), &[0], subject]))
}

/// A register as it was read.
pub(super) struct Loaded {
    id: RegisterId,
    version: u64,
    pub(super) is_permanent: bool,
    /// Empty if the register does not exist.
    pub(super) value: Secret,
}

impl WalletService {
    /// Reads the permanent register with this id, or else the temporary one.
    pub(super) async fn load(&self, id: RegisterId) -> Result<Loaded> {
        self.check_serving()?;
        self.node.require_level(REGISTER_LEVEL).await?;
        let reader = self.read(GroupId::PUBLIC).await?;
        let permanent = reader.register(id)?;
        let is_permanent = permanent.is_some();
        let (version, value) = match permanent.or(reader.temporary_register(id)?) {
            Some(Register { version, value, .. }) => {
                (version, self.keyring.open_register(id, version, value.as_bytes())?)
            }
            None => (0, Secret::new(Vec::new())),
        };
        Ok(Loaded { id, version, is_permanent, value })
    }

    /// Replaces the value. Returns false if the register has changed since it was read.
    pub(super) async fn swap(
        &self,
        old: &Loaded,
        value: &[u8],
        retention: Retention,
    ) -> Result<bool> {
        if self.node.disk_is_low() {
            return Err(ServiceError::DiskFull);
        }
        let (id, version) = (old.id, old.version.saturating_add(1));
        let value = self.keyring.seal_register(&mut rand::rng(), id, version, value)?.into();
        // The version prevents a second effect, so a swap needs no request id.
        let operation = OperationId { caller: Caller::named("register"), request: RequestId::ZERO };
        let swap = SystemCommand::Swap(Register { id, version, value }, retention);
        match self.node.submit(GroupId::PUBLIC, operation, swap).await? {
            Ok(_) => Ok(true),
            Err(rejection) if rejection.code() == "conflict" => Ok(false),
            Err(rejection) => Err(rejection.into()),
        }
    }

    /// Checks that the member of a session is active, and counts one of the actions that its wallet has per hour.
    /// Repeating the action for the same subject does not count.
    pub(super) async fn count_action(
        &self,
        session: &Session,
        what: &'static str,
        subject: &[u8; 16],
        limit: usize,
    ) -> Result<()> {
        check_reader(self.members_of(session.wallet).await?, session.member)?;
        let id = register_id(what, session.wallet.as_bytes());
        loop {
            let (old, now_s) = (self.load(id).await?, self.clock.now_s());
            // Each action is its time, big-endian, and its subject.
            let mut actions = old.value.expose().as_chunks::<24>().0.to_vec();
            actions.retain(|action| action[..8] > now_s.saturating_sub(HOUR_S).to_be_bytes()[..]);
            if actions.iter().any(|action| action.ends_with(subject)) {
                return Ok(());
            }
            if actions.len() >= limit {
                return Err(ServiceError::TooOften { what, limit });
            }
            let actions = [actions.as_flattened(), &now_s.to_be_bytes(), subject].concat();
            if self.swap(&old, &actions, Retention::Temporary).await? {
                return Ok(());
            }
        }
    }
}
