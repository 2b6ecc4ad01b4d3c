//! `check` lists the changes of indexes and unique values.
#![allow(dead_code, reason = "the kinds are only traced")]

use synod::prelude::*;

#[derive(Default, Serialize, Deserialize)]
struct Plain(String);

#[entity("member", strict)]
impl Plain {
    fn apply(&mut self, name: String) {
        self.0 = name;
    }

    pub(super) fn look(&self) {}
}

#[derive(Default, Serialize, Deserialize)]
struct Exact(String);

#[entity("member", strict)]
impl Exact {
    fn apply(&mut self, name: String) {
        self.0 = name;
    }

    pub(super) fn look(&self) {}

    #[index]
    pub(super) fn by_name(&self) -> String {
        self.0.clone()
    }

    #[unique("name")]
    fn name(&self) -> String {
        self.0.clone()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Folded(String);

#[entity("member", strict)]
impl Folded {
    fn apply(&mut self, name: String) {
        self.0 = name;
    }

    pub(super) fn look(&self) {}

    #[index]
    pub(super) fn by_name(&self) -> String {
        self.0.to_lowercase()
    }

    #[unique("name")]
    fn name(&self) -> String {
        self.0.to_lowercase()
    }
}

/// The class, path and fact of each difference within the kind.
fn changes(stored: &Kinds, own: &Kinds) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("schema.txt");
    stored.assert_schema(&file);
    let all = own.schema_differences(&std::fs::read_to_string(file).unwrap()).unwrap();
    let lines = all.iter().map(ToString::to_string).filter(|line| line.contains("member/"));
    lines.map(|line| line.rsplit_once(": ").unwrap().0.to_owned()).collect()
}

#[test]
fn added_changed_and_removed_indexes_and_unique_values_have_their_classes() {
    let plain = Kinds::default().entity::<Plain>();
    let (exact, folded) = (Kinds::default().entity::<Exact>(), Kinds::default().entity::<Folded>());
    assert!(changes(&exact, &exact).is_empty());
    for (stored, own, fact, class) in [
        (&plain, &exact, "it is new", "one-way"),
        (&exact, &folded, "it has changed", "safe"),
        (&exact, &plain, "it is removed", "unchecked"),
    ] {
        let index = format!("safe       member/index by_name: {fact}");
        assert_eq!(changes(stored, own), [index, format!("{class:9}  member/unique name: {fact}")]);
    }
}
