//! [`StateEncoding`]: how a program writes the state of a machine, and so which digests of states can be compared.

use synod_wire::address::stable_hash;
use synod_wire::{
    Edit, ExaminedType, FieldFacts, SchemaNode, UNCHECKED, WRITTEN, edited, entries, is_empty, is_map, parts,
    text, trace_value, unordered_hash,
};

pub(crate) struct StateEncoding {
    schema: SchemaNode,
    /// A hash of the schema, the removed fields, and when each field is written. Only programs with the same one compare digests.
    pub(crate) hash: u64,
}

impl StateEncoding {
    pub(crate) fn of(state: ExaminedType, removed: &[&str]) -> Self {
        let schema = trace_value("state", state.trace);
        let mut facts = FieldFacts::default();
        facts.examine("state", &schema, state.rewriter, None);
        let mut description = format!("{schema}{}", removed.join(" "));
        for line in facts.to_lines() {
            description.push_str(facts.word(&line.name, WRITTEN).unwrap_or_default());
        }
        Self { schema, hash: stable_hash(description.as_bytes()) }
    }

    /// The same encoding in a program that has acknowledged so many changes of `update`.
    pub(crate) fn after_updates(self, accepted: u16) -> Self {
        Self { hash: self.hash.wrapping_add(accepted.into()), ..self }
    }

    /// Whether `hash` is that of this encoding after any number of such changes.
    pub(crate) fn is_encoding_of(&self, hash: u64) -> bool {
        u16::try_from(hash.wrapping_sub(self.hash)).is_ok()
    }

    /// Logs hold such digests, so the result must never change for one [`StateEncoding::hash`].
    pub(crate) fn digest(&self, state: &[u8]) -> u64 {
        let mut removals = Vec::new();
        find_empty_fields(state, &self.schema, &mut removals);
        if removals.is_empty() { unordered_hash(state) } else { unordered_hash(&edited(state, removals)) }
    }
}

/// Serde hides the fields below `tag`, `untagged` and `flatten`, so a program with the same hash may lack an empty one there.
fn find_empty_fields(value: &[u8], node: &SchemaNode, removals: &mut Vec<Edit>) {
    match node.base() {
        "option" => find_empty_fields(value, &node.parts[0], removals),
        "list" | "tuple" | "map" => {
            for (part, inner) in parts(value).zip(node.parts.iter().cycle()) {
                find_empty_fields(part, inner, removals);
            }
        }
        "struct" | "enum" => {
            for (name, part) in entries(value) {
                let Some(inner) = text(name).and_then(|name| node.part(name)) else { continue };
                find_empty_fields(part, inner, removals);
            }
        }
        UNCHECKED => {
            for (name, part) in entries(value) {
                if is_map(value) && text(name).is_some() && is_empty(part) {
                    removals.push((name.as_ptr().addr(), None));
                }
            }
            for part in parts(value) {
                find_empty_fields(part, node, removals);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::BytesMut;
    use serde::de::DeserializeOwned;
    use serde::{Deserialize, Serialize};
    use synod_wire::{Form, encode};

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Shelf<T> {
        items: BTreeMap<String, Option<T>>,
    }

    #[derive(Serialize, Deserialize)]
    struct Noted {
        note: Option<u8>,
    }

    #[derive(Serialize, Deserialize)]
    struct SparselyNoted {
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<u8>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Book { pages: u8 },
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum WiderTagged {
        Book {
            pages: u8,
            #[serde(default)]
            title: String,
        },
    }

    /// The hash of the encoding and the digest, for a state with this one item.
    fn hashes<T: Serialize + DeserializeOwned>(item: T, removed: &[&str]) -> (u64, u64) {
        let state = Shelf { items: BTreeMap::from([("a".to_owned(), Some(item))]) };
        let mut bytes = BytesMut::new();
        encode(&state, Form::Named, &mut bytes).unwrap();
        let encoding = StateEncoding::of(ExaminedType::of::<Shelf<T>>(), removed);
        (encoding.hash, encoding.digest(&bytes))
    }

    #[test]
    fn another_encoding_of_a_state_is_no_difference_and_another_state_is_one() {
        let book = |pages: u8, removed: &[&str]| hashes(Tagged::Book { pages }, removed);
        let titled = |title: &str| hashes(WiderTagged::Book { pages: 7, title: title.to_owned() }, &[]);
        let noted = |note: Option<u8>| hashes(Noted { note }, &[]);
        let stock = |name: &str| hashes(BTreeMap::from([(name.to_owned(), 0_u8)]), &[]);
        for (case, one, other, differs) in [
            ("skip_serializing_if", noted(None), hashes(SparselyNoted { note: None }, &[]), false),
            ("a new tagged field", book(7, &[]), titled(""), false),
            ("a removed tagged field", titled("Emma"), book(7, &["title"]), false),
            ("a tagged value", titled(""), titled("Emma"), true),
            ("a tagged zero", book(0, &[]), book(7, &[]), true),
            ("zero and none", noted(Some(0)), noted(None), true),
            ("the key of a zero", stock("x"), stock("y"), true),
        ] {
            assert_eq!(one.0 == other.0 && one.1 != other.1, differs, "{case}");
        }
    }
}
