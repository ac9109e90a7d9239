//! The default [`Http`] outside of WebAssembly: HTTP/1.1, with the roots of the system and `HTTPS_PROXY`.
//!
//! Each request has its own connection. So a connection links no two requests, and a token is never sent on one that
//! the server is about to close, which would leave the outcome unknown.

use std::error::Error;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, Either, select};
use http::header::{CONTENT_LENGTH, HOST, USER_AGENT};
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use types::text::with_causes;

use super::web::{Http, too_large};
use crate::deadline::Deadline;
use crate::endpoint::Endpoint;
use crate::tls::proxy::{Route, from_environment};
use crate::transport::note_received;

type Answer = Result<Response<Bytes>, Box<dyn Error + Send + Sync>>;

pub(super) struct Native;

impl Http for Native {
    fn send(
        &self,
        request: Request<Bytes>,
        limit: usize,
    ) -> BoxFuture<'static, Result<Response<Bytes>, String>> {
        Box::pin(async move {
            send(request, limit).await.map_err(|error| match error.is::<LengthLimitError>() {
                true => too_large(limit),
                false => with_causes(&*error),
            })
        })
    }
}

async fn send(mut request: Request<Bytes>, limit: usize) -> Answer {
    static CONFIG: OnceLock<Option<Arc<ClientConfig>>> = OnceLock::new();
    let uri = std::mem::take(request.uri_mut());
    let is_plain = uri.scheme_str() == Some("http");
    let authority = uri.authority().ok_or("the URL has no host")?;
    let port = authority.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
    let endpoint = Endpoint::parse(&format!("https://{}:{port}", authority.host()))?;

    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    *request.uri_mut() = format!("{}{query}", uri.path()).parse()?;
    request.headers_mut().insert(HOST, authority.as_str().parse()?);
    // Web firewalls refuse requests without one. It names neither product nor version.
    request.headers_mut().insert(USER_AGENT, "wallet".parse()?);
    if request.method() == Method::POST {
        let length = request.body().len();
        request.headers_mut().insert(CONTENT_LENGTH, length.into());
    }

    if is_plain {
        let stream =
            tls::connect_any((endpoint.host(), port), Duration::MAX, |stream| async { Ok(stream) })
                .await?;
        return exchange(TokioIo::new(stream), request, limit).await;
    }
    let config = CONFIG.get_or_init(tls::web_config).clone();
    let config = config.ok_or("the system has no root certificates; set SSL_CERT_FILE")?;
    let route = Route::to(&endpoint, endpoint.to_string().parse()?, &from_environment());
    exchange(route.connect(config, Duration::MAX).await?, request, limit).await
}

async fn exchange(
    stream: impl hyper::rt::Read + hyper::rt::Write + Unpin,
    request: Request<Bytes>,
    limit: usize,
) -> Answer {
    Deadline::note_life();
    let (mut sender, connection) = http1::handshake(stream).await?;
    let answer = pin!(async move {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        Deadline::note_life();
        let (mut body, mut bytes) = (Limited::new(body, limit), Vec::new());
        while let Some(frame) = body.frame().await {
            let piece = frame?.into_data().unwrap_or_default();
            note_received(&mut bytes.len(), piece.len());
            bytes.extend_from_slice(&piece);
        }
        Answer::Ok(Response::from_parts(head, bytes.into()))
    });
    match select(answer, Box::pin(connection)).await {
        Either::Left((answer, _)) => answer,
        // The answer has the error of the connection, or the rest of the body.
        Either::Right((_, answer)) => answer.await,
    }
}
