//! Backup archive: a directory or an S3 bucket.
//!
//! Files are written atomically. Directories are synced after each write, and new ones have mode 0700.
//! Credentials of a bucket come from the environment (`AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`,
//! `AWS_REGION`, `AWS_ENDPOINT`, …), never from an argument. Every upload carries its SHA-256, which
//! buckets with Object Lock require.
//!
//! A file is damaged if repeated reads of it fail while other files can be read. Any other failed read is an outage.
//! Only this module decides that, and it never looks at the kind of the error.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Display;
use std::fs::{self, DirBuilder};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::BoxError;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::client::{ClientConfigKey, HttpError, HttpErrorKind};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutOptions, PutPayload, RetryConfig,
};
use tokio::time::{Instant, sleep};

use super::bucket::Bucket;
use super::error::{BackupError, Result};
use super::reserve::Reserve;
use net::outbound::with_remedy;
use node::error::{FileError, with_causes};

/// How long requests to the archive are retried.
const RETRY_FOR: Duration = Duration::from_secs(60);
/// Largest file, in bytes. Only a very large cluster's manifest of an earlier format comes near it.
const FILE_MAX: u64 = 1 << 30;
/// Pause between two attempts to write a file.
const PAUSE: Duration = Duration::from_millis(200);
/// Pauses between the attempts to read a file.
const READ_PAUSES_MS: [u64; 3] = [100, 400, 1_000];
/// After a failed read, the archive lists so many files, and tries the newest [`OTHERS_TRIED`] of them.
const OTHERS_LISTED: usize = 1_000;
const OTHERS_TRIED: usize = 8;
/// Largest file that is read only to see whether the archive works.
const OTHER_BYTES_MAX: u64 = 8 << 20;
/// Number of files that a bucket deletes in one request.
pub(super) const DELETE_BATCH: usize = 1_000;

/// An archive. Clones share the connection.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    /// The store, if it is a bucket.
    pub(crate) bucket: Option<Arc<Bucket>>,
    /// Prefix of every path in a bucket.
    root: Path,
    location: String,
    /// The reserve of the node that uses the archive.
    reserve: Option<Reserve>,
}

/// Outcome of a write that must not overwrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Put {
    /// The file was written.
    Written,
    /// A file of this name exists and was not changed.
    Exists,
}

impl Archive {
    /// Opens the archive at `location`, a directory or `s3://BUCKET/PREFIX`, for reading.
    ///
    /// # Errors
    /// The location cannot hold an archive.
    pub fn open(location: &str) -> Result<Archive, FileError> {
        if let Some(rest) = location.strip_prefix("s3://") {
            return Archive::bucket(location, rest);
        }
        if location.contains("://") {
            return Err(unusable(location, &"neither a directory nor s3://"));
        }
        let store = LocalFileSystem::new_with_prefix(location);
        let store = store.map_err(|error| unusable(location, &error))?.with_fsync(true);
        let location = location.to_owned();
        Ok(Archive {
            store: Arc::new(store),
            bucket: None,
            root: Path::default(),
            location,
            reserve: None,
        })
    }

    /// As [`Archive::open`], for writing: creates the directory if it is missing.
    ///
    /// # Errors
    /// The location cannot hold an archive.
    pub fn create(location: &str) -> Result<Archive, FileError> {
        if !location.contains("://") {
            let created = DirBuilder::new().recursive(true).mode(0o700).create(location);
            created.map_err(|error| unusable(location, &error))?;
        }
        Archive::open(location)
    }

    fn bucket(location: &str, rest: &str) -> Result<Archive, FileError> {
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.is_empty() {
            return Err(unusable(location, &"no bucket"));
        }
        let root = Path::parse(prefix.trim_matches('/'));
        let root = root.map_err(|error| unusable(location, &error))?;
        let builder = AmazonS3Builder::from_env();
        refuse_plain_http(&builder)?;
        let retry = RetryConfig { retry_timeout: RETRY_FOR, ..RetryConfig::default() };
        let builder = builder.with_bucket_name(bucket).with_retry(retry);
        let bucket = Bucket::new(builder.with_checksum_algorithm(Checksum::SHA256));
        let bucket = bucket
            .map_err(|error| FileError::at(location, format_args!("cannot be reached: {error}")))?;
        Ok(Archive {
            store: bucket.store.clone(),
            bucket: Some(Arc::new(bucket)),
            root,
            location: location.to_owned(),
            reserve: None,
        })
    }

