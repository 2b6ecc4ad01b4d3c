//! The two rows of the first map with the schemas that a pool or a state machine has had, and with their facts.
//!
//! They hold after a restore, and earlier releases ignore them.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use synod_protocols::LogIndex;
use synod_wire::SchemaNode;
use synod_wire::schema_changes::accepted_changes::AcceptedChanges;
use synod_wire::schema_changes::alterations::is_same_version;
use synod_wire::schema_changes::comparison::{compare_schemas, compare_two};
use synod_wire::schema_changes::difference::{DifferenceClass, SchemaDifference};
use synod_wire::schema_changes::kind_facts::{is_facts, name_of_facts};

use crate::kv::{Consistency, Kv, KvCause, KvError, Versioned};
use crate::row_requests::{ConditionalWrite, write_together};

/// Above this size, the row drops its oldest schemas. The newest of each kind stays.
const SCHEMA_BYTES_MAX: usize = 256 << 10;
/// The same for facts, of which none has to stay. One transaction of the map writes both rows.
const FACT_BYTES_MAX: usize = 512 << 10;
/// Maximum number of differences that a refusal or a status names.
const NAMED_MAX: usize = 4;
const WITHOUT_FACTS: &str =
    "some facts are too large to store, so only `assert_schema` compares their defaults, answers and `apply`";

pub struct SchemaRows {
    /// Those of all kinds.
    schemas: SchemaRow,
    /// For each schema, those of each program that has started with it, and that reads stored values differently.
    facts: SchemaRow,
}

struct SchemaRow {
    key: String,
    /// Where the row was last written.
    index: Option<LogIndex>,
    /// The oldest first.
    trees: Vec<SchemaNode>,
    is_changed: bool,
}

impl SchemaRows {
    pub async fn read(map: &Kv, keys: [String; 2]) -> Result<Self, KvError> {
        let schemas = map.get(&keys[0], Consistency::Linearizable).await?.value;
        let facts = map.get(&keys[1], Consistency::Linearizable).await?.value;
        Ok(Self::of_rows(keys, schemas, facts))
    }

    /// Those of a pool's schemas and of its facts.
    pub fn keys(pool: &str) -> [String; 2] {
        [format!("synod/entities/schemas/{pool}"), format!("synod/entities/facts/{pool}")]
    }

    pub fn of_rows(
        [key, facts_key]: [String; 2],
        schemas: Option<Versioned>,
        facts: Option<Versioned>,
    ) -> Self {
        Self { schemas: SchemaRow::new(key, schemas), facts: SchemaRow::new(facts_key, facts) }
    }

    /// The schemas, and then their facts.
    pub fn trees(&self) -> Vec<SchemaNode> {
        [&self.schemas.trees[..], &self.facts.trees[..]].concat()
    }

    /// Stores the changes together with other writes, unless a row was written since it was read. Says whether it did.
    pub async fn write(&self, map: &Kv, mut writes: Vec<ConditionalWrite>) -> Result<bool, KvError> {
        writes.extend(self.schemas.to_write());
        if let Some(facts) = self.facts.to_write() {
            match write_together(map, writes.iter().cloned().chain([facts]).collect()).await {
                Err(KvError { cause: KvCause::TooLarge { .. }, .. }) => tracing::warn!("{WITHOUT_FACTS}"),
                written => return written,
            }
        }
        write_together(map, writes).await
    }

    /// Adds the schemas and facts of a program, unless it would misread or alter stored data. Gives the changes that the node waives.
    pub fn admit(
        &mut self,
        program: &[SchemaNode],
        accepted: &AcceptedChanges,
    ) -> Result<Vec<SchemaDifference>, String> {
        let mut differences = compare_schemas(&self.trees(), program, accepted);
        differences.retain(SchemaDifference::may_misread);
        let (waived, stopping): (Vec<_>, Vec<_>) =
            differences.into_iter().partition(|it| accepted.waives(it));
        if !stopping.is_empty() {
            return Err(refusal_of(&stopping));
        }
        for schema in program.iter().filter(|it| !is_facts(it)) {
            if !self.schemas.trees.contains(schema) {
                self.schemas.trees.push(schema.clone());
                self.schemas.is_changed = true;
            }
            let name = name_of_facts(schema);
            program.iter().filter(|it| it.name == name).for_each(|facts| self.add_facts(schema, facts));
        }
        while text_of(&self.schemas.trees).len() > SCHEMA_BYTES_MAX
            && let Some(oldest) = self.schemas.trees.iter().position(|it| self.of(&it.name).len() > 1)
        {
            self.schemas.trees.remove(oldest);
        }
        self.drop_unused_facts();
        while text_of(&self.facts.trees).len() > FACT_BYTES_MAX {
            let earlier = self.facts.trees.iter().position(|it| !program.contains(it));
            if earlier.is_none() {
                tracing::warn!("{WITHOUT_FACTS}");
            }
            self.facts.trees.remove(earlier.unwrap_or(0));
        }
        Ok(waived)
    }

