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
        let on_runtime = stream::unfold(source.boxed(), |source| async {
            let (event, rest) = run(source.into_future().map(Ok)).await.ok()?;
            Some((event?, rest))
        });
        let (stream, end) = abortable(on_runtime.fuse());
        Self { stream: Mutex::new(stream.boxed()), end }
    }

    pub(crate) async fn next(&self) -> Result<Option<T>> {
        self.stream.lock().await.next().await.transpose()
    }

    pub(crate) async fn close(&self) -> Result<()> {
        self.end.abort();
        *self.stream.lock().await = stream::empty().boxed();
        Ok(())
    }
}
