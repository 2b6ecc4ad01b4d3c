//! The row of the first map with the schemas that a state machine has had. It holds after a restore, and earlier releases ignore it.

use serde_json::{Value, json};
use synod_macros::boxed;
use synod_protocols::LogIndex;

use crate::services::entities::text_of;
use crate::services::kv::{Call, Consistency, DeleteOutcome, Expect, Kv, KvError};
use crate::services::members::Cluster;
use crate::services::row_requests::{ConditionalWrite, list};
use crate::wire::SchemaNode;

/// The underscore makes it no name of a service, so `Node::rows` cannot reach these rows.
pub(super) const SCHEMA_KEYS: &str = "synod/names/synod-state_machines/schemas/";
/// Above this size, the row drops its oldest schemas.
const ROW_BYTES_MAX: usize = 256 << 10;

pub(super) struct MachineSchemas {
    key: String,
    /// Where the row was last written.
    index: Option<LogIndex>,
    /// The oldest first.
    pub(super) schemas: Vec<SchemaNode>,
}

impl MachineSchemas {
    pub(super) async fn read(map: &Kv, name: &str) -> Result<Self, KvError> {
        let key = format!("{SCHEMA_KEYS}{name}");
        let row = map.get(&key, Consistency::Linearizable).await?.value;
        let schemas = row.as_ref().map(|row| parse_schemas(&row.value)).unwrap_or_default();
        Ok(Self { key, index: row.map(|row| row.index), schemas })
    }

    /// The write that adds a schema. `None` if the row has it.
    pub(super) fn adding(mut self, own: &SchemaNode) -> Option<ConditionalWrite> {
        if self.schemas.contains(own) {
            return None;
        }
        self.schemas.push(own.clone());
        while self.schemas.len() > 1 && text_of(&self.schemas).len() > ROW_BYTES_MAX {
            self.schemas.remove(0);
        }
        Some(ConditionalWrite { key: self.key, before: self.index, value: text_of(&self.schemas).into() })
    }
}

impl Cluster {
    /// For each declared state machine: the texts of its `schemas`, the oldest first.
    ///
    /// # Errors
    /// The first map did not answer.
    #[doc(hidden)]
    #[boxed]
    pub async fn machine_schemas(&self) -> Result<Value, KvError> {
        let mut machines = json!({});
        for row in list(self.map(), SCHEMA_KEYS).await? {
            let texts = parse_schemas(&row.value).iter().map(ToString::to_string).collect();
            machines[&row.key[SCHEMA_KEYS.len()..]]["schemas"] = texts;
        }
        Ok(machines)
    }

    /// The machine adopts the schema of the next node that starts, and keeps its initial state. Says whether it had any schema.
    ///
    /// # Errors
    /// As [`Cluster::machine_schemas`].
    #[doc(hidden)]
    #[boxed]
    pub async fn forget_machine_schemas(&self, name: &str) -> Result<bool, KvError> {
        let key = format!("{SCHEMA_KEYS}{name}");
        let outcome = self.map().delete(&key, Expect::Any, Call::default()).await?;
        Ok(matches!(outcome, DeleteOutcome::Deleted { .. }))
    }
}

/// A row that cannot be read has none, so that it does not stop the machine.
pub(super) fn parse_schemas(row: &[u8]) -> Vec<SchemaNode> {
    str::from_utf8(row).ok().and_then(SchemaNode::parse).unwrap_or_default()
}
