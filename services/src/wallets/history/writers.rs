//! Names the members that wrote records. An envelope has no signature, so only the history of its push tells.

use bytes::Bytes;
use crypto::Session;
use proto::peer::WritersTask;
use proto::peer::task_request::Task;
use proto::v1::{WritersReply, WritersRequest};
use store::Reader;
use types::{HeadHash, MemberId, RecordId, WalletId};

use super::History;
use crate::error::{Result, ServiceError};
use crate::keys::cipher::WalletCipher;

const RECORDS_MAX: usize = 512;

impl History {
    /// Names the writers of records for a member of their wallet.
    pub async fn writers(
        &self,
        session: &Session,
        request: WritersRequest,
    ) -> Result<WritersReply> {
        let wallet = WalletId::parse(&request.wallet)?;
        self.cx.readable_group(session, &wallet)?;
        if request.records.len() > RECORDS_MAX {
            return Err(ServiceError::TooLarge(format!(
                "name at most {RECORDS_MAX} records at once"
            )));
        }
        let member = session.member.as_bytes().to_vec().into();
        let task = WritersTask { member, records: request.records };
        let here = self.writers_here(wallet, task.clone());
        self.cx.at_wallet(wallet, "", Task::Writers(task), here).await
    }

    pub(crate) async fn writers_here(
        &self,
        wallet: WalletId,
        task: WritersTask,
    ) -> Result<WritersReply> {
        let reader = self.cx.read(self.cx.group_of(&wallet)?).await?;
        let cipher = self.keys.cipher_for(&reader, wallet, MemberId::parse(&task.member)?).await?;
        let list = move || {
            let members =
                task.records.iter().map(|record| writer(&reader, &cipher, wallet, record));
            Ok(WritersReply { members: members.collect::<Result<_>>()? })
        };
        self.cx.run_blocking(list).await
    }
}

/// Empty if the record is missing, or older than format level 6.
fn writer(
    reader: &Reader,
    cipher: &WalletCipher,
    wallet: WalletId,
    record: &[u8],
) -> Result<Bytes> {
    let Some(entry) = reader.entry(wallet, RecordId::parse(record)?)? else {
        return Ok(Bytes::new());
    };
    let Some(encrypted) = reader.push_activity(wallet, entry.seq)? else { return Ok(Bytes::new()) };
    // Only the place of the leaf depends on the head.
    let (activity, _) = cipher.open_activity(&encrypted, entry.seq, &HeadHash::ZERO)?;
    let member = activity.actor.strip_prefix("member ").and_then(|id| hex::decode(id).ok());
    Ok(member.unwrap_or_default().into())
}
