//! Limits the bytes of request bodies that a node holds, counted as they arrive.

use axum::BoxError;
use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use services::admission::ByteBudget;
use services::error::{ServiceError, causes};
use tonic::Status;

/// Wraps a body so that each chunk is counted on arrival. It fails with `busy` when the limit is reached.
pub(crate) fn count(budget: &ByteBudget, body: Body) -> Body {
    let budget = budget.clone();
    Body::from_stream(body.into_data_stream().map(move |chunk| {
        let chunk = chunk?;
        budget.take(chunk.len()).map_err(Status::from)?;
        Ok::<Bytes, BoxError>(chunk)
    }))
}

/// Reads a whole body of at most `bytes_max` bytes. Passes on the error of [`count`].
pub(crate) async fn collect(body: Body, bytes_max: usize) -> Result<Bytes, Status> {
    match Limited::new(body, bytes_max).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(too_large(bytes_max).into()),
        Err(error) => Err(read_error(&error)),
    }
}

pub(crate) fn read_error(error: &BoxError) -> Status {
    let status = causes(error.as_ref()).find_map(|error| error.downcast_ref::<Status>().cloned());
    status.unwrap_or_else(|| ServiceError::Malformed(format!("the body broke off: {error}")).into())
}

pub(crate) fn too_large(bytes_max: usize) -> ServiceError {
    ServiceError::TooLarge(format!("a body has at most {bytes_max} bytes"))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use services::RequestLimits;
    use services::admission::Permits;

    use super::*;

    #[tokio::test]
    async fn bodies_share_a_limit_until_their_requests_end() {
        let permits =
            Permits::new(&RequestLimits { forwarded_bytes: 100, ..RequestLimits::default() });
        let read = async |budget: &ByteBudget, chunks: usize| {
            let chunks = vec![Ok::<_, Infallible>(Bytes::from(vec![7; 10])); chunks];
            let body = Body::from_stream(futures::stream::iter(chunks));
            let read = collect(count(budget, body), 1000).await.map(|body| body.len());
            read.map_err(|status| proto::convert::detail_of(&status).map(|detail| detail.code))
        };
        let budget = || permits.forwarded_body(2);
        let (first, second) = (budget(), budget());
        assert_eq!(read(&first, 4).await, Ok(40));
        assert_eq!(read(&second, 2).await, Err(Some("busy".to_owned())));
        drop((first, second));
        assert_eq!(read(&budget(), 5).await, Ok(50));
    }
}
