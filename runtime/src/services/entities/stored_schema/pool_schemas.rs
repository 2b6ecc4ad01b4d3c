//! The row of the first map with the schemas that the hosts of a pool have had. It holds after a restore, and earlier releases ignore it.

use serde_json::{Value, json};
use synod_protocols::LogIndex;

use crate::services::entities::error::PlacementError;
use crate::services::entities::pool::PoolName;
use crate::services::entities::stored_schema::comparison::{compare_kind, compare_schemas};
use crate::services::entities::stored_schema::difference::{DifferenceClass, SchemaDifference};
use crate::services::kv::{Consistency, Kv, KvError, Versioned};
use crate::services::row_requests::{ConditionalWrite, write_together};
use crate::wire::SchemaNode;

/// Above this size, the row drops its oldest schemas. The newest of each kind stays.
const ROW_BYTES_MAX: usize = 256 << 10;
/// Maximum number of differences that a refusal or a status names.
const NAMED_MAX: usize = 4;

pub(crate) struct PoolSchemas {
    key: String,
    /// Where the row was last written.
    index: Option<LogIndex>,
    /// Those of all kinds, the oldest first.
    schemas: Vec<SchemaNode>,
    is_changed: bool,
}

impl PoolSchemas {
    pub(crate) async fn read(map: &Kv, pool: &PoolName) -> Result<Self, PlacementError> {
        Ok(Self::of_row(pool, map.get(&Self::key(pool), Consistency::Linearizable).await?.value))
    }

    pub(crate) fn key(pool: &PoolName) -> String {
        format!("synod/entities/schemas/{pool}")
    }

    pub(crate) fn of_row(pool: &PoolName, row: Option<Versioned>) -> Self {
        // A row that cannot be read must not stop the pool.
        let schemas = row.as_ref().and_then(|row| SchemaNode::parse(str::from_utf8(&row.value).ok()?));
        Self {
            key: Self::key(pool),
            index: row.map(|row| row.index),
            schemas: schemas.unwrap_or_default(),
            is_changed: false,
        }
    }

    /// Stores the changes, unless the row was written since it was read. Says whether the row has them.
    pub(crate) async fn write(&self, map: &Kv) -> Result<bool, KvError> {
        write_together(map, Vec::from_iter(self.to_write())).await
    }

    /// `None` without changes.
    pub(crate) fn to_write(&self) -> Option<ConditionalWrite> {
        let (key, before) = (self.key.clone(), self.index);
        self.is_changed.then(|| ConditionalWrite { key, before, value: text_of(&self.schemas).into() })
    }

    /// Adds the schemas of a program, unless it would misread.
    pub(crate) fn admit(&mut self, program: &[SchemaNode]) -> Result<(), String> {
        let differences = compare_schemas(&self.schemas, program);
        let misread = differences.iter().filter(|it| it.class == DifferenceClass::Misreads);
        let named = Vec::from_iter(misread.take(NAMED_MAX).map(|it| format!("{}: {}", it.path, it.text)));
        if !named.is_empty() {
            return Err(format!("this program would misread stored data: {}", named.join("; ")));
        }
        for own in program {
            if !self.schemas.contains(own) {
                self.schemas.push(own.clone());
                self.is_changed = true;
            }
        }
        while text_of(&self.schemas).len() > ROW_BYTES_MAX
            && let Some(oldest) = self.schemas.iter().position(|it| self.of(&it.name).len() > 1)
        {
            self.schemas.remove(oldest);
        }
        Ok(())
    }

    /// Says whether the kind had a schema.
    pub(crate) fn forget(&mut self, kind: &str) -> bool {
        self.is_changed = !self.of(kind).is_empty();
        self.schemas.retain(|it| it.name != kind);
        self.is_changed
    }

    /// For each kind: the texts of its `schemas`, and the `changes` of the newest.
    pub(crate) fn report(&self) -> Value {
        let mut kinds = json!({});
        for schema in &self.schemas {
            let all = self.of(&schema.name);
            if all.last() == Some(&schema) {
                let kind = &mut kinds[schema.name.as_str()];
                kind["schemas"] = all.iter().map(|it| it.to_string()).collect();
                kind["changes"] = self.changes_of(schema).iter().map(SchemaDifference::to_json).collect();
            }
        }
        kinds
    }

    /// For each of a program's kinds that has had several schemas: which one it has, and the changes that a roll-back may refuse.
    pub(crate) fn status(&self, program: &[SchemaNode]) -> Option<Value> {
        let mut kinds = Value::Null;
        for own in program {
            let (all, changes) = (self.of(&own.name), self.changes_of(own));
            let Some(at) = all.iter().position(|it| *it == own).filter(|_| all.len() > 1) else { continue };
            let risks = changes.iter().filter(|it| it.class != DifferenceClass::Safe).take(NAMED_MAX);
            let risks: Value = risks.map(|it| it.path.as_str()).collect();
            kinds[own.name.as_str()] =
                json!({ "schema": at + 1, "schemas": all.len(), "roll_back_risks": risks });
        }
        Some(kinds).filter(Value::is_object)
    }

    fn of(&self, kind: &str) -> Vec<&SchemaNode> {
        self.schemas.iter().filter(|it| it.name == kind).collect()
    }

    /// The differences from the schema before it.
    fn changes_of(&self, own: &SchemaNode) -> Vec<SchemaDifference> {
        let earlier = self.of(&own.name).into_iter().take_while(|it| *it != own).last();
        earlier.map(|it| compare_kind(it, own)).unwrap_or_default()
    }
}

pub(crate) fn text_of(schemas: &[SchemaNode]) -> String {
    schemas.iter().map(SchemaNode::to_string).collect()
}
