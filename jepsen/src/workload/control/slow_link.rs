//! The owner's link to the cluster. The rogue device commits several times during each request.

use crate::{lock, workload::DEADLINES};
use client::{Endpoint, Transport, tls::Trust};
use futures::future::BoxFuture;
use std::{collections::HashMap, future::poll_fn, sync::Mutex, time::Duration};
use tonic::{
    Status,
    body::Body,
    codegen::{
        Service,
        http::{Request, Response},
    },
    transport::Channel,
};

const DELAY: Duration = Duration::from_millis(150);

/// Delays each request.
pub(super) struct SlowLink {
    trust: Trust,
    channels: Mutex<HashMap<String, Channel>>,
}

impl SlowLink {
    pub(super) fn new(trust: Trust) -> SlowLink {
        SlowLink { trust, channels: Mutex::default() }
    }

    fn channel(&self, node: &Endpoint) -> Result<Channel, Status> {
        let mut channels = lock(&self.channels);
        if let Some(channel) = channels.get(&node.to_string()) {
            return Ok(channel.clone());
        }
        let channel = self.trust.channel(node, DEADLINES.connect).map_err(unavailable)?;
        channels.insert(node.to_string(), channel.clone());
        Ok(channel)
    }
}

impl Transport for SlowLink {
    fn send(
        &self,
        node: &Endpoint,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Status>> {
        let channel = self.channel(node);
        Box::pin(async move {
            let mut channel = channel?;
            tokio::time::sleep(DELAY).await;
            poll_fn(|context| channel.poll_ready(context)).await.map_err(unavailable)?;
            channel.call(request).await.map_err(unavailable)
        })
    }

    fn reconnect(&self, node: &Endpoint) {
        lock(&self.channels).remove(&node.to_string());
    }
}

fn unavailable(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}
