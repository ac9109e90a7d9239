//! Calls of issuers, verifiers and edges, over `fetch`.

use std::sync::Arc;

use bytes::Bytes;
use client::Http;
use futures::future::BoxFuture;
use http::{Request, Response};
use send_wrapper::SendWrapper;

use super::{Call, Fetch, OpenCall, header_lines, take_status};

pub(crate) fn http() -> Option<Arc<dyn Http>> {
    Some(Arc::new(Fetch))
}

impl Http for Fetch {
    fn send(
        &self,
        request: Request<Bytes>,
        limit: usize,
    ) -> BoxFuture<'static, Result<Response<Bytes>, String>> {
        Box::pin(SendWrapper::new(async move {
            let (url, method) = (request.uri().to_string(), Some(request.method().as_str()));
            let call = OpenCall(Call::new(
                &url,
                header_lines(request.headers()),
                request.body()[..].into(),
                method,
            ));
            let (mut response, mut body) = (Response::new(()), Vec::new());
            while let Some(frame) = call.next().await.map_err(|error| error.message().to_owned())? {
                match frame.into_data() {
                    Ok(piece) if body.len() + piece.len() <= limit => {
                        client::note_received(&mut body.len(), piece.len());
                        body.extend_from_slice(&piece)
                    }
                    Ok(_) => return Err(format!("the answer has more than {limit} bytes")),
                    Err(frame) => {
                        *response.headers_mut() = frame.into_trailers().unwrap_or_default()
                    }
                }
            }
            let status = take_status(response.headers_mut());
            *response.status_mut() = status.ok_or("the answer has no valid status")?;
            Ok(response.map(|()| body.into()))
        }))
    }
}
