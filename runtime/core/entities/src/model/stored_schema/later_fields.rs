//! The kinds whose state has a field that only a later program knows, as during a deploy and after a roll-back.
//!
//! That program may have computed the field from events that this one knows, so no record shows it until that program saves the state.

use parking_lot::RwLock;
use synod_wire::SchemaNode;
use synod_wire::schema_changes::comparison::has_later_field;
use synod_wire::schema_changes::kind_facts::name_of_facts;

use crate::model::settings::EntitySettings;

/// One is among the settings of a pool. A host sets it at its start, and whenever the pool gets a new schema.
#[derive(Default)]
pub(crate) struct LaterFields(RwLock<Vec<String>>);

impl LaterFields {
    /// `stored` has a pool's schemas, the oldest first, and their facts.
    pub(crate) fn learn(&self, stored: &[SchemaNode], program: &[SchemaNode]) {
        // A roll-back under release 0.3.0, which recorded no facts, has long lost such fields.
        let has_facts = |schema: &SchemaNode| {
            let name = name_of_facts(schema);
            stored.iter().any(|it| it.name == name)
        };
        let mut kinds = Vec::new();
        for own in program {
            let mut later =
                stored.iter().filter(|it| it.name == own.name).skip_while(|it| *it != own).skip(1);
            if later.any(|it| has_facts(it) && has_later_field(own, it)) {
                kinds.push(own.name.clone());
            }
        }
        *self.0.write() = kinds;
    }

    pub(crate) fn are_in(settings: &EntitySettings, kind: &str) -> bool {
        settings.peek::<Self>().is_some_and(|all| all.0.read().iter().any(|it| it == kind))
    }
}
