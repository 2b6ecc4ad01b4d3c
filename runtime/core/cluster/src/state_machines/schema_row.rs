//! The rows of the first map that keep the schemas of a state machine, and their facts. An operator can read and forget them.

use serde_json::{Value, json};
use synod_macros::boxed;

use crate::kv::{Call, DeleteOutcome, Expect, KvError};
use crate::members::Cluster;
use crate::replicated::founding_schema_keys;
use crate::row_requests::list;
use crate::schema_rows::trees_in;

/// The underscore makes it no name of a service, so `Node::rows` cannot reach these rows.
pub(super) const SCHEMA_KEYS: &str = "synod/names/synod-state_machines/schemas/";

/// Those of a machine's schemas and of its facts. Its name has no slash.
pub(super) fn schema_keys(name: &str) -> [String; 2] {
    [format!("{SCHEMA_KEYS}{name}"), format!("{SCHEMA_KEYS}{name}/facts")]
}

impl Cluster {
    /// For each declared state machine: the texts of its `schemas`, the oldest first, and of their `facts`.
    ///
    /// # Errors
    /// The first map did not answer.
    #[doc(hidden)]
    #[boxed]
    pub async fn machine_schemas(&self) -> Result<Value, KvError> {
        let mut machines = json!({});
        for row in list(self.map(), SCHEMA_KEYS).await? {
            let key = &row.key[SCHEMA_KEYS.len()..];
            let (name, field) = key.split_once('/').unwrap_or((key, "schemas"));
            machines[name][field] = trees_in(&row.value).iter().map(ToString::to_string).collect();
        }
        Ok(machines)
    }

    /// The machine adopts the schema of the next node that starts, and keeps its initial state. Says whether it had any schema.
    ///
    /// For a machine of `Node::replicated`, `name` is the label in its refusal.
    ///
    /// # Errors
    /// As [`Cluster::machine_schemas`].
    #[doc(hidden)]
    #[boxed]
    pub async fn forget_machine_schemas(&self, name: &str) -> Result<bool, KvError> {
        let mut had_any = false;
        for [key, facts_key] in [schema_keys(name), founding_schema_keys(name)] {
            let outcome = self.map().delete(&key, Expect::Any, Call::default()).await?;
            self.map().delete(&facts_key, Expect::Any, Call::default()).await?;
            had_any |= matches!(outcome, DeleteOutcome::Deleted { .. });
        }
        Ok(had_any)
    }
}