    /// Says whether the kind had a schema.
    pub fn forget(&mut self, kind: &str) -> bool {
        let had_any = !self.of(kind).is_empty();
        self.schemas.trees.retain(|it| it.name != kind);
        self.schemas.is_changed = had_any;
        self.facts.is_changed = had_any;
        self.drop_unused_facts();
        had_any
    }

    /// For each kind: the texts of its `schemas` and of their `facts`, and the `changes` of the newest.
    pub fn report(&self) -> Value {
        let mut kinds = json!({});
        for schema in &self.schemas.trees {
            let all = self.of(&schema.name);
            if all.last() == Some(&schema) {
                let kind = &mut kinds[schema.name.as_str()];
                kind["schemas"] = all.iter().map(|it| it.to_string()).collect();
                kind["facts"] = self.facts_of(&all).into();
                kind["changes"] = self.changes_of(schema).iter().map(SchemaDifference::to_json).collect();
            }
        }
        kinds
    }

    /// For each of a program's kinds that has had several schemas: which one it has, and the changes that a roll-back may refuse or lose.
    pub fn status(&self, program: &[SchemaNode]) -> Option<Value> {
        let mut kinds = Value::Null;
        for own in program.iter().filter(|it| !is_facts(it)) {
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
        self.schemas.trees.iter().filter(|it| it.name == kind).collect()
    }

    /// The facts of earlier programs stay, so that a host knows a roll-back.
    fn add_facts(&mut self, schema: &SchemaNode, own: &SchemaNode) {
        if self.facts.trees.contains(own) {
            return;
        }
        match self.facts.trees.iter_mut().rfind(|it| it.name == own.name && is_same_version(schema, it, own))
        {
            Some(stored) => stored.clone_from(own),
            None => self.facts.trees.push(own.clone()),
        }
        self.facts.is_changed = true;
    }

    /// Those of all these schemas, the oldest first.
    fn facts_of(&self, schemas: &[&SchemaNode]) -> Vec<String> {
        let names = Vec::from_iter(schemas.iter().map(|it| name_of_facts(it)));
        self.facts.trees.iter().filter(|it| names.contains(&it.name)).map(ToString::to_string).collect()
    }

    fn drop_unused_facts(&mut self) {
        let names = Vec::from_iter(self.schemas.trees.iter().map(name_of_facts));
        self.facts.trees.retain(|it| names.contains(&it.name));
    }

    /// The differences from the schema before it.
    fn changes_of(&self, own: &SchemaNode) -> Vec<SchemaDifference> {
        let earlier = self.of(&own.name).into_iter().take_while(|it| *it != own).last();
        earlier.map(|it| compare_two(&self.facts.trees, it, own)).unwrap_or_default()
    }
}

impl SchemaRow {
    fn new(key: String, row: Option<Versioned>) -> Self {
        let trees = row.as_ref().map(|row| trees_in(&row.value));
        Self { key, index: row.map(|row| row.index), trees: trees.unwrap_or_default(), is_changed: false }
    }

    fn to_write(&self) -> Option<ConditionalWrite> {
        let (key, before) = (self.key.clone(), self.index);
        self.is_changed.then(|| ConditionalWrite { key, before, value: text_of(&self.trees).into() })
    }
}

fn refusal_of(differences: &[SchemaDifference]) -> String {
    let is_certain = differences.iter().any(|it| it.class == DifferenceClass::Misreads);
    let harm = if is_certain { "would misread" } else { "may alter" };
    let mut named =
        Vec::from_iter(differences.iter().take(NAMED_MAX).map(|it| format!("{}: {}", it.path, it.text)));
    if differences.len() > NAMED_MAX {
        named.push(format!("`check` lists {} more", differences.len() - NAMED_MAX));
    }
    format!("this program {harm} stored data: {}", named.join("; "))
}

/// A row that cannot be read has none, so that it stops no node.
pub fn trees_in(row: &[u8]) -> Vec<SchemaNode> {
    str::from_utf8(row).ok().and_then(SchemaNode::parse).unwrap_or_default()
}

/// The kind that declares each unique value in a row of schemas.
pub fn unique_owners(row: &[u8]) -> BTreeMap<String, String> {
    let mut owners = BTreeMap::new();
    for kind in trees_in(row) {
        for unique in kind.parts.iter().filter_map(|part| part.name.strip_prefix("unique ")) {
            owners.insert(unique.to_owned(), kind.name.clone());
        }
    }
    owners
}

pub fn text_of(schemas: &[SchemaNode]) -> String {
    schemas.iter().map(SchemaNode::to_string).collect()
}
