//! `holdfast.v1`: the services `Approvals`, `Passphrases` and `StatusLists`. Every node serves them itself.

use proto::v1::{
    self, approvals_server::Approvals, passphrases_server::Passphrases,
    status_lists_server::StatusLists,
};
use tonic::Request;

use super::{Handlers, Reply, caller, from_gate, reply};

#[tonic::async_trait]
impl Approvals for Handlers {
    async fn open(&self, request: Request<v1::OpenMailboxRequest>) -> Reply<v1::Delivered> {
        reply(self.mailboxes.open_mailbox(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn send(&self, request: Request<v1::SendRequest>) -> Reply<v1::Delivered> {
        reply(self.mailboxes.send_mail(request.get_ref()).await)
    }

    async fn receive(&self, request: Request<v1::ReceiveRequest>) -> Reply<v1::ReceiveReply> {
        reply(self.mailboxes.receive_mail(request.get_ref()).await)
    }
}

#[tonic::async_trait]
impl Passphrases for Handlers {
    async fn begin_registration(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        reply(self.passphrases.begin_registration(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn finish_registration(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        reply(self.passphrases.finish_registration(&from_gate(&request)?, request.get_ref()).await)
    }

    async fn begin_attempt(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        reply(self.passphrases.begin_attempt(request.get_ref(), caller::address(&request)).await)
    }

    async fn finish_attempt(
        &self,
        request: Request<v1::PassphraseRequest>,
    ) -> Reply<v1::PassphraseReply> {
        reply(self.passphrases.finish_attempt(request.get_ref()).await)
    }
}

#[tonic::async_trait]
impl StatusLists for Handlers {
    async fn fetch(&self, request: Request<v1::StatusListRequest>) -> Reply<v1::StatusListReply> {
        reply(self.status_lists.get(&request.get_ref().uri).await)
    }
}
