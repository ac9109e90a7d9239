//! The platform WebAssembly: all work runs in JavaScript's event loop, and calls go through `transport.ts`.
//!
//! There is one thread, so [`SendWrapper`] never panics.

use std::sync::Arc;

use bytes::Bytes;
use client::{ClientBuilder, Endpoint, Transport};
use futures::future::BoxFuture;
use futures::stream;
use http::{HeaderMap, HeaderName, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use js_sys::{Date, Uint8Array};
use send_wrapper::SendWrapper;
use tonic::{Status, body::Body};
use wasm_bindgen::prelude::*;

use crate::error::Result;

mod console;
#[cfg(feature = "full")]
mod plain_http;

#[cfg(feature = "full")]
pub(crate) use plain_http::http;

#[wasm_bindgen(raw_module = "./transport.js")]
extern "C" {
    /// Adds the default port to an endpoint without one.
    #[wasm_bindgen(js_name = withPort)]
    pub fn with_port(endpoint: String) -> String;

    type Call;

    #[wasm_bindgen(constructor)]
    fn new(url: &str, headers: Vec<String>, body: Uint8Array, method: Option<&str>) -> Call;

    #[wasm_bindgen(method, catch)]
    async fn next(this: &Call) -> Result<JsValue, JsValue>;

    #[wasm_bindgen(method)]
    fn abort(this: &Call);
}

pub(crate) fn run<T: 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> BoxFuture<'static, Result<T>> {
    Box::pin(work)
}

pub(crate) fn blocking<T>(call: impl FnOnce() -> T) -> T {
    call()
}

/// With `fetch` as the transport, which decides whom to trust.
pub fn client_builder() -> ClientBuilder {
    console::forward_warnings();
    client::Client::builder().transport(Arc::new(Fetch))
}

pub(crate) fn now_s() -> u64 {
    (Date::now() / 1000.0) as u64
}

/// The message of an exception, or its name if it has none.
pub fn describe(exception: &JsValue) -> String {
    let property = |name: &str| {
        let text = js_sys::Reflect::get(exception, &name.into()).ok()?.as_string()?;
        (!text.is_empty()).then_some(text)
    };
    let text = property("message").or_else(|| property("name")).or_else(|| exception.as_string());
    text.unwrap_or_else(|| "an exception without a message".into())
}

struct Fetch;

impl Transport for Fetch {
    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let url = format!("{node}{}", request.uri().path());
        Box::pin(SendWrapper::new(async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            let call =
                OpenCall(Call::new(&url, header_lines(&head.headers), body[..].into(), None));
            let headers = call.next().await?.and_then(|frame| frame.into_trailers().ok());
            let frames = stream::try_unfold(call, async |call| {
                Ok::<_, Status>(call.next().await?.map(|frame| (frame, call)))
            });
            let mut response = Response::new(Body::new(StreamBody::new(SendWrapper::new(frames))));
            *response.headers_mut() = headers.unwrap_or_default();
            *response.status_mut() = take_status(response.headers_mut()).unwrap_or_default();
            Ok(response)
        }))
    }
}

fn take_status(headers: &mut HeaderMap) -> Option<http::StatusCode> {
    headers.remove("status")?.as_bytes().try_into().ok()
}

fn header_lines(headers: &HeaderMap) -> Vec<String> {
    // `te` belongs to HTTP/2, and browsers forbid it.
    let headers = headers.iter().filter(|(name, _)| name.as_str() != "te");
    headers.filter_map(|(name, it)| Some(format!("{name}: {}", it.to_str().ok()?))).collect()
}

/// Aborts its call when it is dropped.
struct OpenCall(Call);

impl OpenCall {
    /// Returns the headers like trailers. `fetch` does not tell whether a failed request has reached the node, so the
    /// client must assume that it has.
    async fn next(&self) -> Result<Option<Frame<Bytes>>, Status> {
        let part = self.0.next().await.map_err(|error| Status::unavailable(describe(&error)))?;
        Ok(match part.as_string() {
            Some(lines) => Some(Frame::trailers(parse_headers(&lines))),
            None => part.dyn_ref::<Uint8Array>().map(|bytes| Frame::data(bytes.to_vec().into())),
        })
    }
}

impl Drop for OpenCall {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Skips invalid lines. The limit keeps the map from panicking.
fn parse_headers(lines: &str) -> HeaderMap {
    const HEADERS_MAX: usize = 256;
    let header = |line: &str| {
        let (name, value) = line.split_once(':')?;
        Some((name.parse::<HeaderName>().ok()?, value.trim().parse().ok()?))
    };
    lines.lines().filter_map(header).take(HEADERS_MAX).collect()
}
