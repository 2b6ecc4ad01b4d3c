//! Keeps a turn from acting on rows whose key has another type, or beside a collection that its program lacks.

use std::sync::OnceLock;

use synod_actors::entity_name::kind_of;
use synod_wire::error::Cause;
use synod_wire::schema_changes::difference::DifferenceClass;
use synod_wire::schema_changes::key_comparison::compare_keys;
use synod_wire::{SchemaNode, TraceFn, UNCHECKED, trace_key};

use crate::model::collections::stored_form::{fault, row_key};
use crate::model::entity::EntityTurn;
use crate::model::stored_schema::collection_marks::CollectionMark;
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::turn_failure::{Failed, TurnRefusal};
use crate::model::turn_rows::RowFault;
use crate::persistence::rows::keys::RowSpan;

/// A key whose schema is longer is unchecked.
const KEY_TEXT_BYTES_MAX: usize = 8 << 10;

/// Fails a turn whose entity has rows in a collection that this program lacks. Call it after the handler, which may use an undeclared one.
pub(crate) fn check_collections(turn: &EntityTurn) -> Result<(), Failed> {
    let marks = &turn.rows.marks;
    for CollectionMark { kind, collection, is_own, .. } in marks.all() {
        if is_own.get().is_some() || kind != kind_of(&turn.name) {
            continue;
        }
        // Once a program has written it from outside its block, this may be that program.
        let is_explicit = marks.of(kind, collection).all(|mark| mark.is_explicit);
        let lacks = |own: &DeclaredKind| {
            if is_explicit { !own.names_collection(collection) } else { own.lacks_collection(collection) }
        };
        let is_unknown = DeclaredKind::find(&turn.settings, kind)
            .is_some_and(|own| lacks(own) && !own.has_removed(collection));
        // This very program may have written an undeclared one.
        if !is_unknown || marks.of(kind, collection).any(|mark| !mark.is_declared) {
            continue;
        }
        let reason = "this program lacks it: run the version that wrote it, rename it with `.was(…)`, name it in `collections(…)` of #[entity], or give up its rows with Entity::REMOVED";
        let (why, reason) = match turn.rows.had_any(RowSpan::of_prefix(&row_key(&turn.name, collection, &[])))
        {
            Ok(false) => continue,
            Ok(true) => fault(collection, TurnRefusal::Unreadable, reason),
            Err(why) => (why, None),
        };
        return Err(Failed { why, is_torn: !turn.actions.is_empty(), reason });
    }
    Ok(())
}

/// Compares a key with the stored ones, once in a tenure. Gives whether the shard has this program's mark.
pub(super) fn check_key(turn: &EntityTurn, collection: &str, key: TraceFn) -> Result<bool, RowFault> {
    let mut has_own = false;
    for mark in turn.rows.marks.of(kind_of(&turn.name), collection) {
        has_own |= match mark.is_own.get() {
            Some(is_own) => *is_own,
            None => compare_mark(mark, &own_mark(turn, collection, key))?,
        };
    }
    Ok(has_own)
}

/// The same before a `put`, which stores the mark if the shard lacks it.
pub(crate) fn mark_key(turn: &mut EntityTurn, collection: &str, key: TraceFn) -> Result<(), RowFault> {
    let rows = &turn.rows;
    if check_key(turn, collection, key)? || rows.new_marks.iter().any(|it| it.collection == collection) {
        return Ok(());
    }
    let declared = DeclaredKind::find(&turn.settings, kind_of(&turn.name));
    if rows.marks.is_full() {
        // Without the mark, an earlier program would answer from the empty source.
        if declared.is_some_and(|it| it.converts_into(collection)) {
            let reason =
                "its shard has too many names of collections to record a conversion: run the earlier program";
            return Err(fault(collection, TurnRefusal::Unreadable, reason));
        }
        return Ok(());
    }
    if declared.is_some_and(|it| it.lacks_collection(collection)) {
        let reason = "its kind has to declare it: name it in `collections(…)` of #[entity]";
        return Err(fault(collection, Cause::Encode, reason));
    }
    let mark = own_mark(turn, collection, key);
    turn.rows.new_marks.push(mark);
    Ok(())
}

fn own_mark(turn: &EntityTurn, collection: &str, key: TraceFn) -> CollectionMark {
    let kind = kind_of(&turn.name).to_owned();
    let own = DeclaredKind::find(&turn.settings, &kind);
    let is_declared = own.is_some_and(|it| !it.lacks_collection(collection));
    let is_explicit = own.is_some_and(|it| it.names_collection(collection));
    let declared_key = own.and_then(|it| it.collection_parts(collection).into_iter().next());
    let mut key = declared_key.unwrap_or_else(|| trace_key(key)).to_string();
    if key.len() > KEY_TEXT_BYTES_MAX {
        key = SchemaNode::new("key", UNCHECKED, Vec::new()).to_string();
    }
    CollectionMark {
        kind,
        collection: collection.to_owned(),
        is_declared,
        is_explicit,
        key,
        is_own: OnceLock::new(),
    }
}

/// Gives whether the two are equal.
fn compare_mark(stored: &CollectionMark, own: &CollectionMark) -> Result<bool, RowFault> {
    if let [Some(old), Some(new)] = [stored, own].map(|mark| SchemaNode::parse(&mark.key)?.pop())
        && let Some((DifferenceClass::Misreads, reason)) = compare_keys(&old, &new)
    {
        return Err(fault(&own.collection, TurnRefusal::Unreadable, &reason));
    }
    Ok(*stored.is_own.get_or_init(|| stored.is_same(own)))
}
