//! Turns the records of one wallet from a backup into an extract, which only the wallet's active members can decrypt.
//!
//! The caller sends the records in pages, and each page becomes one part. The leader of the wallet's group takes members
//! and erasure from its present state, never from the backup. The journal is a copy of that state, and a restore applies it.

use prost::Message;
use proto::admin::{ExtractWalletReply, ExtractWalletRequest};
use proto::peer::NoteTask;
use proto::peer::task_request::Task;
use types::layout::Reader;
use types::{Ciphertext, RecordId, Rejection, SignedHead, WalletId, tagged};

use super::AdminService;
use super::support::with_reason;
use crate::auth::operator::Operator;
use crate::context::check_owner;
use crate::error::{Result, ServiceError};
use crate::keys::cipher::WalletCipher;

const OTHER_HISTORY: &str = "the backup has changes of this wallet that are not in its present history, as after a restore \
     of an older backup; choose a backup from before those changes with `--backup`, or let the owner run \
     `holdfast wallet heal` on a device that has them";
const DOES_NOT_OPEN: &str = "the records open neither with the wallet's present data key nor with that of the backup, \
     whose epoch may be destroyed; choose a newer backup";

impl AdminService {
    /// Returns one part of an extract. The wallet's history shows the request before that.
    pub async fn extract_wallet(
        &self,
        operator: &Operator,
        mut request: ExtractWalletRequest,
    ) -> Result<ExtractWalletReply> {
        let (wallet, actor) = (WalletId::parse(&request.wallet)?, operator.actor());
        request.request_id = super::request_id(&request.request_id)?.as_bytes().to_vec();
        let request = bytes::Bytes::from(request.encode_to_vec());
        let here = self.extract_here(wallet, actor.clone(), &request);
        self.cx.at_wallet(wallet, &actor, Task::Extract(request.clone()), here).await
    }

    pub(crate) async fn extract_here(
        &self,
        wallet: WalletId,
        actor: String,
        request: &[u8],
    ) -> Result<ExtractWalletReply> {
        let ExtractWalletRequest { reason, request_id, head, data_key, page, .. } =
            Message::decode(request).map_err(|error| ServiceError::Malformed(error.to_string()))?;
        let head = SignedHead::from_stored(&head)?;
        let seq = head.head().seq;
        let action = with_reason(&format!("extract head {seq} from a backup"), &reason)?;

        let reader = self.cx.read(self.cx.group_of(&wallet)?).await?;
        check_owner(&reader, &wallet)?;
        let members = reader.membership(wallet)?.ok_or(Rejection::NotFound)?;
        if members.erased() {
            return Err(Rejection::Erased.into());
        }
        if reader.head_hash(wallet, seq)?.is_none_or(|row| row.hash != head.hash()) {
            return Err(ServiceError::Refused(OTHER_HISTORY.into()));
        }
        // A rotation only wraps the data key again. A wallet that a device has healed from nothing has a new one.
        let mut ciphers = vec![self.keys.cipher_of(&reader, wallet).await?];
        ciphers.extend(self.keys.open_cipher(wallet, &Ciphertext::from(data_key)).await.ok());
        let encrypt = move || {
            let members = Vec::from_iter(members.grantees().map(|state| &state.member));
            let envelopes = open_page(&ciphers, &page)?;
            Ok(crypto::extract::encrypt_part(&mut kms::rng(), &members, &head, &envelopes)?)
        };
        let part = self.cx.run_blocking(encrypt).await?;

        // The pages of one request share an entry.
        let id =
            tagged("holdfast/1 extract note", &[&request_id, actor.as_bytes(), action.as_bytes()]);
        let id = u64::from_be_bytes(std::array::from_fn(|at| id[at]));
        self.history.note_here(wallet, actor, NoteTask { id, action }).await?;
        Ok(ExtractWalletReply { part })
    }
}

/// Removes the outer encryption of the records in a page.
fn open_page(ciphers: &[WalletCipher], page: &[u8]) -> Result<Vec<Vec<u8>>> {
    let (mut page, mut envelopes) = (Reader::new("page of records", page), Vec::new());
    while page.remaining() > 0 {
        let id = RecordId::from_bytes(page.fixed("record id")?);
        let body = Ciphertext::from(page.sized("body")?.to_vec());
        let opened = ciphers.iter().find_map(|cipher| cipher.open_backed_up_record(&id, &body));
        envelopes.push(opened.ok_or_else(|| ServiceError::Refused(DOES_NOT_OPEN.into()))?);
    }
    Ok(envelopes)
}
