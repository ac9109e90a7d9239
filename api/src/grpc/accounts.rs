//! `holdfast.v1`: the services `Accounts` and `Audit`.

use proto::v1::{self, accounts_server::Accounts, audit_server::Audit};
use tonic::{Request, Response};

use super::{Handlers, Reply, from_gate, reply};

#[tonic::async_trait]
impl Accounts for Handlers {
    async fn provider(&self, request: Request<v1::ProviderRequest>) -> Reply<v1::ProviderReply> {
        reply(self.auth.describe_provider(request.get_ref().for_staff))
    }

    async fn register(&self, request: Request<v1::RegisterRequest>) -> Reply<v1::Invitation> {
        reply(self.accounts.register(&from_gate(&request)?).await)
    }

    async fn bind(&self, request: Request<v1::BindRequest>) -> Reply<v1::BoundWallet> {
        reply(self.accounts.bind(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn list(&self, request: Request<v1::ListWalletsRequest>) -> Reply<v1::BoundWallets> {
        reply(self.accounts.list_bound(&from_gate(&request)?).await)
    }

    async fn revoke_devices(
        &self,
        request: Request<v1::RevokeDevicesRequest>,
    ) -> Reply<v1::BoundWallet> {
        reply(self.accounts.revoke_bound(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn erase(&self, request: Request<v1::EraseRequest>) -> Reply<v1::BoundWallet> {
        reply(self.accounts.erase_bound(&from_gate(&request)?, &request.get_ref().wallet).await)
    }
}

#[tonic::async_trait]
impl Audit for Handlers {
    async fn history(&self, request: Request<v1::HistoryRequest>) -> Reply<v1::HistoryReply> {
        reply(self.history.list(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn prove(&self, request: Request<v1::ProveRequest>) -> Reply<v1::SignedText> {
        let text = self.history.prove_action(&from_gate(&request)?, request.get_ref()).await?;
        Ok(Response::new(v1::SignedText { text }))
    }

    async fn writers(&self, request: Request<v1::WritersRequest>) -> Reply<v1::WritersReply> {
        reply(self.history.writers(&from_gate(&request)?, request.into_inner()).await)
    }

    async fn erasure_certificate(
        &self,
        request: Request<v1::CertificateRequest>,
    ) -> Reply<v1::SignedText> {
        let text = self.history.certificate(&request.get_ref().wallet).await?;
        Ok(Response::new(v1::SignedText { text }))
    }
}
