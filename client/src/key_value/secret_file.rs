//! The one file that a service needs: the address of its cluster, and a saved state with the keys in clear.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};
use types::Secret;
use zeroize::Zeroizing;

use super::KeyValue;
use crate::client::Client;
use crate::error::{ClientError, ProfileError, Result, Usage};
use crate::keys::Protection;
use crate::settings::Settings;
use crate::wallet::SavedState;

/// The limit of a Kubernetes Secret.
const BYTES_MAX: usize = 1 << 20;
const INVALID: Usage = Usage::Invalid(
    "this is no secret file, or it is damaged: give the JSON that `holdfast kv create` has written",
);
/// It names no path, because a caller may have passed the file's content in its place.
const MISSING: Usage = Usage::Invalid(
    "the secret file does not exist: give the path of the file that `holdfast kv create` has written",
);
const FORBIDDEN: Usage =
    Usage::Invalid("this user may not read the secret file: change its owner or its mode");

/// The content of the file that `holdfast kv create` writes. It never needs an update. Anyone who has it can read and
/// write the wallet.
#[derive(Debug)]
#[non_exhaustive]
pub struct SecretFile {
    /// The cluster.
    pub settings: Settings,
    /// A state without a context, whose keys have [`Protection::FileMode`].
    pub state: SavedState,
}

#[derive(Serialize, Deserialize)]
struct Json {
    endpoints: Vec<String>,
    #[serde(default)]
    ca_pem: String,
    state: String,
}

impl SecretFile {
    /// The state loses its head, so that the file still opens after a restore of the cluster.
    pub fn new(settings: Settings, state: &SavedState) -> Self {
        Self { settings, state: state.without_head() }
    }

    /// Fails with [`ProfileError::Disk`] if the disk fails, and with [`Usage::Invalid`] if the file is missing,
    /// forbidden or invalid.
    pub fn read(path: impl AsRef<Path>) -> Result<Self> {
        let (path, mut bytes) = (path.as_ref(), Zeroizing::new(Vec::with_capacity(16 << 10)));
        let read = File::open(path)
            .and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
        read.map_err(|source| explain(source, path))?;
        Self::parse(&bytes)
    }

    /// Fails with [`Usage::Invalid`].
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        let json = (text.len() <= BYTES_MAX).then(|| serde_json::from_slice(text).ok());
        let Json { endpoints, ca_pem, state } = json.flatten().ok_or(INVALID)?;
        let state =
            Secret::new(BASE64_STANDARD.decode(Zeroizing::new(state)).map_err(|_| INVALID)?);
        Ok(Self {
            settings: Settings { endpoints, ca_pem },
            state: SavedState::parse(state.expose())?,
        })
    }

    /// The text of the file.
    pub fn encode(&self) -> Secret {
        let Settings { endpoints, ca_pem } = self.settings.clone();
        let json = Json { endpoints, ca_pem, state: BASE64_STANDARD.encode(self.state.as_bytes()) };
        let text = serde_json::to_string_pretty(&json).expect("all values are texts") + "\n";
        Secret::new(text.into_bytes())
    }

    /// Like [`KeyValue::open`], with a client of your own.
    pub async fn open(&self, client: &Client) -> Result<KeyValue> {
        let wallet = client.load(&self.state, &Protection::FileMode).await?;
        wallet.complete_heads_later();
        Ok(wallet.key_value())
    }
}

fn explain(source: io::Error, path: &Path) -> ClientError {
    match source.kind() {
        ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename => {
            MISSING.into()
        }
        ErrorKind::PermissionDenied => FORBIDDEN.into(),
        ErrorKind::IsADirectory => INVALID.into(),
        _ => ProfileError::Disk { action: "read", path: path.to_owned(), source }.into(),
    }
}

impl KeyValue {
    /// Opens the wallet of a [`SecretFile`], and fetches its entries. Any number of processes can do that at once.
    ///
    /// Fails like [`SecretFile::read`] and [`Client::load`].
    pub async fn open(secret_file: impl AsRef<Path>) -> Result<Self> {
        let file = SecretFile::read(secret_file)?;
        file.open(&Client::from_settings(&file.settings)?).await
    }
}
