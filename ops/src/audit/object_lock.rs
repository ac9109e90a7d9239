//! Writes files with S3 Object Lock in compliance mode.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::{Method, StatusCode};
use bytes::Bytes;
use net::outbound::Answer;
use node::error::with_causes;
use object_store::path::Path;

use super::Result;
use crate::backup::Archive;
use crate::backup::bucket::Bucket;

const MODE: &str = "x-amz-object-lock-mode";
const UNTIL: &str = "x-amz-object-lock-retain-until-date";

/// A bucket that has Object Lock.
pub(super) struct LockedBucket {
    archive: Archive,
    bucket: Arc<Bucket>,
    retention: Duration,
}

impl LockedBucket {
    /// `None` for a directory. Fails if the bucket cannot lock files.
    pub(super) async fn open(archive: &Archive, retain_days: u64) -> Result<Option<Self>> {
        let Some(bucket) = archive.bucket.clone() else { return Ok(None) };
        let retention = Duration::from_secs(retain_days * 86_400);
        let bucket = Self { archive: archive.clone(), bucket, retention };
        let answer = bucket
            .send(Method::GET, &Path::default(), Some("object-lock"), &[], Bytes::new())
            .await?;
        match answer.status {
            StatusCode::OK
                if String::from_utf8_lossy(&answer.body)
                    .contains("<ObjectLockEnabled>Enabled<") =>
            {
                Ok(Some(bucket))
            }
            StatusCode::OK | StatusCode::NOT_FOUND => {
                Err(archive
                    .refused("the bucket is missing or has no Object Lock; create one with it"))
            }
            status => {
                Err(archive.unavailable(format!("reading its Object Lock configuration: {status}")))
            }
        }
    }

    /// Writes a locked file, and reads its retention back. Returns `false` if it must be new and is not.
    pub(super) async fn put(&self, file: &str, bytes: Bytes, is_new: bool) -> Result<bool> {
        let (path, until) = (self.archive.path(file), SystemTime::now() + self.retention);
        let mut headers = vec![
            (MODE, "COMPLIANCE".to_owned()),
            (UNTIL, humantime::format_rfc3339_seconds(until).to_string()),
        ];
        let is_conditional = is_new && self.archive.enforces_conditions().await?;
        headers.extend(is_conditional.then(|| ("if-none-match", "*".to_owned())));
        let is_checked_here = is_new && !is_conditional;
        let status = if is_checked_here && self.archive.get(file).await?.is_some() {
            StatusCode::PRECONDITION_FAILED
        } else {
            self.send(Method::PUT, &path, None, &headers, bytes.clone()).await?.status
        };
        if !status.is_success() && status != StatusCode::PRECONDITION_FAILED {
            return Err(self.archive.unavailable(format!("writing {file}: {status}")));
        }
        let stored = self.send(Method::HEAD, &path, None, &[], Bytes::new()).await?.headers;
        let header =
            |name| stored.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        // An earlier attempt has set an earlier date.
        let needed =
            if status.is_success() { until - Duration::from_secs(1) } else { SystemTime::now() };
        let has_ended = humantime::parse_rfc3339(header(UNTIL)).is_ok_and(|kept| kept < needed);
        if has_ended && !status.is_success() {
            // The index outlives its retention. An equal version gets a new one.
            let is_equal = self.archive.get(file).await?.as_ref() == Some(&bytes);
            return Ok(is_equal && Box::pin(self.put(file, bytes, false)).await?);
        }
        if header(MODE) != "COMPLIANCE"
            || !humantime::parse_rfc3339(header(UNTIL)).is_ok_and(|kept| kept >= needed)
        {
            return Err(self.archive.refused(format!("{file} is not locked as requested; the credentials need s3:PutObjectRetention and s3:GetObjectRetention")));
        }
        Ok(status.is_success()
            && !(is_checked_here && self.archive.get(file).await? != Some(bytes)))
    }

    async fn send(
        &self,
        method: Method,
        path: &Path,
        query: Option<&str>,
        headers: &[(&str, String)],
        body: Bytes,
    ) -> Result<Answer> {
        let sent = self.bucket.send(method, path, query, headers, body).await;
        sent.map_err(|error| self.archive.unavailable(with_causes(&*error)))
    }
}
