//! The default [`Http`] outside of WebAssembly: HTTP/1.1, with the roots of the system and `HTTPS_PROXY`.
//!
//! Each request has its own connection. So a connection links no two requests, and a token is never sent on one that
//! the server is about to close, which would leave the outcome unknown.

use std::error::Error;
use std::pin::pin;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::{BoxFuture, Either, select};
use http::header::{CONTENT_LENGTH, HOST, USER_AGENT};
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use types::text::with_causes;

use super::web::{Http, too_large};
use crate::endpoint::Endpoint;
use crate::tls::proxy::{Route, from_environment};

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
        let stream = TcpStream::connect((endpoint.host(), port)).await?;
        return exchange(TokioIo::new(stream), request, limit).await;
    }
    let config = CONFIG.get_or_init(tls::web_config).clone();
    let config = config.ok_or("the system has no root certificates; set SSL_CERT_FILE")?;
    let route = Route::to(&endpoint, endpoint.to_string().parse()?, &from_environment());
    exchange(route.connect(config, std::time::Duration::MAX).await?, request, limit).await
}

async fn exchange(
    stream: impl hyper::rt::Read + hyper::rt::Write + Unpin,
    request: Request<Bytes>,
    limit: usize,
) -> Answer {
    let (mut sender, connection) = http1::handshake(stream).await?;
    let answer = pin!(async move {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        let body = Limited::new(body, limit).collect().await?;
        Answer::Ok(Response::from_parts(head, body.to_bytes()))
    });
    match select(answer, Box::pin(connection)).await {
        Either::Left((answer, _)) => answer,
        // The answer has the error of the connection, or the rest of the body.
        Either::Right((_, answer)) => answer.await,
    }
}
