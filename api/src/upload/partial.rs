//! The bodies of uploads that broke off or were refused, so that a client need not send the same bytes again.
//!
//! The client names its upload by a random id: `prefer: upload=ID.OFFSET`. Any gRPC request with that preference gets
//! the header `holdfast-received` with the bytes that this node has. The bodies are a cache: the oldest go at its limit.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use http::HeaderMap;
use services::error::{Result, ServiceError};

use crate::grpc::deadline::preference;

const UPLOADS_MAX: usize = 1024;
const GONE: ServiceError =
    ServiceError::Unavailable("this node lacks the start of the upload; send all of it");

/// `None` once a later request has taken it over.
type Bytes = Arc<Mutex<Option<Vec<u8>>>>;

pub(crate) struct PartialUploads {
    /// By id, oldest first. A node may notice a broken connection late, so uploads in progress are listed too.
    uploads: Mutex<VecDeque<(u128, Bytes)>>,
    /// For those whose requests have ended. The others count as requests.
    bytes_max: usize,
}

/// The body of one request. It stays in the cache unless it is complete.
pub(super) struct PartialBody<'a> {
    cache: Option<&'a PartialUploads>,
    bytes: Bytes,
}

impl PartialUploads {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { uploads: Mutex::default(), bytes_max }
    }

    /// The bytes of the upload that these headers name.
    pub(crate) fn received(&self, headers: &HeaderMap) -> Option<usize> {
        let (id, _) = parse(headers)?;
        lock(&self.uploads).iter().find(|(known, _)| *known == id).map(|(_, bytes)| length(bytes))
    }

    /// Begins a body, with the earlier bytes up to the client's offset.
    pub(super) fn open(&self, headers: &HeaderMap) -> Result<PartialBody<'_>> {
        let bytes = Arc::new(Mutex::new(Some(Vec::new())));
        let Some((id, offset)) = parse(headers) else {
            return Ok(PartialBody { cache: None, bytes });
        };
        let mut uploads = lock(&self.uploads);
        let earlier =
            uploads.iter().position(|(known, _)| *known == id).and_then(|at| uploads.remove(at));
        let mut start = earlier.and_then(|(_, bytes)| lock(&bytes).take()).unwrap_or_default();
        if start.len() < offset {
            return Err(GONE);
        }
        start.truncate(offset);
        start.shrink_to_fit();
        *lock(&bytes) = Some(start);
        uploads.push_back((id, bytes.clone()));
        Ok(PartialBody { cache: Some(self), bytes })
    }

    /// Keeps a complete body. After a conflict, the next commit can begin with the same records.
    pub(crate) fn keep(&self, id: u128, body: Vec<u8>) {
        let mut uploads = lock(&self.uploads);
        // The client may have begun its next attempt.
        if uploads.iter().all(|(known, _)| *known != id) {
            uploads.push_back((id, Arc::new(Mutex::new(Some(body)))));
        }
        drop(uploads);
        self.trim();
    }

    fn trim(&self) {
        let mut uploads = lock(&self.uploads);
        let ended_bytes = |bytes: &Bytes| (Arc::strong_count(bytes) == 1).then(|| length(bytes));
        uploads.retain(|(_, bytes)| ended_bytes(bytes) != Some(0));
        let mut total: usize = uploads.iter().filter_map(|(_, bytes)| ended_bytes(bytes)).sum();
        while (total > self.bytes_max || uploads.len() > UPLOADS_MAX)
            && let Some(oldest) = uploads.iter().position(|(_, bytes)| ended_bytes(bytes).is_some())
        {
            total =
                total.saturating_sub(uploads.remove(oldest).map_or(0, |(_, bytes)| length(&bytes)));
        }
    }
}

impl PartialBody<'_> {
    pub(super) fn len(&self) -> usize {
        length(&self.bytes)
    }

    pub(super) fn append(&self, chunk: &[u8]) -> Result<()> {
        lock(&self.bytes).as_mut().ok_or(GONE)?.extend_from_slice(chunk);
        Ok(())
    }

    pub(super) fn complete(self) -> Result<Vec<u8>> {
        lock(&self.bytes).take().ok_or(GONE)
    }
}

impl Drop for PartialBody<'_> {
    fn drop(&mut self) {
        if let Some(cache) = self.cache {
            self.bytes = Bytes::default();
            cache.trim();
        }
    }
}

/// The id and the offset of an upload.
pub(crate) fn parse(headers: &HeaderMap) -> Option<(u128, usize)> {
    let (id, offset) = preference(headers, "upload=")?.split_once('.')?;
    u128::from_str_radix(id, 16).ok().zip(offset.parse().ok())
}

fn length(bytes: &Bytes) -> usize {
    lock(bytes).as_ref().map_or(0, Vec::len)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn named(upload: &str) -> HeaderMap {
        HeaderMap::from_iter([(
            "prefer".parse().unwrap(),
            format!("upload={upload}").parse().unwrap(),
        )])
    }

    #[test]
    fn a_later_request_takes_over_at_its_offset() {
        let cache = PartialUploads::new(100);
        let first = cache.open(&named("a.0")).unwrap();
        first.append(b"12345").unwrap();

        let second = cache.open(&named("a.3")).unwrap();
        second.append(b"xy").unwrap();

        assert!(first.append(b"late").is_err());
        assert_eq!(second.complete().unwrap(), b"123xy");
        assert!(cache.open(&named("a.3")).is_err());
    }

    #[test]
    fn the_oldest_broken_uploads_go_at_the_limit() {
        let (cache, uploads) = (PartialUploads::new(100), ["a.0", "b.0", "c.0"].map(named));

        uploads.iter().for_each(|it| cache.open(it).unwrap().append(&[0; 40]).unwrap());

        assert_eq!(uploads.map(|it| cache.received(&it)), [None, Some(40), Some(40)]);
    }
}