    /// Lets backups into this archive, and its drills, leave the reserve of a node free.
    pub(super) fn sparing(self, reserve: Reserve) -> Archive {
        Archive { reserve: Some(reserve), ..self }
    }

    /// The bytes that may be written in a directory without endangering that node.
    pub(super) fn room(&self, dir: &std::path::Path) -> u64 {
        self.reserve.as_ref().and_then(|reserve| reserve.room(dir)).unwrap_or(u64::MAX)
    }

    /// The location as given by the caller.
    pub(crate) fn location(&self) -> &str {
        &self.location
    }

    pub(crate) fn path(&self, file: &str) -> Path {
        file.split('/').fold(self.root.clone(), |path, part| path.join(part))
    }

    /// The error for an archive that cannot be read or written.
    pub(crate) fn unavailable(&self, problem: impl Display) -> BackupError {
        BackupError::Archive(format!("{}: {problem}", self.location))
    }

    /// The error for an archive that does not suit the request.
    pub(crate) fn refused(&self, problem: impl Display) -> BackupError {
        BackupError::Refused(format!("{}: {problem}", self.location))
    }

    fn failed(&self, action: &str, file: &str) -> impl FnOnce(object_store::Error) -> BackupError {
        let action = format!("{}: {action} {file}", self.location);
        move |error| BackupError::Archive(with_remedy(format!("{action}: {}", with_causes(&error))))
    }

    /// Reads a file; `None` if it is missing.
    pub(crate) async fn get(&self, file: &str) -> Result<Option<Bytes>> {
        self.get_version(file, None).await
    }

    /// Reads one version of a file, or the current one.
    pub(crate) async fn get_version(
        &self,
        file: &str,
        version: Option<String>,
    ) -> Result<Option<Bytes>> {
        let found = self.read(file, version, FILE_MAX).await?;
        Ok(found.map(|(_, bytes)| bytes))
    }

    /// Reads a file that the caller can do without; `None` if it is missing or damaged.
    pub(super) async fn get_if_intact(&self, file: &str) -> Result<Option<Bytes>> {
        match self.get(file).await {
            Err(BackupError::Damaged { .. }) => Ok(None),
            found => found,
        }
    }

    /// The length of a file, and its bytes unless it has more than `max`; `None` if it is missing.
    pub(super) async fn get_if_short(&self, file: &str, max: u64) -> Result<Option<(u64, Bytes)>> {
        self.read(file, None, max).await
    }

    /// Reads a part of a file.
    pub(super) async fn get_range(&self, file: &str, range: Range<u64>) -> Result<Bytes> {
        let path = self.path(file);
        self.repeat_read(file, || self.store.get_range(&path, range.clone())).await
    }

    /// Whether a single read of the file returns these bytes.
    pub(super) async fn holds(&self, file: &str, bytes: &[u8]) -> bool {
        let found = self.read_once(&self.path(file), None, bytes.len() as u64).await;
        matches!(found, Ok(Some((_, found))) if found == bytes)
    }

    async fn read(
        &self,
        file: &str,
        version: Option<String>,
        max: u64,
    ) -> Result<Option<(u64, Bytes)>> {
        let path = self.path(file);
        let found = self.repeat_read(file, || self.read_once(&path, version.clone(), max)).await?;
        if found.as_ref().is_some_and(|(length, _)| *length > FILE_MAX) {
            return Err(BackupError::damaged(file, format!("it has more than {FILE_MAX} bytes")));
        }
        Ok(found)
    }

    async fn read_once(
        &self,
        path: &Path,
        version: Option<String>,
        max: u64,
    ) -> object_store::Result<Option<(u64, Bytes)>> {
        let options = GetOptions { version, ..GetOptions::default() };
        let got = match self.store.get_opts(path, options).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            got => got?,
        };

