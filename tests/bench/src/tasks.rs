//! Concurrent preparation of wallets, keys and connections.

use futures::{StreamExt, TryStreamExt, stream};

/// Runs a task for each item, `at_once` at a time. The results are in the order of completion.
pub(crate) async fn for_each<I: IntoIterator, T: Send + 'static, F>(
    at_once: usize,
    items: I,
    mut task: impl FnMut(I::Item) -> F,
) -> anyhow::Result<Vec<T>>
where
    F: Future<Output = anyhow::Result<T>> + Send + 'static,
{
    let tasks = stream::iter(items).map(|item| tokio::spawn(task(item)));
    tasks.buffer_unordered(at_once).map(|joined| joined?).try_collect().await
}
