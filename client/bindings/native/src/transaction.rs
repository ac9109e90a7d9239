//! Transactions: reads and writes on the latest head, all or nothing.

use std::sync::Arc;

use async_trait::async_trait;
use client::TransactionError;

use crate::error::{CallbackError, Result, SdkError, parse};
use crate::platform::run;
use crate::records::Record;
use crate::wallet::SharedWallet;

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

    pub fn list(&self) -> Result<Vec<Record>, SdkError> {
        Ok(self.0.list()?.into_iter().map(Into::into).collect())
    }

    pub fn put(&self, record: Record) -> Result<(), SdkError> {
        Ok(self.0.put(record.try_into()?)?)
    }

    /// Returns whether there was such a record.
    pub fn delete(&self, name: String) -> Result<bool, SdkError> {
        Ok(self.0.delete(&name)?)
    }

    /// The number of the head that this attempt reads.
    pub fn seq(&self) -> Result<u64, SdkError> {
        Ok(self.0.seq()?)
    }
}

#[cfg_attr(not(target_family = "wasm"), uniffi::export)]
impl SharedWallet {
    /// Commits the writes of `body`, or none. If the outcome is unknown, the error has a `doubt`.
    pub async fn transact(&self, body: Box<dyn TransactionBody>) -> Result<(), SdkError> {
        let shared = self.0.clone();
        run(async move {
            let attempt = |transaction| body.run(Arc::new(Transaction(transaction)));
            shared.transact_async(attempt).await.map_err(|error| {
                let reason = error.to_string();
                match error {
                    TransactionError::Aborted(error) => error.into(),
                    TransactionError::Failed(error) => error.into(),
                    TransactionError::Unknown(doubt) => {
                        let (code, doubt) = ("unknown_outcome".into(), Some(doubt.to_string()));
                        SdkError::Unavailable { code, reason, doubt }
                    }
                }
            })
        })
        .await
    }

    /// Whether the transaction with this doubt was committed. The answer is final.
    pub async fn resolve(&self, doubt: String) -> Result<bool, SdkError> {
        let (shared, doubt) = (self.0.clone(), parse::<client::Doubt>(&doubt)?);
        run(async move { Ok(shared.resolve(&doubt).await?) }).await
    }
}