        let length = got.meta.size;
        let bytes = if length > max { Bytes::new() } else { got.bytes().await? };
        Ok(Some((length, bytes)))
    }

    /// Repeats a read of a file until it succeeds, or the file counts as damaged, or the archive as out of reach.
    async fn repeat_read<T, F>(&self, file: &str, read: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let mut pauses_ms = READ_PAUSES_MS.into_iter();
        loop {
            let error = match read().await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };

            // After each failure, so that neither the start nor the end of an outage looks like damage.
            if !Box::pin(self.can_read_other_than(file)).await {
                return Err(self.failed("read", file)(error));
            }

            let Some(pause_ms) = pauses_ms.next() else {
                let cause = with_causes(&error);
                let damage = format!("it is unreadable, while other files can be read: {cause}");
                return Err(BackupError::damaged(file, damage));
            };
            sleep(Duration::from_millis(pause_ms)).await;
        }
    }

    /// Tries the newest files, because a lifecycle rule may have moved all older ones out of reach.
    async fn can_read_other_than(&self, file: &str) -> bool {
        let path = self.path(file);
        let mut folders = vec![self.root.clone()];
        if self.bucket.is_none() {
            // The list of a directory ends at the first entry that cannot be examined, such as `lost+found`.
            folders.extend(["backups", "rows", "journal"].map(|folder| self.path(folder)));
        }

        let mut others = Vec::new();
        for folder in folders {
            let listed: Vec<_> = self.store.list(Some(&folder)).take(OTHERS_LISTED).collect().await;
            others.extend(listed.into_iter().flatten());
        }
        others
            .retain(|other| other.location != path && (1..=OTHER_BYTES_MAX).contains(&other.size));
        others.sort_by_key(|other| (Reverse(other.last_modified), other.location.clone()));
        others.dedup();
        others.truncate(OTHERS_TRIED);

        for other in others {
            if let Ok(Some(_)) = self.read_once(&other.location, None, OTHER_BYTES_MAX).await {
                return true;
            }
        }
        false
    }

    /// Reads a file that must exist.
    pub(crate) async fn expect(&self, file: &str) -> Result<Bytes> {
        if let Some(bytes) = self.get(file).await? {
            return Ok(bytes);
        }
        // All files of an unmounted directory or an unknown bucket look missing.
        if !Box::pin(self.can_read_other_than(file)).await {
            return Err(
                self.unavailable(format!("{file} is missing, and no other file can be read"))
            );
        }
        self.get(file).await?.ok_or_else(|| BackupError::damaged(file, "it is missing"))
    }

    /// Writes a file and replaces an existing one. The library does not retry a conflict (409), which S3 reports
    /// while an earlier attempt is still running.
    pub(crate) async fn put(&self, file: &str, bytes: Vec<u8>) -> Result<()> {
        let (payload, begun) = (PutPayload::from(bytes), Instant::now());
        loop {
            match self.store.put(&self.path(file), payload.clone()).await {
                Err(error) if may_have_been_written(&error) && begun.elapsed() < RETRY_FOR => {
                    sleep(PAUSE).await;
                }
                put => return put.map(drop).map_err(self.failed("write", file)),
            }
        }
    }

    /// Deletes a file, if it exists.
    pub(crate) async fn delete(&self, file: &str) -> Result<()> {
        match self.store.delete(&self.path(file)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("delete", file)(error)),
        }
    }

    /// Deletes those of these files that exist, with as few requests as possible.
    pub(super) async fn delete_all(&self, files: Vec<String>) -> Result<()> {
        let paths = Vec::from_iter(files.iter().map(|file| Ok(self.path(file))));
        let mut outcomes = self.store.delete_stream(stream::iter(paths).boxed());
        while let Some(outcome) = outcomes.next().await {
            match outcome {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.failed("delete", "unused files")(error)),
            }
        }
        Ok(())
    }

    /// Writes a new file.
    ///
    /// If a response is lost, the file may have been written and the next attempt finds it. So on a
    /// conflict, the archive's content is compared: equal bytes count as this write's own.
    /// Where the server enforces no condition, the file is read before and after the write.
    pub(crate) async fn put_new(&self, file: &str, bytes: Vec<u8>) -> Result<Put> {
        let (bytes, begun) = (Bytes::from(bytes), Instant::now());
        if !self.enforces_conditions().await? {
            if self.get(file).await?.is_none() {
                self.put(file, bytes.to_vec()).await?;
            }
            return Ok(if self.expect(file).await? == bytes { Put::Written } else { Put::Exists });
        }
        loop {
            let payload = PutPayload::from(bytes.clone());
            let options = PutOptions::from(PutMode::Create);
            let error = match self.store.put_opts(&self.path(file), payload, options).await {
                Ok(_) => return Ok(Put::Written),
                Err(error) if may_have_been_written(&error) => error,
                Err(error) => return Err(self.failed("write", file)(error)),
            };
            match self.get(file).await? {
                Some(found) if found == bytes => return Ok(Put::Written),
                Some(_) => return Ok(Put::Exists),
                None if begun.elapsed() < RETRY_FOR => sleep(PAUSE).await,
                None => return Err(self.failed("write", file)(error)),
            }
        }
    }

    /// Whether a write can demand that its file is new.
    pub(crate) async fn enforces_conditions(&self) -> Result<bool> {
        let Some(bucket) = &self.bucket else { return Ok(true) };
        let probed = bucket.enforces_conditions(&self.location, &self.path("probe")).await;
        probed.map_err(|error| self.unavailable(format!("write probe: {}", with_causes(&*error))))
    }

    /// The versions of each file whose name begins with `start`; `None` stands for a delete marker. Empty for a directory.
    pub(crate) async fn versions(
        &self,
        start: &str,
    ) -> Result<BTreeMap<String, Vec<Option<String>>>> {
        let (mut files, Some(bucket)) = (BTreeMap::<_, Vec<_>>::new(), &self.bucket) else {
            return Ok(BTreeMap::new());
        };
        let root =
            if self.root.as_ref().is_empty() { String::new() } else { format!("{}/", self.root) };
        let listed = bucket.versions(&format!("{root}{start}")).await;
        let failed =
            |error: BoxError| self.unavailable(format!("list versions: {}", with_causes(&*error)));
        for (key, id) in listed.map_err(failed)? {
            let file = key.strip_prefix(&root).unwrap_or(&key);
            files.entry(file.to_owned()).or_default().push(id);
        }
        Ok(files)
    }

    /// The name of each file below a folder, and when it was written, in Unix milliseconds by the archive's clock.
    pub(super) fn files_in(&self, folder: &str) -> impl Stream<Item = Result<(String, i64)>> {
        let files = self.store.list(Some(&self.path(folder)));
        files.map_err(move |error| self.failed("list", folder)(error)).map_ok(|file| {
            let name = file.location.filename().unwrap_or_default().to_owned();
            (name, file.last_modified.timestamp_millis())
        })
    }

    /// Names of the files of a folder, sorted, without those in subfolders.
    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<String>> {
        if self.bucket.is_none() {
            let listed = list_directory(std::path::Path::new(&self.location).join(folder)).await;
            return listed.map_err(|error| self.unavailable(format!("list {folder}: {error}")));
        }
        let listed = self.store.list_with_delimiter(Some(&self.path(folder))).await;
        let listed = match listed {
            Ok(listed) => listed,
            Err(object_store::Error::NotFound { .. }) => return Ok(Vec::new()),
            Err(error) => return Err(self.failed("list", folder)(error)),
        };
        let names = listed.objects.iter().filter_map(|found| found.location.filename());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort_unstable();
        Ok(names)
    }
}

