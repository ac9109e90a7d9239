//! Errors as problem details (RFC 9457): the code, the retry class and the rest of the error detail.

use axum::response::{IntoResponse, Response};
use http::header::{
    CACHE_CONTROL, CONTENT_TYPE, HeaderName, RETRY_AFTER, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, HeaderValue, StatusCode};
use proto::convert::{detail_of, quota_of};
use proto::v1::error_detail::Retry;
use proto::v1::{ErrorDetail, QuotaDetail};
use serde_json::{Value, json};
use services::error::{Code, ServiceError};
use tonic::Status;
use types::HeadHash;

use super::json::base64url;

/// Headers of every response: no caching and no content sniffing.
pub(super) const NO_STORE: [(HeaderName, HeaderValue); 2] = [
    (CACHE_CONTROL, HeaderValue::from_static("no-store")),
    (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
];

/// Names of the retry classes.
pub(super) const RETRIES: [&str; 3] = ["never", "safe", "same_request"];

pub(super) struct Problem {
    status: StatusCode,
    detail: Box<ErrorDetail>,
    quota: Option<QuotaDetail>,
    /// The challenge for a client with an access token.
    headers: Box<HeaderMap>,
}

impl Problem {
    pub(super) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub(super) fn code(&self) -> &str {
        &self.detail.code
    }

    /// The stored head, if this is a conflict.
    pub(super) fn found(&self) -> Option<HeadHash> {
        HeadHash::parse(&self.detail.found_head).ok()
    }

    pub(super) fn to_json(&self) -> Value {
        let detail = &self.detail;
        let retry = match detail.retry() {
            Retry::Never | Retry::Unspecified => RETRIES[0],
            Retry::Safe => RETRIES[1],
            Retry::SameRequest => RETRIES[2],
        };
        let mut body = json!({
            "type": format!("urn:holdfast:error:{}", detail.code),
            "title": Code::named(&detail.code).map_or("", Code::meaning),
            "status": self.status.as_u16(),
            "code": detail.code,
            "detail": detail.message,
            "retry": retry,
        });
        if !detail.leader.is_empty() {
            body["leader"] = json!(detail.leader);
        }
        if detail.retry_after_ms > 0 {
            body["retry_after_ms"] = json!(detail.retry_after_ms);
        }
        if !detail.found_head.is_empty() {
            body["found_seq"] = json!(detail.found_seq);
            body["found_head"] = json!(base64url(&detail.found_head));
        }
        if let Some(quota) = &self.quota {
            body["limit"] = json!(quota.limit);
            body["unit"] = json!(quota.unit);
        }
        body
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let content_type = [(CONTENT_TYPE, "application/problem+json")];
        let body = self.to_json().to_string();
        let mut response = (self.status, content_type, NO_STORE, body).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            let scheme = HeaderValue::from_static("DPoP algs=\"ES256\"");
            response.headers_mut().insert(WWW_AUTHENTICATE, scheme);
        }
        response.headers_mut().extend(*self.headers);
        if self.detail.retry_after_ms > 0 {
            let seconds = self.detail.retry_after_ms.div_ceil(1000);
            response.headers_mut().insert(RETRY_AFTER, seconds.into());
        }
        response
    }
}

impl From<ServiceError> for Problem {
    fn from(error: ServiceError) -> Self {
        let headers = Box::new(error.headers());
        Self {
            status: error.code().http(),
            detail: Box::new(error.detail()),
            quota: error.quota(),
            headers,
        }
    }
}

impl From<Status> for Problem {
    fn from(status: Status) -> Self {
        let detail = detail_of(&status).unwrap_or_else(|| ServiceError::Broken.detail());
        let quota = quota_of(&status);
        let code = Code::named(&detail.code);
        let status = code.map_or(StatusCode::INTERNAL_SERVER_ERROR, Code::http);
        Self { status, detail: Box::new(detail), quota, headers: Box::default() }
    }
}
