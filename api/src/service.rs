//! The API service of one node: built from its parts, and provided as routes.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use futures::FutureExt;
use futures::future::BoxFuture;
use net::ConnectionIdentity;
use proto::admin::admin_server::AdminServer;
use proto::peer::forward_server::ForwardServer;
use proto::v1::accounts_server::AccountsServer;
use proto::v1::approvals_server::ApprovalsServer;
use proto::v1::audit_server::AuditServer;
use proto::v1::devices_server::DevicesServer;
use proto::v1::healing_server::HealingServer;
use proto::v1::passphrases_server::PassphrasesServer;
use proto::v1::recovery_server::RecoveryServer;
use proto::v1::status_lists_server::StatusListsServer;
use proto::v1::wallets_server::WalletsServer;
use services::admission::limits::{HEALING_MAX, MESSAGE_MAX, SMALL_MESSAGE_MAX};
use services::error::ServiceError;
use services::{JournalWake, Parts, Services, ticks};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};
use tonic_reflection::server::Builder as Reflection;
use types::limits::MAIL_MAX;

use crate::grpc::gate::RequestGate;
use crate::grpc::{Handlers, peer, web};
use crate::http::{self, probes};
use crate::recheck::recheck;
use crate::record::record;

/// Interval of health updates.
const HEALTH_CHECK: Duration = Duration::from_millis(200);
/// Services whose health is reported; the empty name stands for all.
const HEALTH_SERVICES: [&str; 4] =
    ["", "holdfast.v1.Wallets", "holdfast.v1.Devices", "holdfast.v1.Recovery"];

/// The API service of a node.
#[derive(Clone)]
pub struct Service {
    handlers: Handlers,

    health: HealthReporter,
    reflection: bool,
}

impl Service {
    /// Builds the service. The caller serves its routes and runs [`Service::run_background`] beside them.
    pub fn new(parts: Parts) -> Self {
        let reflection = parts.policy.reflection;
        let handlers = Handlers(Arc::new(Services::new(parts)));
        Self { handlers, health: HealthReporter::new(), reflection }
    }

    /// Routes of the public port: gRPC, gRPC-Web and HTTP/JSON behind the gate, health, reflection, and HTTP probes.
    pub fn public_routes(&self) -> Router {
        let handlers = || self.handlers.clone();
        let health = HealthService::from_health_reporter(self.health.clone());
        let mut routes = Routes::new(
            WalletsServer::new(handlers())
                .max_decoding_message_size(MESSAGE_MAX)
                .max_encoding_message_size(MESSAGE_MAX),
        )
        .add_service(HealingServer::new(handlers()).max_decoding_message_size(HEALING_MAX))
        .add_service(
            ApprovalsServer::new(handlers())
                .max_decoding_message_size(MAIL_MAX + SMALL_MESSAGE_MAX),
        )
        .add_service(
            PassphrasesServer::new(handlers()).max_decoding_message_size(SMALL_MESSAGE_MAX),
        )
        .add_service(
            StatusListsServer::new(handlers()).max_decoding_message_size(SMALL_MESSAGE_MAX),
        )
        .add_service(DevicesServer::new(handlers()).max_decoding_message_size(SMALL_MESSAGE_MAX))
        .add_service(RecoveryServer::new(handlers()).max_decoding_message_size(SMALL_MESSAGE_MAX))
        .add_service(AccountsServer::new(handlers()).max_decoding_message_size(SMALL_MESSAGE_MAX))
        .add_service(AuditServer::new(handlers()).max_decoding_message_size(SMALL_MESSAGE_MAX))
        .add_service(HealthServer::new(health).max_decoding_message_size(SMALL_MESSAGE_MAX));
        if self.reflection {
            routes = with_reflection(routes);
        }
        let gate = Arc::new(RequestGate::new(handlers()));
        let admin = AdminServer::new(handlers())
            .max_decoding_message_size(MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX);
        let admin = Routes::from(Router::new()).add_service(admin).into_axum_router();
        let admin = admin.route_layer(from_fn_with_state(handlers(), record));
        let admin = admin.route_layer(from_fn_with_state(handlers(), recheck));
        let methods = routes.prepare().into_axum_router().merge(admin).with_state(());
        let json = http::routes(&gate, &methods).unwrap_or_else(|error| {
            tracing::error!(%error, "the built-in schema cannot be served as JSON");
            Router::new()
        });
        let probes = probes::routes(handlers(), true);
        methods
            .layer(from_fn_with_state(Arc::clone(&gate), enter))
            .merge(json)
            .merge(http::logs::routes(gate))
            .merge(probes)
    }

