//! The users and the escrow in PostgreSQL. They hold no record, and no secret in clear.
//!
//! Every change is one statement, so one pipelined connection serves all requests. The connection has no TLS.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use client::SavedState;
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

pub(crate) struct User {
    pub(crate) name: String,
    /// Counts the replacements of `state`. Only the states of one revision are ordered by their bytes.
    pub(crate) revision: i64,
    /// Whether the cluster has confirmed the wallet. Until then, another creation may replace the row.
    pub(crate) is_created: bool,
    /// The data key of `state` and `code`.
    pub(crate) key_id: String,
    pub(crate) state: SavedState,
    /// The encrypted recovery code, until the owner has it.
    pub(crate) code: Option<Vec<u8>>,
}

pub(crate) struct Database {
    config: Config,
    connection: Mutex<Option<Arc<Client>>>,
}

impl Database {
    pub(crate) async fn open(url: &str) -> Result<Self> {
        let config = url.parse().context("read the URL of the database")?;
        let database = Self { config, connection: Mutex::default() };
        database.call(|client| async move { client.batch_execute(SCHEMA).await }).await?;
        Ok(database)
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Option<User>> {
        self.query("SELECT * FROM users WHERE name = $1", &[&name]).await?.map(user).transpose()
    }

    /// The next user with a wallet, in the order of names.
    pub(crate) async fn next_name(&self, name: &str) -> Result<Option<String>> {
        let sql = "SELECT name FROM users WHERE name > $1 AND is_created ORDER BY name LIMIT 1";
        Ok(self.query(sql, &[&name]).await?.map(|row| row.get(0)))
    }

    /// Inserts a row, or replaces its previous revision. Returns `false` if another change came first.
    pub(crate) async fn put(&self, user: &User) -> Result<bool> {
        let sql = "INSERT INTO users VALUES ($1, $2, $3, $4, $5, $6)
            ON CONFLICT (name) DO UPDATE SET revision = $2, key_id = $4, state = $5, code = $6
            WHERE users.revision = $2 - 1 AND users.is_created = $3 RETURNING name";
        let User { name, revision, is_created, key_id, state, code } = user;
        let state = state.as_bytes();
        Ok(self.query(sql, &[name, revision, is_created, key_id, &state, code]).await?.is_some())
    }

    /// Like [`Database::put`], but never brings back the row of an erased user.
    pub(crate) async fn replace(&self, user: &User) -> Result<bool> {
        let sql = "UPDATE users SET revision = $2, key_id = $4, state = $5, code = $6
            WHERE name = $1 AND revision + 1 = $2 AND is_created = $3 RETURNING name";
        let User { name, revision, is_created, key_id, state, code } = user;
        let state = state.as_bytes();
        Ok(self.query(sql, &[name, revision, is_created, key_id, &state, code]).await?.is_some())
    }

    /// Stores a state of a created wallet, unless the stored one is newer. Returns `false` if the row was replaced.
    /// Revisions repeat after the database has lost an update, so the key must match too.
    pub(crate) async fn advance(&self, user: &User, state: &SavedState) -> Result<bool> {
        let sql = "UPDATE users SET state = GREATEST(state, $3), is_created = true
            WHERE name = $1 AND revision = $2 AND key_id = $4 RETURNING name";
        let User { name, revision, key_id, .. } = user;
        Ok(self.query(sql, &[name, revision, &state.as_bytes(), key_id]).await?.is_some())
    }

    /// Returns `false` if the user has no wallet. The new revision keeps a rotation from storing the code again.
    pub(crate) async fn delete_code(&self, name: &str) -> Result<bool> {
        let sql = "UPDATE users SET code = NULL, revision = revision + 1
            WHERE name = $1 AND is_created RETURNING name";
        Ok(self.query(sql, &[&name]).await?.is_some())
    }

    pub(crate) async fn escrow_code(&self, user: &User, code: &[u8]) -> Result<()> {
        let sql = "INSERT INTO escrow VALUES ($1, $2) ON CONFLICT (wallet) DO UPDATE SET code = $2";
        self.query(sql, &[&user.state.wallet().to_string(), &code]).await.map(drop)
    }

    pub(crate) async fn escrowed_code(&self, user: &User) -> Result<Option<Vec<u8>>> {
        let sql = "SELECT code FROM escrow WHERE wallet = $1";
        Ok(self.query(sql, &[&user.state.wallet().to_string()]).await?.map(|row| row.get(0)))
    }

    /// Deletes a user and the escrowed code. Returns `false` if the row was replaced or confirmed.
    pub(crate) async fn delete(&self, user: &User) -> Result<bool> {
        let sql = "WITH
            gone AS (DELETE FROM users WHERE name = $1 AND revision = $2 AND is_created = $3 RETURNING name),
            code AS (DELETE FROM escrow WHERE wallet = $4 AND EXISTS (SELECT FROM gone))
            SELECT name FROM gone";
        let User { name, revision, is_created, state, .. } = user;
        let wallet = state.wallet().to_string();
        Ok(self.query(sql, &[name, revision, is_created, &wallet]).await?.is_some())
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

fn user(row: Row) -> Result<User> {
    Ok(User {
        name: row.try_get("name")?,
        revision: row.try_get("revision")?,
        is_created: row.try_get("is_created")?,
        key_id: row.try_get("key_id")?,
        state: SavedState::parse(row.try_get("state")?)?,
        code: row.try_get("code")?,
    })
}
