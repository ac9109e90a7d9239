//! The console: shows the cluster to operators, and takes their commands.
//!
//! The client certificate of the connection names the operator. Browsers also send it with requests from other
//! sites. So only a POST changes anything, and only if it comes from a page of the same origin.

mod actions;
mod chart;
mod overview;

use crate::layout::page;
use axum::{
    Router,
    extract::{Request, State},
    http::{Method, StatusCode, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::get,
};
use maud::html;
use net::ConnectionIdentity;
use node::local::Local;
use proto::admin::{StatusReply, StatusRequest, admin_client::AdminClient};
use tonic::{Status, transport::Channel};

/// An authenticated operator, with a client of this node's admin API in their name.
#[derive(Clone)]
struct Operator {
    name: String,
    admin: AdminClient<Channel>,
}

impl Operator {
    async fn status(&mut self) -> Result<StatusReply, Refusal> {
        Ok(self.admin.status(StatusRequest { local: false }).await?.into_inner())
    }
}

/// A page that says why a request failed.
struct Refusal(StatusCode, String);

impl From<Status> for Refusal {
    fn from(status: Status) -> Self {
        let code = match status.code() {
            tonic::Code::Unavailable | tonic::Code::DeadlineExceeded | tonic::Code::Unknown => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            tonic::Code::InvalidArgument => StatusCode::BAD_REQUEST,
            tonic::Code::PermissionDenied => StatusCode::FORBIDDEN,
            _ => StatusCode::CONFLICT,
        };
        Refusal(code, status.message().to_owned())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let title = if self.0.is_server_error() { "Not finished" } else { "Refused" };
        let content =
            html! { p.card.bad { (self.1) } p { a href="/console" { "Back to the console" } } };
        (self.0, page(title, content)).into_response()
    }
}

pub(crate) fn routes(local: Local) -> Router {
    Router::new()
        .route("/console", get(overview::show))
        .route("/console/{action}", get(actions::confirm).post(actions::run))
        .route_layer(from_fn_with_state(local, authenticate))
}

async fn authenticate(
    State(local): State<Local>,
    mut request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let forbidden = |reason: &str| Refusal(StatusCode::FORBIDDEN, reason.to_owned());
    let identity = request.extensions().get::<ConnectionIdentity>();
    let identity = identity.ok_or_else(|| forbidden("The console needs an operator's certificate. Import yours into the browser, and restart it."))?;
    let name = local.operator(Some(identity)).map_err(|error| forbidden(&error.to_string()))?;
    if ![Method::GET, Method::HEAD].contains(request.method()) && !is_same_origin(&request) {
        return Err(forbidden("This request does not come from a page of this console."));
    }
    let operator = Operator { name: name.to_owned(), admin: AdminClient::new(local.channel(name)) };
    request.extensions_mut().insert(operator);
    Ok(next.run(request).await)
}

fn is_same_origin(request: &Request) -> bool {
    let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
    let host =
        request.uri().authority().map(|authority| authority.as_str()).or(header(header::HOST));
    host.is_some()
        && header(header::ORIGIN).and_then(|origin| origin.strip_prefix("https://")) == host
}
