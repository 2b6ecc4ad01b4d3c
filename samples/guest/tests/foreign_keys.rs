//! Keys of jiff and time: each spelling finds them, and a range up to a limit of their type is whole.

use jiff::civil::Date;
use synod_app::prelude::*;
use synod_testkit::{TIMEOUT, eventually};
use uuid::Uuid;

use crate::guest::usual_types::parsed;

const OWNER: &str = "6f9619ff-8b86-4d11-b42d-00c04fc964ff";

/// An index, the parameters of a query, and the number of its entries.
type Query = (&'static str, &'static [(&'static str, &'static str)], usize);

const QUERIES: [Query; 12] = [
    ("by_day", &[("prefix", "20270315")], 1),
    ("by_day", &[("prefix", "+002027-03-15")], 1),
    ("by_day", &[("prefix", "2027-03-15T10:00:00")], 1),
    ("by_day", &[("from", "-009999-01-01"), ("to", "9999-12-31")], 4),
    ("by_day", &[("from", "-000044-03-15")], 3),
    ("by_day", &[("below", "-000044-03-15")], 1),
    ("by_day", &[("from", "20270315"), ("to", "99991231")], 2),
    // The crate `time` writes a year and its day.
    ("by_ordinal", &[("prefix", "2027"), ("prefix", "74")], 1),
    ("by_ordinal", &[("prefix", "[2027, 74]")], 1),
    ("by_ordinal", &[("from", "[-9999, 1]"), ("to", "[9999, 365]")], 3),
    ("by_owner", &[("prefix", "6F9619FF8B864D11B42D00C04FC964FF"), ("order", "any")], 1),
    ("by_owner", &[("prefix", OWNER), ("prefix", "PT90M")], 1),
];

#[derive(Default, Serialize, Deserialize)]
struct Shelf(u8);

#[entity("shelf")]
impl Shelf {
    fn apply(&mut self, count: u8) {
        self.0 = count;
    }

    pub(crate) fn fill(shelf: &mut Live<Self>) {
        shelf.persist(1);
    }

    #[index]
    pub(crate) fn by_day(&self) -> Vec<Date> {
        vec![Date::MIN, parsed("-000044-03-15"), parsed("2027-03-15"), Date::MAX]
    }

    #[index]
    pub(crate) fn by_ordinal(&self) -> Vec<time::Date> {
        vec![time::Date::MIN, time::Date::from_ordinal_date(2027, 74).unwrap(), time::Date::MAX]
    }

    #[index]
    pub(crate) fn by_owner(&self) -> (Uuid, jiff::SignedDuration, Date) {
        (parsed(OWNER), parsed("PT1H30M"), parsed("2027-03-15"))
    }
}

#[tokio::test]
async fn an_index_finds_foreign_keys_in_each_spelling_and_up_to_their_limits() {
    let node = App::start_temporary(|| App::new("demo").entity::<Shelf>()).await.unwrap();
    let shelves = node.entities_of::<Shelf>().unwrap();
    shelves.get("one").fill().deadline(TIMEOUT).await.unwrap();
    let pool = node.entities().unwrap();
    for (index, parameters, count) in QUERIES {
        eventually("the index is built", async || {
            pool.raw_index("shelf", index)
                .parameter("order", "any")
                .json(synod::internal::wire::JsonForm::Loose)
                .await
                .is_ok()
        })
        .await;
        let all = pool.raw_index("shelf", index);
        let query = parameters.iter().fold(all, |query, (name, text)| query.parameter(name, text));
        assert_eq!(
            query.json(synod::internal::wire::JsonForm::Loose).await.unwrap()["entries"]
                .as_array()
                .unwrap()
                .len(),
            count,
            "{index} {parameters:?}"
        );
    }
    let counts = [
        shelves.index(ShelfByDay).range(Date::MIN..=Date::MAX).count().await,
        shelves.index(ShelfByOrdinal).range(time::Date::MIN..=time::Date::MAX).count().await,
    ];
    assert_eq!(counts.map(|it| it.unwrap().entries), [4, 3]);
    node.shutdown(TIMEOUT).await;
}