    /// Routes of the peer port besides those of `raft`: requests that other nodes forward.
    pub fn peer_routes(&self) -> Router {
        let forward = ForwardServer::new(self.handlers.clone())
            .max_decoding_message_size(HEALING_MAX + SMALL_MESSAGE_MAX)
            .max_encoding_message_size(MESSAGE_MAX);
        // Without a fallback, so that it can be merged with other routes.
        Routes::from(Router::new())
            .add_service(forward)
            .into_axum_router()
            .layer(from_fn_with_state(self.handlers.clone(), peer::count_body))
    }

    /// Routes of a listener without TLS and certificates, which only clients with access to metrics can reach.
    pub fn metrics_routes(&self) -> Router {
        probes::routes(self.handlers.clone(), false)
    }

    /// Runs the background tasks until `until` is cancelled: keys are rotated, a locked leader hands over, and health is updated.
    pub fn run_background(&self, until: CancellationToken) -> BoxFuture<'static, ()> {
        let this = self.clone();
        async move {
            // A task of its own: the others read the disk, and may hang with it.
            let mut health = JoinSet::new();
            health.spawn(this.clone().report_health());
            until.run_until_cancelled(this.handlers.run_background()).await;
            health.shutdown().await;
        }
        .boxed()
    }

    async fn report_health(self) {
        let mut ticks = ticks(HEALTH_CHECK);
        let mut reported = None;
        loop {
            ticks.tick().await;
            let is_ready = self.handlers.admin.publish_readiness();
            let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
            if reported.replace(status) != Some(status) {
                for service in HEALTH_SERVICES {
                    self.health.set_service_status(service, status).await;
                }
            }
        }
    }

    /// Checks a certificate for routes beside those of this service.
    ///
    /// # Errors
    /// It names no operator of this cluster, or one whose bar this node knows.
    pub fn check_operator(&self, identity: &ConnectionIdentity) -> Result<(), ServiceError> {
        self.handlers.auth.check_operator(Some(identity))
    }

    /// Gets a notification when a caller waits for the scheduled journal.
    pub fn journal_wake(&self) -> JournalWake {
        self.handlers.journal_wake()
    }

    /// Sets the problems of the schedule's archive that this node reports in every status.
    pub fn set_archive_problems(&self, problems: Vec<String>) {
        self.handlers.set_archive_problems(problems);
    }

    /// The places of the audit leaves that have expired.
    pub fn audit_exports(&self) -> &services::Exports {
        &self.handlers.log.exports
    }

    /// Marks the node as not ready, because it is about to leave. It still serves requests.
    pub fn leave(&self) {
        self.handlers.admin.leave();
    }
}

/// The one middleware of the gRPC methods. Each further one would clone and box the handler for every request.
async fn enter(State(gate): State<Arc<RequestGate>>, request: Request, next: Next) -> Response {
    if web::is_grpc_web(&request) {
        web::translate(gate, request, next).await
    } else if http::is_grpc(request.headers()) {
        gate.pass(request, next).await
    } else {
        http::not_found()
    }
}

/// Adds gRPC reflection of the public services, in both versions.
fn with_reflection(routes: Routes) -> Routes {
    let reflection = || {
        Reflection::configure()
            .register_encoded_file_descriptor_set(proto::PUBLIC_DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    match (reflection().build_v1(), reflection().build_v1alpha()) {
        (Ok(v1), Ok(v1alpha)) => routes
            .add_service(v1.max_decoding_message_size(SMALL_MESSAGE_MAX))
            .add_service(v1alpha.max_decoding_message_size(SMALL_MESSAGE_MAX)),
        (Err(error), _) | (_, Err(error)) => {
            tracing::error!(%error, "the built-in schema cannot be reflected");
            routes
        }
    }
}
