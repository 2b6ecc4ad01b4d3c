//! Keys with UUIDs and dates: each spelling finds them, and a range has all keys between its bounds, in the order of their values.

use std::ops::{Bound, RangeBounds};

use chrono::{NaiveDate, NaiveDateTime};
use synod::prelude::*;
use synod::services::entities::{Collection, Kinds, TestEntity};
use uuid::Uuid;

use crate::entities::workflows::job::seconds;
use crate::entities::world::{TIMEOUT, World, run_cluster};

const OWNER: &str = "6f9619ff-8b86-4d11-b42d-00c04fc964ff";

const DAYS: Collection<NaiveDate, ()> = Collection::new("days");
const STAYS: Collection<(u8, NaiveDate, NaiveDate), ()> = Collection::new("stays");
const TEXTS: Collection<String, ()> = Collection::new("texts");

#[derive(Serialize, Deserialize)]
enum Stage {
    Open,
}

/// An unordered pair.
#[derive(Serialize, Deserialize)]
#[serde(from = "(String, String)")]
struct Pair(String, String);

impl From<(String, String)> for Pair {
    fn from((one, other): (String, String)) -> Self {
        if one <= other { Self(one, other) } else { Self(other, one) }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Chore {
    due: NaiveDate,
}

#[entity("chore", strict)]
impl Chore {
    fn apply(&mut self, due: NaiveDate) {
        self.due = due;
    }

    pub(crate) fn plan(chore: &mut Live<Self>, due: usize) {
        chore.persist(days()[due]);
    }

    #[index]
    fn by_due(&self) -> NaiveDate {
        self.due
    }

    #[index]
    fn by_owner(&self) -> (Uuid, NaiveDateTime, Stage, Option<bool>, Vec<u8>) {
        (OWNER.parse().unwrap(), self.due.into(), Stage::Open, None, vec![1])
    }

    #[index]
    fn by_pair(&self) -> Pair {
        let names = if self.due == NaiveDate::MAX { ["ann", "bob"] } else { ["1", "eve"] };
        Pair(names[0].to_owned(), names[1].to_owned())
    }

    pub(crate) fn fill(chore: &mut Live<Self>) {
        for day in days() {
            DAYS.put(chore, day, ());
            TEXTS.put(chore, day.to_string(), ());
        }
        stays().into_iter().for_each(|stay| STAYS.put(chore, stay, ()));
    }

    /// Compares each range with the bounds' own `contains`, in pages and in both orders.
    pub(crate) fn check_days(chore: &Live<Self>, start: usize) {
        for end in bounds(&days()) {
            let range = (bounds(&days())[start], end);
            let mut expected = Vec::from_iter(days().into_iter().filter(|it| range.contains(it)));
            let mut found = Vec::from_iter(DAYS.range(range).iter(chore).map(|(day, ())| day));
            assert_eq!(without_order_bc(found), without_order_bc(expected.clone()), "{range:?}");
            found = DAYS.range(range).descending().iter(chore).map(|(day, ())| day).collect();
            expected.reverse();
            assert_eq!(without_order_bc(found), without_order_bc(expected), "{range:?}");
        }
    }

    pub(crate) fn check_tuples_and_texts(chore: &Live<Self>) {
        let (day, last) = (days()[3], NaiveDate::MAX);
        for range in
            [(1, day, day)..=(1, day, last), (0, last, day)..=(1, day, day), (1, day, day)..=(1, last, last)]
        {
            let found = Vec::from_iter(STAYS.range(range.clone()).iter(chore).map(|(stay, ())| stay));
            let mut sorted = found.clone();
            sorted.sort_unstable();
            assert_eq!(
                sorted,
                Vec::from_iter(stays().into_iter().filter(|it| range.contains(it))),
                "{range:?}"
            );
            assert_eq!(found.first(), Some(range.start()));
        }
        assert_eq!(STAYS.prefix(1).descending().first(chore).map(|(stay, ())| stay.1), Some(last));
        assert_eq!(
            TEXTS.range(day.to_string()..=last.to_string()).iter(chore).count(),
            0,
            "a text is no date"
        );
    }
}

/// In ascending order.
fn days() -> Vec<NaiveDate> {
    let day = |year, month| NaiveDate::from_ymd_opt(year, month, 15).unwrap();
    vec![NaiveDate::MIN, day(-44, 3), day(-1, 3), day(2027, 3), day(2027, 4), day(12_000, 1), NaiveDate::MAX]
}

fn stays() -> Vec<(u8, NaiveDate, NaiveDate)> {
    let days = [days()[3], days()[4], NaiveDate::MAX];
    (0..3).flat_map(|room| days.map(|from| days.map(|to| (room, from, to)))).flatten().collect()
}

fn bounds(days: &[NaiveDate]) -> Vec<Bound<NaiveDate>> {
    days.iter()
        .flat_map(|day| [Bound::Included(*day), Bound::Excluded(*day)])
        .chain([Bound::Unbounded])
        .collect()
}

/// The years before 0 sort among themselves by their texts.
fn without_order_bc(mut days: Vec<NaiveDate>) -> Vec<NaiveDate> {
    let year_0 = NaiveDate::from_ymd_opt(0, 1, 1).unwrap();
    days.chunk_by_mut(|one, next| *one < year_0 && *next < year_0).for_each(<[_]>::sort_unstable);
    days
}

/// The chores have the positions of their days as ids. With this seed, the host reads from its disk.
fn with_chores(test: impl AsyncFnOnce(&World)) {
    run_cluster(&["d"], 2, async |world| {
        world.rest().await;
        world.restart(Some(Kinds::default().entity::<Chore>())).await;
        let chores = world.node("writer").entities_of::<Chore>().unwrap();
        for day in 0..days().len() {
            chores.get(day.to_string()).plan(day).deadline(TIMEOUT).await.unwrap();
        }
        seconds(5).await;
        test(&world).await;
    });
}

/// The ids of all pages of a query without types.
async fn found(world: &World, index: &str, parameters: &[(&str, &str)]) -> String {
    let first = world.entities().raw_index("chore", index).parameter("limit", "2");
    let first = parameters.iter().fold(first, |query, (name, text)| query.parameter(name, text));
    let (mut ids, mut query) = (String::new(), Some(first.clone()));
    while let Some(next) = query {
        let page = next.json(synod::internal::wire::JsonForm::Loose).await.unwrap();
        ids.extend(page["entries"].as_array().unwrap().iter().map(|it| it["id"].as_str().unwrap()));
        query = page["next"].as_str().map(|cursor| first.clone().parameter("after", cursor));
    }
    ids
}

#[test]
fn a_range_of_a_collection_has_the_dates_between_its_bounds() {
    let mut chore = TestEntity::<Chore>::new("one");
    chore.call(|it| it.fill()).unwrap();
    for start in 0..bounds(&days()).len() {
        chore.call(|it| it.check_days(start)).unwrap();
    }
    chore.call(|it| it.check_tuples_and_texts()).unwrap();
}

#[test]
fn a_range_of_an_index_has_the_dates_between_its_bounds() {
    with_chores(async |world| {
        let index = || world.node("writer").entities_of::<Chore>().unwrap().index(ChoreByDue);
        let page = index().range(days()[4]..=NaiveDate::MAX).await.unwrap();
        assert_eq!(Vec::from_iter(page.entries.into_iter().map(|it| it.key)), days()[4..]);
        assert_eq!(index().range(NaiveDate::MIN..=NaiveDate::MAX).count().await.unwrap().entries, 7);
        assert_eq!(found(world, "by_due", &[]).await, "2103456");
        assert_eq!(found(world, "by_due", &[("order", "desc")]).await, "6543012");
        assert_eq!(found(world, "by_due", &[("from", "2027-04-01")]).await, "456");
        assert_eq!(found(world, "by_due", &[("from", "-0044-03-15"), ("below", "2027-04-01")]).await, "213");
        let last = ("to", "+262142-12-31T23:59:59");
        assert_eq!(
            found(world, "by_owner", &[("prefix", OWNER), ("from", "2027-04-01T00:00:00"), last]).await,
            "456"
        );
    });
}

#[test]
fn an_index_finds_a_key_in_each_spelling_that_its_type_accepts() {
    with_chores(async |world| {
        for owner in [OWNER.to_uppercase(), OWNER.replace('-', ""), format!("urn:uuid:{OWNER}")] {
            assert_eq!(found(world, "by_owner", &[("prefix", &owner)]).await, "2103456", "{owner}");
            let day = ("prefix", "2027-3-15T00:00:00.000");
            assert_eq!(found(world, "by_owner", &[("prefix", &owner), day]).await, "3", "{owner}");
        }
        assert_eq!(found(world, "by_due", &[("prefix", "2027-4-15")]).await, "4");
        assert_eq!(found(world, "by_due", &[("from", "2027-3-1"), ("to", "2027-3-31")]).await, "3");
        assert_eq!(
            found(world, "by_pair", &[("prefix", "ann")]).await,
            "6",
            "no made-up part enters the prefix"
        );
    });
}
