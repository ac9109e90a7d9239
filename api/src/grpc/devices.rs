//! `holdfast.v1`: the services `Approvals`, `Passphrases` and `StatusLists`. Every node serves them itself.

use proto::v1::{
    self, approvals_server::Approvals, passphrases_server::Passphrases,
    status_lists_server::StatusLists,
};
use tonic::{Request, Response};

use super::{Handlers, Reply, from_gate};

#[tonic::async_trait]
impl Approvals for Handlers {
    async fn open(&self, request: Request<v1::OpenMailboxRequest>) -> Reply<v1::Delivered> {
        Ok(Response::new(
            self.wallets.open_mailbox(&from_gate(&request)?, request.get_ref()).await?,
        ))
    }

    async fn send(&self, request: Request<v1::SendRequest>) -> Reply<v1::Delivered> {
        Ok(Response::new(self.wallets.send_mail(request.get_ref()).await?))
    }

    async fn receive(&self, request: Request<v1::ReceiveRequest>) -> Reply<v1::ReceiveReply> {
        Ok(Response::new(self.wallets.receive_mail(request.get_ref()).await?))
    }
}

#[tonic::async_trait]
impl Passphrases for Handlers {
    async fn begin_registration(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        Ok(Response::new(
            self.wallets.begin_registration(&from_gate(&request)?, request.get_ref()).await?,
        ))
    }

    async fn finish_registration(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        Ok(Response::new(self.wallets.finish_registration(request.get_ref()).await?))
    }

    async fn begin_attempt(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        Ok(Response::new(self.wallets.begin_attempt(request.get_ref()).await?))
    }

    async fn finish_attempt(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        Ok(Response::new(self.wallets.finish_attempt(request.get_ref()).await?))
    }
}

#[tonic::async_trait]
impl StatusLists for Handlers {
    async fn fetch(&self, request: Request<v1::StatusListRequest>) -> Reply<v1::StatusListReply> {
        Ok(Response::new(self.status_lists.get(&request.get_ref().uri).await?))
    }
}
