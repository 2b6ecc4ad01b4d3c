//! Clients of etcd at all nodes. The revision of a key's last change is its version.

use std::error::Error;
use std::path::Path;

use bytes::Bytes;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use crate::durable::etcd::Cluster;
use crate::durable::wire::{
    Compare, PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse,
};
use crate::registers::load::{Client, VALUE};

/// Connections that clients share: more make etcd no faster.
const CONNECTIONS: usize = 15;

/// Three processes, and connections to each of them.
pub(crate) struct Connections {
    _cluster: Cluster,
    channels: Vec<Channel>,
}

/// A client that shares its connection with others.
pub(crate) struct EtcdClient {
    service: Grpc<Channel>,
}

impl Connections {
    /// Starts the processes; the first connections are to the leader.
    ///
    /// # Errors
    /// When they do not start.
    pub(crate) async fn open(directory: Option<&Path>) -> Result<Self, Box<dyn Error>> {
        let mut cluster = Cluster::start(directory)?;
        let leader = cluster.leader().await?;
        let mut endpoints = cluster.endpoints.clone();
        endpoints.sort_by_key(|endpoint| *endpoint != leader);
        let mut channels = Vec::new();
        for endpoint in endpoints.iter().cycle().take(CONNECTIONS) {
            channels.push(Endpoint::from_shared(endpoint.clone())?.tcp_nodelay(true).connect().await?);
        }
        Ok(Self { _cluster: cluster, channels })
    }

    /// The client of this number.
    pub(crate) fn client(&self, number: usize) -> EtcdClient {
        EtcdClient { service: Grpc::new(self.channels[number % self.channels.len()].clone()) }
    }
}

impl EtcdClient {
    async fn ask<Q, A>(&mut self, path: &'static str, request: Q) -> Result<A, String>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.service.ready().await.map_err(|error| format!("etcd is not ready: {error}"))?;
        let (path, codec) = (PathAndQuery::from_static(path), ProstCodec::<Q, A>::default());
        let answer = self.service.unary(tonic::Request::new(request), path, codec).await;
        Ok(answer.map_err(|error| format!("etcd refused a request: {error}"))?.into_inner())
    }
}

impl Client for EtcdClient {
    async fn version(&mut self, key: &str) -> Result<u64, String> {
        let request = RangeRequest { key: Bytes::copy_from_slice(key.as_bytes()) };
        let RangeResponse { kvs } = self.ask("/etcdserverpb.KV/Range", request).await?;
        kvs.first().map(|found| found.mod_revision).ok_or_else(|| "etcd has lost a key".to_owned())
    }

    async fn write(&mut self, key: &str, expected: Option<u64>) -> Result<Option<u64>, String> {
        let key = Bytes::copy_from_slice(key.as_bytes());
        let put = PutRequest { key: key.clone(), value: Bytes::from_static(&VALUE) };
        let (header, succeeded) = match expected {
            None => {
                let PutResponse { header } = self.ask("/etcdserverpb.KV/Put", put).await?;
                (header, true)
            }
            Some(revision) => {
                let compare = Compare { target: Compare::MOD, key, mod_revision: revision };
                let success = RequestOp { request_put: Some(put) };
                let request = TxnRequest { compare: vec![compare], success: vec![success] };
                let TxnResponse { header, succeeded } = self.ask("/etcdserverpb.KV/Txn", request).await?;
                (header, succeeded)
            }
        };
        let revision = header.ok_or("etcd answered a write without a revision")?.revision;
        Ok(succeeded.then_some(revision))
    }
}
