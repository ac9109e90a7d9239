//! The users and the escrow in PostgreSQL. They hold no record, and no secret in clear.
//!
//! Every change is one statement, so one pipelined connection serves all requests. The connection has no TLS.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use client::{UserRow, UserStore, external::BoxFuture, store::StoreError};
use tokio::{sync::Mutex, time::timeout};
use tokio_postgres::{Client, Config, NoTls, Row, types::ToSql};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The connection runs its statements in order, so one that waits delays all users.
const SESSION: &str = "SET lock_timeout = '250ms'; SET statement_timeout = '2s'";

/// The lock lets replicas start at the same time.
const SCHEMA: &str = "
    SET LOCAL lock_timeout = 0;
    SELECT pg_advisory_xact_lock(hashtext('users'));
    CREATE TABLE IF NOT EXISTS users (
        name       text PRIMARY KEY,
        revision   bigint NOT NULL,
        is_created boolean NOT NULL,
        key_id     text NOT NULL,
        state      bytea NOT NULL,
        code       bytea
    );
    CREATE TABLE IF NOT EXISTS escrow (wallet text PRIMARY KEY, code bytea NOT NULL)";

pub(crate) struct Database {
    config: Config,
    connection: Mutex<Option<Arc<Client>>>,
}

/// A table with one column for the whole row would do too.
impl UserStore for Database {
    fn read<'a>(&'a self, user: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, StoreError>> {
        Box::pin(async { Ok(self.get(user).await?.as_ref().map(UserRow::encode)) })
    }

    fn swap<'a>(
        &'a self,
        user: &'a str,
        old: Option<&'a [u8]>,
        new: &'a [u8],
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(async move {
            let sql = match old {
                None => "INSERT INTO users VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING RETURNING name",
                Some(_) => "UPDATE users SET (revision, is_created, key_id, state, code) = ($2, $3, $4, $5, $6)
                    WHERE name = $1 AND (revision, is_created, key_id, state) = ($7, $8, $9, $10)
                    AND code IS NOT DISTINCT FROM $11 RETURNING name",
            };
            let rows = [Some(UserRow::parse(new)?), old.map(UserRow::parse).transpose()?];
            let mut values: Vec<&(dyn ToSql + Sync)> = vec![&user];
            for UserRow { revision, is_created, key_id, state, code } in rows.iter().flatten() {
                values.extend_from_slice(&[revision, is_created, key_id, state, code]);
            }
            Ok(self.query(sql, &values).await?.is_some())
        })
    }
}

impl Database {
    pub(crate) async fn open(url: &str) -> Result<Self> {
        let config = url.parse().context("read the URL of the database")?;
        let database = Self { config, connection: Mutex::default() };
        database.call(|client| async move { client.batch_execute(SCHEMA).await }).await?;
        Ok(database)
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Option<UserRow>> {
        self.query("SELECT * FROM users WHERE name = $1", &[&name]).await?.map(user).transpose()
    }

    /// The next user, in the order of names.
    pub(crate) async fn next_name(&self, name: &str) -> Result<Option<String>> {
        let sql = "SELECT name FROM users WHERE name > $1 ORDER BY name LIMIT 1";
        Ok(self.query(sql, &[&name]).await?.map(|row| row.get(0)))
    }

    pub(crate) async fn escrow_code(&self, wallet: &str, code: &[u8]) -> Result<()> {
        let sql = "INSERT INTO escrow VALUES ($1, $2) ON CONFLICT (wallet) DO UPDATE SET code = $2";
        self.query(sql, &[&wallet, &code]).await.map(drop)
    }

    pub(crate) async fn escrowed_code(&self, wallet: &str) -> Result<Option<Vec<u8>>> {
        let sql = "SELECT code FROM escrow WHERE wallet = $1";
        Ok(self.query(sql, &[&wallet]).await?.map(|row| row.get(0)))
    }

    pub(crate) async fn wallet_of(&self, name: &str) -> Result<String> {
        let row = self.get(name).await?.context("no user has this name")?;
        Ok(row.saved_state()?.wallet().to_string())
    }

    /// Deletes a user and the escrowed code. Returns `false` if the row was replaced or confirmed.
    pub(crate) async fn delete(&self, name: &str, row: &UserRow) -> Result<bool> {
        let sql = "WITH
            gone AS (DELETE FROM users WHERE name = $1 AND revision = $2 AND is_created = $3 RETURNING name),
            code AS (DELETE FROM escrow WHERE wallet = $4 AND EXISTS (SELECT FROM gone))
            SELECT name FROM gone";
        let wallet = row.saved_state()?.wallet().to_string();
        Ok(self.query(sql, &[&name, &row.revision, &row.is_created, &wallet]).await?.is_some())
    }

    async fn query(&self, sql: &str, values: &[&(dyn ToSql + Sync)]) -> Result<Option<Row>> {
        self.call(|client| async move { client.query_opt(sql, values).await }).await
    }

    async fn call<T, F>(&self, work: impl FnOnce(Arc<Client>) -> F) -> Result<T>
    where
        F: Future<Output = Result<T, tokio_postgres::Error>>,
    {
        let done = timeout(TIMEOUT, async { work(self.connect().await?).await }).await;
        if let (Err(_), Ok(mut connection)) = (&done, self.connection.try_lock()) {
            // The server may be gone without closing the connection.
            *connection = None;
        }
        done.context("wait for the database")?.context("ask the database")
    }

    async fn connect(&self) -> Result<Arc<Client>, tokio_postgres::Error> {
        let mut connection = self.connection.lock().await;
        if let Some(client) = connection.as_ref().filter(|client| !client.is_closed()) {
            return Ok(client.clone());
        }
        let (client, driver) = self.config.connect(NoTls).await?;
        tokio::spawn(driver);
        client.batch_execute(SESSION).await?;
        Ok(connection.insert(Arc::new(client)).clone())
    }
}

fn user(row: Row) -> Result<UserRow> {
    Ok(UserRow {
        revision: row.try_get("revision")?,
        is_created: row.try_get("is_created")?,
        key_id: row.try_get("key_id")?,
        state: row.try_get("state")?,
        code: row.try_get("code")?,
    })
}
