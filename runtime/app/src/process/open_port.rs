//! Reports an HTTP API that admits everybody from other machines. The port for Redis refuses to start that way.

use futures_util::future::{BoxFuture, ready};
use serde::Deserialize;
use synod::node::{HttpConfig, Problem, Service};

const PROBLEM: &str = "listen.http admits everybody who reaches it to all data: set http.tokens, \
                       or http.allow_everybody = true if the network protects the port";

/// The key of `[http]` that `NodeConfig` skips.
#[derive(Deserialize)]
pub(super) struct HttpAdmission {
    #[serde(default)]
    allow_everybody: bool,
}

/// Only a problem: the node is ready, serves, and may stop.
pub(super) struct OpenPort;

impl HttpAdmission {
    pub(super) fn open_port(&self, http: &HttpConfig) -> Option<OpenPort> {
        let is_local = http.address.ip().to_canonical().is_loopback();
        (!is_local && http.tokens.is_none() && !self.allow_everybody).then_some(OpenPort)
    }
}

impl Service for OpenPort {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(vec![Problem::new("http", PROBLEM)]))
    }
}
