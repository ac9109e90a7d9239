//! Transactions: reads and writes on the latest head, all or nothing.

use std::sync::Arc;

use async_trait::async_trait;
use client::TransactionError;

use crate::error::{CallbackError, Result, SdkError, in_doubt, parse};
use crate::key_value::{KeyValueEntry, KeyValuePage, of_write, page_size};
use crate::records::{Record, RecordInfo};
use crate::wallet::{SharedWallet, on_runtime};

/// The code of a transaction. It runs again after a conflict, and an exception in it commits nothing.
#[cfg_attr(not(target_family = "wasm"), uniffi::export(callback_interface))]
#[async_trait]
pub trait TransactionBody: Send + Sync {
    async fn run(&self, transaction: Arc<Transaction>) -> Result<(), CallbackError>;
}

/// One attempt of a transaction. Its reads see its own writes.
#[derive(Clone)]
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct Transaction(pub(crate) client::Transaction);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl Transaction {
    pub fn get(&self, name: String) -> Result<Option<Record>, SdkError> {
        Ok(self.0.get(&name)?.map(Into::into))
    }

    /// The record with its conflicts, and its version at the head.
    pub fn info(&self, name: String) -> Result<Option<RecordInfo>, SdkError> {
        Ok(self.0.info(&name)?.map(Into::into))
    }

    pub fn list(&self) -> Result<Vec<Record>, SdkError> {
        Ok(self.0.list()?.into_iter().map(Into::into).collect())
    }

    /// Keeps the conflicts of the record that it replaces. `settle` ends them.
    pub fn put(&self, record: Record) -> Result<(), SdkError> {
        Ok(self.0.put(record.try_into()?)?)
    }

    /// Returns whether there was such a record.
    pub fn delete(&self, name: String) -> Result<bool, SdkError> {
        Ok(self.0.delete(&name)?)
    }

    /// Ends the conflicts of a record. Keeps its value, or takes the conflict with this number from 1.
    pub fn settle(&self, name: String, take: Option<u32>) -> Result<(), SdkError> {
        Ok(self.0.settle(&name, take.map(|take| take as usize))?)
    }

    /// The number of the head that this attempt reads.
    pub fn seq(&self) -> Result<u64, SdkError> {
        Ok(self.0.seq()?)
    }

    pub fn key_value(&self) -> KeyValueTransaction {
        KeyValueTransaction(self.0.key_value())
    }
}

/// The calls of `KeyValue` inside a transaction.
#[cfg_attr(not(target_family = "wasm"), derive(uniffi::Object))]
pub struct KeyValueTransaction(client::KeyValueTransaction);

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl KeyValueTransaction {
    pub fn get(&self, name: String) -> Result<Option<KeyValueEntry>, SdkError> {
        Ok(self.0.get(&name)?.map(Into::into))
    }

    pub fn list(
        &self,
        prefix: String,
        after: Option<String>,
        limit: Option<u32>,
    ) -> Result<KeyValuePage, SdkError> {
        Ok(self.0.list(&prefix, after.as_deref(), page_size(limit))?.into())
    }

    pub fn put(&self, name: String, value: Vec<u8>) -> Result<String, SdkError> {
        Ok(self.0.put(&name, value).map_err(of_write)?.to_string())
    }

    pub fn put_if(
        &self,
        name: String,
        value: Vec<u8>,
        expected: Option<String>,
    ) -> Result<String, SdkError> {
        let expected = expected.as_deref().map(parse).transpose()?;
        Ok(self.0.put_if(&name, value, expected).map_err(of_write)?.to_string())
    }

    pub fn delete(&self, name: String) -> Result<bool, SdkError> {
        self.0.delete(&name).map_err(of_write)
    }

    pub fn delete_if(&self, name: String, expected: String) -> Result<(), SdkError> {
        self.0.delete_if(&name, parse(&expected)?).map_err(of_write)
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Commits the writes of `body`, or none. If the outcome is unknown, the error has a `doubt`.
    pub async fn transact(&self, body: Box<dyn TransactionBody>) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| {
            let attempt = |transaction| body.run(Arc::new(Transaction(transaction)));
            wallet.transact_async(attempt).await.map_err(of_transaction)?
        })
    }

    /// Like `transact`, and resolves an unknown outcome itself, until the deadline.
    pub async fn update(&self, body: Box<dyn TransactionBody>) -> Result<(), SdkError> {
        on_runtime!(self, |wallet| {
            let attempt = |transaction| body.run(Arc::new(Transaction(transaction)));
            wallet.update_async(attempt).await.map_err(of_transaction)?
        })
    }

    /// Whether the write with this doubt was committed. The answer is final.
    pub async fn resolve(&self, doubt: String) -> Result<bool, SdkError> {
        let doubt = parse::<client::Doubt>(&doubt)?;
        on_runtime!(self, |wallet| wallet.resolve(&doubt).await?)
    }
}

fn of_transaction(error: TransactionError<CallbackError>) -> SdkError {
    match error {
        TransactionError::Aborted(error) => error.into(),
        TransactionError::Failed(error) => error.into(),
        TransactionError::Unknown(ref doubt) => in_doubt(doubt, &error),
    }
}
