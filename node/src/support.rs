//! Files for `holdfast doctor` and `admin report`, below `/support` on the public port. They need an operator's
//! certificate, and no quorum.

use crate::{local::Local, machine::Machine, telemetry::recent};
use axum::{
    Extension, Json, Router,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::get,
};
use net::ConnectionIdentity;

pub(crate) fn routes(local: Local) -> Router {
    Router::new().route("/support/{file}", get(serve)).with_state(local)
}

async fn serve(
    State(local): State<Local>,
    Path(file): Path<String>,
    identity: Option<Extension<ConnectionIdentity>>,
) -> Response {
    if let Err(error) = local.operator(identity.as_deref()) {
        return (StatusCode::FORBIDDEN, format!("{error}\n")).into_response();
    }
    let failed = |error: String| (StatusCode::INTERNAL_SERVER_ERROR, error);
    match file.as_str() {
        // Settings name secrets by path. They are written anew, because comments in the file could have any.
        "config.toml" => toml::to_string(&local.config.settings)
            .map_err(|error| failed(error.to_string()))
            .into_response(),
        "log.txt" => recent::lines().into_response(),
        "machine.json" => {
            let mut addresses: Vec<_> =
                local.nodes().into_iter().flat_map(|node| [node.peer, node.endpoint]).collect();
            if addresses.is_empty() {
                addresses = local.config.known_addresses();
            }
            Machine::measure(&local.config, addresses)
                .await
                .map(Json)
                .map_err(|error| failed(error.to_string()))
                .into_response()
        }
        _ => StatusCode::NOT_FOUND.into_response(),
    }
}
