//! The types of a kind, and their JSON schemas.

use std::sync::{Arc, OnceLock};

use serde_json::Value;

use crate::actor::RemoteMessage;
use crate::wire::{JsonDirection, JsonTypeFn, SchemaBuilder, Wire};

/// Maximum size of the schemas of one kind.
pub(crate) const SCHEMA_BYTES_MAX: usize = 512 << 10;

/// A message, or the one that starts a workflow, with its answer.
#[derive(Clone, Copy)]
pub(crate) struct CallTypes {
    id: &'static str,
    request: JsonTypeFn,
    answer: JsonTypeFn,
}

pub(crate) struct KindTypes {
    calls: Vec<CallTypes>,
    /// The name and the key of each.
    indexes: Vec<(&'static str, JsonTypeFn)>,
    /// What the schemas say beside the types.
    rules: Value,
    text: OnceLock<Option<String>>,
    value: OnceLock<Arc<Value>>,
}

impl CallTypes {
    pub(crate) fn of<M: RemoteMessage>() -> Self {
        Self { id: M::ID, request: M::wire_json_type, answer: <M::Result as Wire>::wire_json_type }
    }
}

impl KindTypes {
    pub(crate) const fn new(
        calls: Vec<CallTypes>,
        indexes: Vec<(&'static str, JsonTypeFn)>,
        rules: Value,
    ) -> Self {
        Self { calls, indexes, rules, text: OnceLock::new(), value: OnceLock::new() }
    }

    pub(crate) fn value(&self) -> Arc<Value> {
        self.value.get_or_init(|| Arc::new(self.schemas())).clone()
    }

    /// The schemas as JSON, unless they are too large.
    pub(crate) fn text(&self, kind: &str) -> Option<String> {
        let write = || {
            let text = self.schemas().to_string();
            if text.len() > SCHEMA_BYTES_MAX {
                tracing::warn!(kind, "OpenAPI leaves a kind out, because its schemas exceed 512 KiB");
                return None;
            }
            Some(text)
        };
        self.text.get_or_init(write).clone()
    }

    fn schemas(&self) -> Value {
        let mut requests = SchemaBuilder::new(JsonDirection::Request);
        let (mut answers, mut all) = (SchemaBuilder::new(JsonDirection::Answer), self.rules.clone());
        for CallTypes { id, request, answer } in &self.calls {
            all["calls"][id]["request"] = requests.in_place(request());
            all["calls"][id]["answer"] = answers.schema(answer());
        }
        for (name, key) in &self.indexes {
            all["indexes"][name] = answers.index_key(key());
        }
        all["request_types"] = requests.into_types();
        all["answer_types"] = answers.into_types();
        all
    }
}
