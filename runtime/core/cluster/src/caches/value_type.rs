//! [`ValueType`]: tells the values that a program's type has written from those of another version, which it would also decode.

use std::panic::{AssertUnwindSafe, catch_unwind};

use synod_wire::address::stable_hash;
use synod_wire::{
    Encodable, SchemaNode, TraceFn, UNCHECKED, encode_named, entries, is_map, parts, text, trace_value,
};

#[derive(Clone, Copy)]
pub(super) struct ValueType {
    /// The hash of its schema. `None` for a type without fields, which has no default that could stand in for a value.
    pub(super) hash: Option<u64>,
    /// Whether the schema lacks some fields, as it does below `tag`, `untagged` and `flatten`.
    pub(super) has_hidden_fields: bool,
}

impl ValueType {
    pub(super) fn of(trace: TraceFn) -> Self {
        let schema = trace_value("value", trace);
        let has_hidden_fields = has_form(&schema, UNCHECKED);
        let has_fields = has_hidden_fields || has_form(&schema, "struct");
        Self { hash: has_fields.then(|| hash_of(&schema)), has_hidden_fields }
    }
}

/// Whether a decoded value writes the fields that `stored` has, and no others.
pub(super) fn has_stored_fields(value: &dyn Encodable, stored: &[u8]) -> bool {
    let written = catch_unwind(AssertUnwindSafe(|| encode_named(value, None))).ok().flatten();
    written.is_some_and(|written| written == stored || hash_of_keys(&written) == hash_of_keys(stored))
}

fn has_form(node: &SchemaNode, form: &str) -> bool {
    node.base() == form || node.parts.iter().any(|part| has_form(part, form))
}

/// The order of fields does not count, because they are read by name.
fn hash_of(node: &SchemaNode) -> u64 {
    let parts = node.parts.iter().map(hash_of).fold(0, u64::wrapping_add);
    stable_hash(format!("{} {} {parts}", node.name, node.form).as_bytes())
}

/// Covers the keys of all maps in a value whose depth is checked, in any order.
fn hash_of_keys(value: &[u8]) -> u64 {
    let names = entries(value).take_while(|_| is_map(value)).filter_map(|(key, _)| text(key));
    let own = names.map(|name| stable_hash(name.as_bytes()));
    own.chain(parts(value).map(hash_of_keys)).fold(0, u64::wrapping_add)
}
