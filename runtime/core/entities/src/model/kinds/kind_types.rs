//! The types of a kind, and their JSON schemas.

use std::sync::{Arc, OnceLock};

use serde_json::Value;
use synod_actors::actor::RemoteMessage;
use synod_wire::{
    AnswerType, ExaminedType, JsonDirection, JsonForm, JsonTypeFn, SchemaBuilder, TraceFn, probe_type,
};

/// Maximum size of the schemas of one kind.
pub(crate) const SCHEMA_BYTES_MAX: usize = 512 << 10;

/// A message, or the one that starts a workflow, with its answer.
#[derive(Clone, Copy)]
pub(crate) struct CallTypes {
    pub(super) id: &'static str,
    pub(super) request: JsonTypeFn,
    pub(super) message: ExaminedType,
    pub(super) answer_trace: TraceFn,
    pub(super) answer: AnswerType,
    /// Whether it is a method that takes `&mut Live`.
    pub(super) may_write: bool,
}

pub(crate) struct KindTypes {
    calls: Vec<CallTypes>,
    /// The name and the key of each.
    indexes: Vec<(&'static str, JsonTypeFn)>,
    /// What the schemas say beside the types.
    rules: Value,
    /// By form.
    text: [OnceLock<Option<String>>; 2],
    value: [OnceLock<Arc<Value>>; 2],
}

impl CallTypes {
    pub(crate) fn of<M: RemoteMessage>() -> Self {
        Self {
            id: M::ID,
            request: M::wire_json_type,
            message: ExaminedType::of::<M>(),
            answer_trace: probe_type::<M::Result>,
            answer: AnswerType::of::<M::Result>(),
            may_write: false,
        }
    }
}

impl KindTypes {
    pub(crate) fn new(calls: Vec<CallTypes>, indexes: Vec<(&'static str, JsonTypeFn)>, rules: Value) -> Self {
        Self { calls, indexes, rules, text: Default::default(), value: Default::default() }
    }

    pub(crate) fn value(&self, form: JsonForm) -> Arc<Value> {
        self.value[form as usize].get_or_init(|| Arc::new(self.schemas(form))).clone()
    }

    /// The schemas as JSON, unless they are too large.
    pub(crate) fn text(&self, kind: &str, form: JsonForm) -> Option<String> {
        let write = || {
            let text = self.schemas(form).to_string();
            if text.len() > SCHEMA_BYTES_MAX {
                tracing::warn!(kind, "OpenAPI leaves a kind out, because its schemas exceed 512 KiB");
                return None;
            }
            Some(text)
        };
        self.text[form as usize].get_or_init(write).clone()
    }

    fn schemas(&self, form: JsonForm) -> Value {
        let mut requests = SchemaBuilder::new(JsonDirection::Request, form);
        let (mut answers, mut all) = (SchemaBuilder::new(JsonDirection::Answer, form), self.rules.clone());
        for CallTypes { id, request, answer, may_write, .. } in &self.calls {
            all["calls"][id]["may_write"] = (*may_write).into();
            all["calls"][id]["request"] = requests.in_place(request());
            all["calls"][id]["answer"] = answers.schema((answer.json_type)());
            all["calls"][id]["is_result"] = answer.is_result(form).into();
        }
        for (name, key) in &self.indexes {
            all["indexes"][name] = answers.index_key(key());
        }
        all["request_types"] = requests.take_types();
        all["answer_types"] = answers.take_types();
        all
    }
}
