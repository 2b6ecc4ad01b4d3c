//! Pages, cursors, limits and changed types, in the test kit.

use std::ops::Bound;

use serde_json::json;
use synod::prelude::*;
use synod::services::entities::{Collection, RowCursor, RowPage, TestEntity};

use crate::entities::collections::shelf::{Shelf, Step};

const VISITS: Collection<(String, i64), ()> = Collection::new("visits");
const NAMES: Collection<String, ()> = Collection::new("names");

/// One collection as four versions of a program declare it.
const PLAIN: Collection<u8, Plain> = Collection::new("prices");
const NOTED: Collection<u8, Noted> = Collection::new("prices");
const RENAMED: Collection<u8, Cents> = Collection::new("prices");
const CONVERTED: Collection<u8, Cents> = Collection::new("prices").with_earlier::<Plain>();

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Plain {
    euros: u32,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Noted {
    euros: u32,
    #[serde(default)]
    note: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Cents {
    #[serde(default)]
    cents: u32,
}

impl From<Plain> for Cents {
    fn from(old: Plain) -> Self {
        Self { cents: 100 * old.euros }
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Site;

#[derive(Serialize, Deserialize)]
pub(crate) struct Visited;

#[entity("site")]
impl Site {
    fn apply(&mut self, Visited: Visited) {}

    pub(crate) fn visit(site: &mut Live<Self>, user: String, day: i64) {
        site.persist(Visited);
        NAMES.put(site, user.clone(), ());
        VISITS.put(site, (user, day), ());
    }

    pub(crate) fn visits(
        site: &Live<Self>,
        user: String,
        after: Option<RowCursor>,
        limit: u32,
    ) -> RowPage<(String, i64), ()> {
        VISITS.prefix(user).descending().after(after).page(site, limit as usize)
    }

    pub(crate) fn names(site: &Live<Self>, from: String, to: String) -> Vec<String> {
        let last = NAMES.starts_with(&from).descending().first(site);
        let between = NAMES.range((Bound::Excluded(from), Bound::Included(to))).iter(site);
        between.chain(last).map(|(name, ())| name).collect()
    }

    pub(crate) fn raise(site: &mut Live<Self>, key: u8) {
        let euros = PLAIN.get(site, key).map_or(1, |price| price.euros + 1);
        PLAIN.put(site, key, Plain { euros });
    }

    pub(crate) fn note(site: &mut Live<Self>, key: u8) {
        NOTED.put(site, key, Noted { euros: 5, note: "sale".to_owned() });
    }

    pub(crate) fn set_cents(site: &mut Live<Self>, key: u8) {
        CONVERTED.put(site, key, Cents { cents: 7 });
    }
}

#[test]
fn pages_follow_their_cursor_through_json_and_stay_in_their_range() {
    let mut site = TestEntity::<Site>::new("one");
    for (user, day) in
        [("an", 1), ("ann", -300), ("ann", 0), ("ann", 2), ("ann", 300), ("ann\0", 1), ("bo", 1)]
    {
        site.call(|it| it.visit(user, day)).unwrap();
    }
    assert_eq!(site.call(|it| it.names("an", "ann")).unwrap(), ["ann", "ann\0"]);
    assert_eq!(site.call(|it| it.names("z", "a")).unwrap(), [""; 0]);
    let mut read = |user: &str, after: &serde_json::Value, limit| {
        let after: Option<RowCursor> = serde_json::from_value(after.clone()).unwrap();
        json!(site.call(|it| it.visits(user, after, limit)).unwrap())
    };
    let empty = read("ann", &json!(null), 0);
    let first = read("ann", &empty["next"], 2);
    assert_eq!(first["rows"], json!([[["ann", 300], null], [["ann", 2], null]]));
    assert_eq!(
        read("ann", &first["next"], 2),
        json!({"rows": [[["ann", 0], null], [["ann", -300], null]], "next": null})
    );
    assert_eq!(read("an", &json!("rffff"), 9)["rows"], json!([[["an", 1], null]]));
    assert_eq!(read("bo", &first["next"], 9)["rows"], json!([]));
    for text in ["", "12", "r1", "r+1", "rä", &format!("r{}", "00".repeat(1_025))] {
        assert!(text.parse::<RowCursor>().is_err(), "{text}");
    }
}

#[test]
fn values_change_as_states_do() {
    let (mut site, refused) = (TestEntity::<Site>::new("one"), Err(AskError::not_executed(Cause::Decode)));
    site.call(|it| it.raise(1)).unwrap();
    assert_eq!(site.rows(NOTED).unwrap(), [(1, Noted { euros: 1, note: String::new() })]);
    assert!(site.rows(RENAMED).unwrap_err().to_string().contains("euros"));

    site.call(|it| it.note(2)).unwrap();
    assert_eq!(site.rows(PLAIN).unwrap()[1], (2, Plain { euros: 5 }));
    for euros in [6, 7] {
        site.call(|it| it.raise(2)).unwrap();
        assert_eq!(site.rows(NOTED).unwrap()[1], (2, Noted { euros, note: "sale".to_owned() }));
    }

    site.call(|it| it.set_cents(2)).unwrap();
    assert_eq!(site.rows(CONVERTED).unwrap(), [(1, Cents { cents: 100 }), (2, Cents { cents: 7 })]);
    assert_eq!(site.call(|it| it.raise(2)), refused);
}

#[test]
fn a_message_beyond_a_limit_changes_nothing() {
    let mut kit = TestEntity::<Shelf>::new("one");
    kit.call(|it| it.run(vec![Step::Put(0, 1, 1_000_000)])).unwrap();
    kit.call(|it| it.run(vec![Step::Get(1); 1_000])).unwrap();
    for steps in [
        vec![Step::Put(1, 2, 1 << 20)],
        vec![Step::Put(1, 5, 1_000_000)],
        vec![Step::GetOrCatch(1); 1_001],
        vec![Step::Get(0); 17],
    ] {
        let steps = [vec![Step::Mark, Step::Put(9, 10, 1)], steps].concat();
        assert_eq!(kit.call(|it| it.run(steps)), Err(AskError::not_executed(Cause::TooLarge)));
    }
    assert_eq!(kit.call(|it| it.run(vec![Step::Put(1, 2, 1), Step::Up(0, 99, 9)])), Ok(vec![(0, 0), (1, 0)]));
}