/// The library leaves out each file that it cannot examine. A sweep would then delete the chunks of such a manifest.
async fn list_directory(directory: PathBuf) -> io::Result<Vec<String>> {
    let list = move || {
        let entries = match fs::read_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut names = Vec::new();
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            // The library writes `NAME#N`, and renames it.
            let is_partial = name.rsplit_once('#').is_some_and(|(_, n)| n.parse::<u64>().is_ok());
            if !is_partial && !entry.file_type()?.is_dir() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    };
    tokio::task::spawn_blocking(list).await?
}

/// Whether the file may exist although the write failed: the store reports that it exists, or did not
/// respond.
fn may_have_been_written(error: &object_store::Error) -> bool {
    let mut cause = Some(error as &(dyn Error + 'static));
    while let Some(next) = cause {
        if let Some(lost) = next.downcast_ref::<HttpError>() {
            return matches!(lost.kind(), HttpErrorKind::Timeout | HttpErrorKind::Interrupted);
        }
        cause = next.source();
    }
    matches!(error, object_store::Error::AlreadyExists { .. })
}

/// Refuses plain HTTP with a clear message; the library's own message does not help.
fn refuse_plain_http(settings: &AmazonS3Builder) -> Result<(), FileError> {
    let set = |key| settings.get_config_value(&key);
    let endpoint = set(AmazonS3ConfigKey::S3Endpoint).or_else(|| set(AmazonS3ConfigKey::Endpoint));
    let allowed = set(AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp));
    match endpoint.filter(|endpoint| endpoint.starts_with("http://")) {
        Some(endpoint) if allowed.as_deref() == Some("false") => {
            let hint = "use https://, or allow http:// with AWS_ALLOW_HTTP=true";
            let problem = format!("{endpoint} is not encrypted; {hint}");
            Err(FileError::at("AWS_ENDPOINT", problem))
        }
        _ => Ok(()),
    }
}

fn unusable(location: &str, reason: &dyn Display) -> FileError {
    let hint = "name a directory, or s3://BUCKET/PREFIX";
    FileError::at(location, format_args!("cannot hold an archive: {reason}; {hint}"))
}
