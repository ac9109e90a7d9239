//! The stream behind a watch or behind automatic updates.

use futures::lock::Mutex;
use futures::stream::{self, AbortHandle, BoxStream, Stream, abortable};
use futures::{FutureExt, StreamExt};

use crate::error::Result;
use crate::platform::run;

/// A stream that one caller can close while another one waits. A wait that its caller cancels goes on, and the next
/// caller gets its event.
pub(crate) struct Events<T> {
    stream: Mutex<BoxStream<'static, Result<T>>>,
    end: AbortHandle,
}

impl<T: Send + 'static> Events<T> {
    pub(crate) fn new(source: impl Stream<Item = Result<T>> + Send + 'static) -> Self {
        let (source, end) = abortable(source);
        let on_runtime = stream::unfold(source.boxed(), |source| async {
            // The task drops a source that has ended, even if its caller is suspended.
            let next = source.into_future().map(|(event, rest)| Ok(event.zip(Some(rest))));
            run(next).await.ok()?
        });
        Self { stream: Mutex::new(on_runtime.fuse().boxed()), end }
    }

    pub(crate) async fn next(&self) -> Result<Option<T>> {
        self.stream.lock().await.next().await.transpose()
    }

    /// Does not wait for a caller of [`Events::next`], which a signal handler of the same thread may have interrupted.
    pub(crate) async fn close(&self) -> Result<()> {
        self.end.abort();
        if let Some(mut stream) = self.stream.try_lock() {
            *stream = stream::empty().boxed();
        }
        Ok(())
    }
}
