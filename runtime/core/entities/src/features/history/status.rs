//! Lists the kinds with a history in the status of their host.

use std::sync::Arc;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_cluster::node::{Node, Service};

use crate::features::history::declaration::DeclaredHistory;
use crate::model::settings::EntitySettings;

/// Those of all pools of a node.
#[derive(Default)]
pub(crate) struct HostedHistories(Mutex<Value>);

impl HostedHistories {
    pub(crate) fn add(node: &Node, settings: &EntitySettings) {
        let Some(declared) = settings.peek::<Vec<DeclaredHistory>>() else { return };
        let hosted = node.service::<Self>().unwrap_or_else(|| {
            let hosted = Arc::<Self>::default();
            node.add_service(hosted.clone());
            hosted
        });
        // The first entry of a kind counts.
        for it in declared.iter().rev() {
            hosted.0.lock()[it.kind.as_str()] = json!({ "kept_ms": it.kept_ms });
        }
    }
}

impl Service for HostedHistories {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(ready(Some(("histories", self.0.lock().clone()))))
    }
}
