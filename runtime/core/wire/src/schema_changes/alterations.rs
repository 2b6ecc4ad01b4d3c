//! Finds the changes that keep a kind's types, and may still give its stored values another meaning. It does no I/O.
//!
//! Each fact is compared with that of the newest program that had it. A fact that no stored program had is adopted.

use crate::fingerprint::schema_node::SchemaNode;
use crate::schema_changes::change::{Difference, SchemaChange};
use crate::schema_changes::kind_facts::{KindFacts, name_of_facts};
use crate::schema_changes::role::{Place, Role};

/// The name of an arm that names no variant.
const CATCH_ALL: &str = "_";

pub(super) struct Alteration {
    pub(super) difference: Difference,
    /// The old and the new facts of its path. They tell this change from the next one.
    pub(super) words: String,
    /// Whether the program returns to an earlier one, which always starts.
    pub(super) is_roll_back: bool,
}

/// One program's schema of a kind, with its facts.
struct KindVersion<'a> {
    schema: &'a SchemaNode,
    facts: KindFacts,
}

/// `own` is a schema of `program`. Both lists have schemas and their facts, the oldest first.
pub(super) fn alterations(
    stored: &[SchemaNode],
    program: &[SchemaNode],
    own: &SchemaNode,
) -> Vec<Alteration> {
    let Some(present) = versions_of(program, &own.name).pop() else { return Vec::new() };
    let history = versions_of(stored, &own.name);
    let twins = Vec::from_iter(history.iter().filter(|it| it.schema == own));
    // The facts of an old schema may be dropped for their size, and release 0.3.0 stored none.
    let has_lost_facts = twins.is_empty() && stored.contains(own);
    let had_fields = has_lost_facts || twins.iter().any(|it| present.facts.keeps_fields_of(&it.facts, own));
    let had_code = has_lost_facts || twins.iter().any(|it| it.facts.code == present.facts.code);

    let mut found = Vec::new();
    for (difference, words) in changed_fields(&history, &present) {
        found.push(Alteration { difference, words, is_roll_back: had_fields });
    }
    for apply in &present.facts.code {
        for (path, words) in changed_code(&history, own, apply) {
            let difference = Difference { path, place: Place::Entity, change: SchemaChange::OtherCode };
            found.push(Alteration { difference, words, is_roll_back: had_code });
        }
    }
    found
}

/// Whether two trees with the facts of `schema` differ only in what alters no stored value.
pub fn is_same_version(schema: &SchemaNode, stored: &SchemaNode, own: &SchemaNode) -> bool {
    let [stored, own] = [stored, own].map(KindFacts::of_tree);
    own.code == stored.code && own.keeps_fields_of(&stored, schema)
}

/// In the order of their facts.
fn versions_of<'a>(trees: &'a [SchemaNode], kind: &str) -> Vec<KindVersion<'a>> {
    let schemas = Vec::from_iter(trees.iter().filter(|it| it.name == kind).map(|it| (name_of_facts(it), it)));
    let mut versions = Vec::new();
    for tree in trees {
        let Some((_, schema)) = schemas.iter().find(|(name, _)| *name == tree.name) else { continue };
        let mut facts = KindFacts::of_tree(tree);
        // Calls check their parameters, so another type of one is no change of its visitor.
        for part in schema.parts.iter().filter(|it| Role::of(&it.name) != Role::Message) {
            facts.fields.add_visitors_of_serde(&part.name, part);
        }
        versions.push(KindVersion { schema, facts });
    }
    versions
}

