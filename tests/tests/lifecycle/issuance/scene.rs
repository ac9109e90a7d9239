//! An issuer whose requests and answers a test changes on the way. The wallet reaches it in memory at every URL.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use client::{Holder, HolderOptions, Http, SharedWallet};
use futures::future::BoxFuture;
use http::{Request, Response};
use issuer::{Issuer, OfferOptions};
use serde_json::Value;

use super::receive;
use crate::lifecycle::support::InMemory;

pub(super) const URL: &str = "https://issuer.example/tenant";
pub(super) const ISSUER: &str = "/openid-credential-issuer";
pub(super) const SERVER: &str = "/oauth-authorization-server";

type Filter = Box<dyn FnMut(&mut Request<Bytes>) -> Option<Response<Bytes>> + Send>;
type Rule = Arc<dyn Fn(&str, &mut Response<Bytes>) + Send + Sync>;

/// Lets a rule change each answer, and notes each request.
struct Tampering {
    issuer: InMemory,
    filter: Mutex<Filter>,
    rule: Mutex<Rule>,
    requests: Mutex<Vec<Request<Bytes>>>,
}

impl Http for Tampering {
    fn send(
        &self,
        mut request: Request<Bytes>,
        limit: usize,
    ) -> BoxFuture<'static, Result<Response<Bytes>, String>> {
        self.requests.lock().unwrap().push(request.clone());
        if let Some(response) = self.filter.lock().unwrap()(&mut request) {
            return Box::pin(async { Ok(response) });
        }
        let (path, rule) = (request.uri().path().to_owned(), self.rule.lock().unwrap().clone());
        let response = self.issuer.send(request, limit);
        Box::pin(async move {
            let mut response = response.await?;
            rule(&path, &mut response);
            Ok(response)
        })
    }
}

pub(super) struct Scene {
    pub(super) issuer: Issuer,
    pub(super) holder: Holder,
    network: Arc<Tampering>,
}

impl Scene {
    pub(super) fn new(issuer: Issuer, wallet: &SharedWallet) -> Self {
        Self::with(issuer, wallet, HolderOptions::default())
    }

    pub(super) fn with(issuer: Issuer, wallet: &SharedWallet, options: HolderOptions) -> Self {
        issuer.configure(|settings| settings.batch_size = 3);
        let rule: Rule = Arc::new(|_, _| {});
        let network = Arc::new(Tampering {
            issuer: InMemory(issuer.router()),
            filter: Mutex::new(Box::new(|_| None)),
            rule: rule.into(),
            requests: Mutex::default(),
        });
        let options = HolderOptions { http: Some(network.clone()), ..options };
        Self { issuer, holder: wallet.holder(options).unwrap(), network }
    }

    /// Lets a function change each request, or answer it in place of the issuer.
    pub(super) fn filter(
        &self,
        filter: impl FnMut(&mut Request<Bytes>) -> Option<Response<Bytes>> + Send + 'static,
    ) {
        *self.network.filter.lock().unwrap() = Box::new(filter);
    }

    /// Replaces the rule, and forgets the requests.
    pub(super) fn rule(&self, rule: impl Fn(&str, &mut Response<Bytes>) + Send + Sync + 'static) {
        *self.network.rule.lock().unwrap() = Arc::new(rule);
        self.network.requests.lock().unwrap().clear();
    }

    /// Changes the JSON of the successful answers whose path contains `part`.
    pub(super) fn edit(
        &self,
        part: &'static str,
        edit: impl Fn(&mut Value) + Send + Sync + 'static,
    ) {
        self.rule(move |path, response| {
            if path.contains(part) && response.status().is_success() {
                let mut body = serde_json::from_slice(response.body()).unwrap();
                edit(&mut body);
                *response.body_mut() = body.to_string().into();
            }
        });
    }

    /// Sets the member at a JSON pointer whose parent exists.
    pub(super) fn set(&self, part: &'static str, pointer: &str, value: Value) {
        let (parent, name) = pointer.rsplit_once('/').unwrap();
        let (parent, name) = (parent.to_owned(), name.to_owned());
        self.edit(part, move |body| body.pointer_mut(&parent).unwrap()[&name] = value.clone());
    }

    pub(super) fn sent(&self, part: &str) -> Vec<Request<Bytes>> {
        let requests = self.network.requests.lock().unwrap();
        requests.iter().filter(|request| request.uri().path().contains(part)).cloned().collect()
    }

    pub(super) async fn receive(&self) -> Result<client::Received, client::HolderError> {
        let link =
            self.issuer.offer(OfferOptions { by_reference: true, ..OfferOptions::default() });
        Ok(receive(&self.holder, &link).await?.remove(0))
    }
}
