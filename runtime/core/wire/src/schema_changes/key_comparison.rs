//! Compares the types of two keys. A stored key is a flat list without names, so positions count.

use crate::fingerprint::schema_node::SchemaNode;
use crate::schema_changes::difference::DifferenceClass;

/// One part of a key, with the names of the fields and newtypes around it.
struct KeySlot<'a> {
    label: String,
    node: &'a SchemaNode,
}

/// `None` if they are known to be equal.
pub fn compare_keys(stored: &SchemaNode, own: &SchemaNode) -> Option<(DifferenceClass, String)> {
    let (old, new) = (slots_of(stored, ""), slots_of(own, ""));
    let changed = Vec::from_iter(old.iter().zip(&new).filter(|(old, new)| old.label != new.label));
    let has_moved = changed
        .iter()
        .any(|(_, new)| !new.label.is_empty() && changed.iter().any(|it| it.0.label == new.label));
    let any = |test: fn(&SchemaNode, &SchemaNode) -> bool| {
        old.iter().zip(&new).any(|(old, new)| test(old.node, new.node))
    };
    let is_traced = old.iter().chain(&new).all(|slot| encoding_of(slot.node).is_some());
    let is_other = old.len() != new.len()
        || any(|old, new| encoding_of(old) != encoding_of(new))
        || any(|old, new| lacks_variant(old, new) && lacks_variant(new, old))
        // Two integers of a tuple have changed places.
        || (any(is_widened) && any(|old, new| is_widened(new, old)));
    let (class, effect) = if (has_moved && old.len() == new.len()) || (is_traced && is_other) {
        (DifferenceClass::Misreads, "restore the type, or use a new name and Collection::converted_from")
    } else if is_traced && stored == own {
        return None;
    } else if !is_traced || any(|_, new| new.parts.iter().any(|it| it.name.contains('|'))) {
        (DifferenceClass::Unchecked, "each key has to keep its bytes")
    } else if any(|old, new| new.is_narrower_than(old) || lacks_variant(old, new)) {
        (DifferenceClass::Refuses, "a range fails at a key that does not fit, so keep the type")
    } else if any(|old, new| old.base() != new.base() && old.integer().is_none()) {
        // The text "balcony" is another key than the variant `Balcony`, and 0.1 has other bits as `f32`.
        (DifferenceClass::Unchecked, "each key has to keep its bytes, or use Collection::converted_from")
    } else {
        (DifferenceClass::OneWay, "stored keys keep their bytes")
    };
    Some((
        class,
        format!("the stored key is ({}), and this program has ({}): {effect}", shown(&old), shown(&new)),
    ))
}

fn slots_of<'a>(node: &'a SchemaNode, label: &str) -> Vec<KeySlot<'a>> {
    let mut slots = Vec::new();
    if !matches!(node.base(), "struct" | "newtype" | "tuple" | "option") {
        let type_name = node.form.split_once(" of ").map(|(_, name)| format!("{name} "));
        slots.push(KeySlot { label: format!("{label}{}", type_name.unwrap_or_default()), node });
    }
    for part in &node.parts {
        match node.base() {
            "struct" | "newtype" => slots.extend(slots_of(part, &format!("{label}{} ", part.name))),
            "tuple" | "option" | "list" => slots.extend(slots_of(part, label)),
            _ => {}
        }
    }
    slots
}

/// Equal for types whose equal values have equal bytes.
fn encoding_of(node: &SchemaNode) -> Option<&str> {
    match node.base() {
        "char" | "text" | "enum" => Some("text"),
        "f32" | "f64" => Some("float"),
        form @ ("bool" | "bytes" | "list" | "unit") => Some(form),
        _ => node.integer().map(|_| "integer"),
    }
}

fn lacks_variant(old: &SchemaNode, new: &SchemaNode) -> bool {
    new.base() == "enum" && old.parts.iter().any(|variant| new.part(&variant.name).is_none())
}

fn is_widened(old: &SchemaNode, new: &SchemaNode) -> bool {
    old.is_narrower_than(new) && !new.is_narrower_than(old)
}

fn shown(slots: &[KeySlot<'_>]) -> String {
    let show = |KeySlot { label, node }: &KeySlot<'_>| {
        let variants = node.parts.iter().filter(|_| node.base() == "enum");
        variants.fold(format!("{label}{}", node.base()), |text, variant| format!("{text} {}", variant.name))
    };
    Vec::from_iter(slots.iter().map(show)).join(", ")
}