/// The changes of one field have the same words, so that one entry accepts them all.
fn changed_fields(history: &[KindVersion<'_>], present: &KindVersion<'_>) -> Vec<(Difference, String)> {
    let mut newest = KindFacts::default();
    for earlier in history.iter().rev() {
        newest.fields.adopt(&earlier.facts.fields, &present.facts.fields);
    }
    let mut changes = present.facts.changes(&newest, present.schema);
    changes.retain(|(it, _)| it.may_alter());
    let words_of = |path: &str| -> String {
        changes.iter().filter(|(it, _)| it.path == path).map(|(_, words)| words.as_str()).collect()
    };
    changes.iter().map(|(it, _)| (it.clone(), words_of(&it.path))).collect()
}

/// The path of each part of one `apply` that treats a stored event differently, with its old and new hash.
fn changed_code(history: &[KindVersion<'_>], schema: &SchemaNode, own: &SchemaNode) -> Vec<(String, String)> {
    let mut earlier = Vec::new();
    for version in history.iter().rev() {
        earlier
            .extend(version.facts.code.iter().find(|it| it.name == own.name).map(|it| (version.schema, it)));
    }
    let Some(&(newest_schema, newest)) = earlier.first() else { return Vec::new() };
    let mut changed = Vec::new();
    let mut compare = |path: String, old: &str, new: &str| {
        if old != new {
            changed.push((path, format!("{old}>{new}")));
        }
    };
    let path_of = |arm: &SchemaNode| format!("{}/{}", own.name, arm.name);
    compare(own.name.clone(), &newest.form, &own.form);

    let mut new_arms = Vec::new();
    for arm in &own.parts {
        let is_new_event =
            || arm.name.split('/').any(|it| has_event(schema, it) && !has_event(newest_schema, it));
        let namesake = earlier.iter().find_map(|(_, apply)| apply.part(&arm.name));
        match namesake.or_else(|| arm_for(newest, &arm.name).filter(|_| !is_new_event())) {
            Some(old) => compare(path_of(arm), &old.form, &arm.form),
            None => new_arms.push(arm),
        }
    }
    for old in newest.parts.iter().filter(|old| own.part(&old.name).is_none()) {
        if let Some(arm) = arm_for(own, &old.name) {
            compare(path_of(old), &old.form, &arm.form);
        } else if !new_arms.is_empty() && new_arms.iter().all(|arm| arm.form != old.form) {
            // The variant may have a new name in Rust, and other code.
            compare(path_of(old), &old.form, &String::from_iter(new_arms.iter().map(|it| it.form.as_str())));
        } else if let Some(arm) = arm_of_alias(schema, own, &old.name) {
            compare(path_of(old), &old.form, &arm.form);
        }
    }
    changed
}

/// The arm that takes the events with this path of variants: their own, that of a variant around them, or the catch-all.
fn arm_for<'a>(apply: &'a SchemaNode, variants: &str) -> Option<&'a SchemaNode> {
    let mut paths =
        std::iter::successors(Some(variants), |it| Some(it.rsplit_once('/')?.0)).chain([CATCH_ALL]);
    paths.find_map(|path| apply.part(path))
}

/// The arm of the variant that has taken the last of these variants as an alias.
fn arm_of_alias<'a>(schema: &SchemaNode, apply: &'a SchemaNode, variants: &str) -> Option<&'a SchemaNode> {
    let has_name = |aliases: &str, path: &str| {
        let variant = letters_of(path.rsplit('/').next().unwrap_or_default());
        aliases.split('|').any(|alias| letters_of(alias) == variant)
    };
    let shares_variant = |arm: &&SchemaNode| {
        has_any_event(schema, &|aliases| has_name(aliases, variants) && has_name(aliases, &arm.name))
    };
    apply.parts.iter().find(shares_variant)
}

fn has_event(schema: &SchemaNode, variant: &str) -> bool {
    has_any_event(schema, &|name| letters_of(name) == letters_of(variant))
}

/// Whether an event of a kind has a variant with such a name, at any depth.
fn has_any_event(schema: &SchemaNode, is_wanted: &dyn Fn(&str) -> bool) -> bool {
    let mut events = schema.parts.iter().filter(|it| matches!(Role::of(&it.name), Role::Event(_)));
    events.any(|event| has_variant(event, is_wanted))
}

fn has_variant(node: &SchemaNode, is_wanted: &dyn Fn(&str) -> bool) -> bool {
    let is_variant = |part: &SchemaNode| node.base() == "enum" && is_wanted(&part.name);
    node.parts.iter().any(|part| is_variant(part) || has_variant(part, is_wanted))
}

/// Equal for a name in Rust and each name that serde's `rename_all` makes of it.
fn letters_of(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}
