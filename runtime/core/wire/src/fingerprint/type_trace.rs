//! Traces a stored type, each part alone. A default is found by leaving its field out.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::part_probe::{PartProbe, ProbeEnd, ProbeGoal, TraceFn, TracedForm};
use super::schema_node::{DERIVED_VISITOR, FieldPresence, SchemaNode, UNCHECKED};

/// Parts beyond these limits are unchecked.
const DEPTH_MAX: usize = 32;
const PARTS_MAX: usize = 1_000;
const TUPLE_LENGTH_MAX: usize = 32;

/// The structure of a state, an event, a row or a message.
pub fn trace_value(name: &str, trace: TraceFn) -> SchemaNode {
    TypeTrace::new(trace).node(name)
}

/// The structure of a collection's key.
pub fn trace_key(trace: TraceFn) -> SchemaNode {
    TypeTrace { is_key: true, ..TypeTrace::new(trace) }.node("key")
}

struct TypeTrace {
    trace: TraceFn,
    is_key: bool,
    path: Vec<usize>,
    /// The form and the type at each level of the path. The fields of a variant have the type of their enum.
    open: Vec<(&'static str, &'static str)>,
    count: usize,
}

impl TypeTrace {
    const fn new(trace: TraceFn) -> Self {
        Self { trace, is_key: false, path: Vec::new(), open: Vec::new(), count: 0 }
    }

    /// The part at the end of the path.
    fn node(&mut self, name: &str) -> SchemaNode {
        self.count += 1;
        let unchecked = SchemaNode::new(name, UNCHECKED, Vec::new());
        let ProbeEnd::Form(found) = self.ask(ProbeGoal::Form) else { return unchecked };
        let is_long = found.names.is_empty() && found.length > TUPLE_LENGTH_MAX;
        if found.form == UNCHECKED || is_long || self.path.len() == DEPTH_MAX || self.count > PARTS_MAX {
            return unchecked;
        }
        if self.open.contains(&(found.form, found.value)) {
            return SchemaNode::new(name, "recursive", Vec::new());
        }
        self.open.push((found.form, found.value));
        let parts = match found.form {
            "struct" | "enum" => self.named_parts(found.names),
            "tuple" => (0..found.length).map(|at| self.part(at, &at.to_string())).collect(),
            "option" => vec![self.part(0, "some")],
            "list" => vec![self.part(0, "item")],
            "map" => vec![self.part(0, "key"), self.part(1, "value")],
            "newtype" => vec![self.part(0, &short_name(found.value))],
            _ => Vec::new(),
        };
        self.open.pop();
        let mut node =
            SchemaNode { visitor: found.visitor, ..SchemaNode::new(name, &form_of(&found), parts) };
        if found.form == "struct" && !self.is_key {
            self.find_defaults(&mut node);
        }
        // A struct with `flatten` asks for such a map.
        if found.form == "map" && node.parts[0].form == UNCHECKED { unchecked } else { node }
    }

    fn ask(&self, goal: ProbeGoal<'_>) -> ProbeEnd {
        let probe = PartProbe { path: &self.path, goal, is_key: self.is_key };
        match catch_unwind(AssertUnwindSafe(|| (self.trace)(probe))) {
            Ok(Err(end)) => end,
            Ok(Ok(())) | Err(_) => ProbeEnd::Rejected,
        }
    }

    fn part(&mut self, at: usize, name: &str) -> SchemaNode {
        self.path.push(at);
        let node = self.node(name);
        self.path.pop();
        node
    }

    /// Serde lists the aliases of a field or variant side by side.
    fn named_parts(&mut self, names: &[&'static str]) -> Vec<SchemaNode> {
        let (mut parts, mut previous) = (Vec::<SchemaNode>::new(), None::<String>);
        for (at, &serde_name) in names.iter().enumerate() {
            let name = SchemaNode::escaped(serde_name);
            let identity =
                if let ProbeEnd::Identity(it) = self.ask(ProbeGoal::Identity(at)) { Some(it) } else { None };
            match parts.last_mut().filter(|_| identity.is_some() && identity == previous) {
                Some(same) => same.name = format!("{}|{name}", same.name),
                None => parts.push(SchemaNode { serde_name, ..self.part(at, &name) }),
            }
            previous = identity;
        }
        parts
    }

    /// Gives the struct one missing field after another. It also finds `deny_unknown_fields`.
    fn find_defaults(&self, node: &mut SchemaNode) {
        let mut required = Vec::<&str>::new();
        let others = loop {
            match self.ask(ProbeGoal::Fields(&required)) {
                ProbeEnd::MissingField(name) if !required.contains(&name) => required.push(name),
                ProbeEnd::Complete => break FieldPresence::Default,
                _ => break FieldPresence::Unknown,
            }
        };
        for field in &mut node.parts {
            if !required.iter().any(|name| field.has_name(&SchemaNode::escaped(name))) {
                field.presence = others;
            }
        }
        if matches!(self.ask(ProbeGoal::Fields(&["\0"])), ProbeEnd::UnknownField) {
            node.form.push_str(" exact");
        }
    }
}

fn form_of(TracedForm { form, value, visitor, .. }: &TracedForm) -> String {
    let is_of_serde = matches!(*form, "empty" | "ignored")
        || visitor.contains("::de::impls::")
        || visitor.contains(DERIVED_VISITOR);
    if is_of_serde { (*form).to_owned() } else { format!("{form} of {}", short_name(value)) }
}

/// Without its module and its parameters.
fn short_name(type_name: &str) -> String {
    SchemaNode::escaped(
        type_name.split('<').next().and_then(|path| path.rsplit("::").next()).unwrap_or_default(),
    )
}

#[cfg(test)]
#[allow(dead_code, reason = "the types are only traced")]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use serde::Deserialize;

    use super::*;
    use crate::fingerprint::part_probe::probe_type;

    #[derive(Deserialize)]
    struct TracedOrder {
        id: Bytes,
        #[serde(alias = "amount")]
        cents: u64,
        #[serde(default)]
        extra: serde_json::Value,
        stage: TracedStage,
        #[serde(rename = "a b")]
        next: Option<Box<TracedOrder>>,
        lines: BTreeMap<String, TracedLine>,
    }

    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    enum TracedStage {
        #[serde(alias = "New")]
        Open,
        Paid {
            at: (u8, bool),
        },
    }

    #[derive(Deserialize)]
    struct TracedLine {
        flat: TracedFlat,
        count: u8,
    }

    #[derive(Deserialize)]
    struct TracedFlat {
        count: u8,
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }

    /// Clusters store this text.
    const TEXT: &str = r"state: struct
  id: bytes of Bytes
  amount|cents: u64
  extra: unchecked, default
  stage: enum
    New|Open: empty
    Paid: struct exact
      at: tuple
        0: u8
        1: bool
  a\u{20}b: option, default
    some: recursive
  lines: map
    key: text
    value: struct
      flat: unchecked
      count: u8, default unchecked
";

    #[test]
    fn a_part_that_cannot_be_traced_hides_no_other() {
        let traced = trace_value("state", probe_type::<TracedOrder>);
        assert_eq!(traced.to_string(), TEXT);
        assert_eq!(SchemaNode::parse(TEXT), Some(vec![traced]));
        assert_eq!([SchemaNode::parse("  a: u8"), SchemaNode::parse("a")], [None, None]);
    }
}
