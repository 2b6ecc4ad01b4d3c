//! A route to an index gives a right page or an error, which names no entity of another caller.

use std::time::Duration;

use serde_json::json;
use synod::prelude::*;
use synod_testkit::{TIMEOUT, eventually};

use super::gateway::run;
use super::live::Source;

const ROUTES: &str = r#"
strict = true

[[route]]
name = "notes"
methods = ["GET"]
path = "/notes/{author}"
auth = "none"
to = { entity = "note", index = "by_author", prefix = ["{author}"] }
"#;

#[derive(Serialize, Deserialize)]
enum Stage {
    Open,
    Closed,
}

macro_rules! program {
    ($name:ident { $($indexes:tt)* }) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $name(String);

        #[entity("note", clients)]
        impl $name {
            fn apply(&mut self, author: String) {
                self.0 = author;
            }

            pub(crate) fn sign(note: &mut Live<Self>, author: String) {
                note.persist(author);
            }

            $($indexes)*
        }
    };
}

program!(EarlierNote {});

program!(Note {
    #[index]
    fn by_author(&self) -> (String, Stage) {
        (self.0.clone(), Stage::Open)
    }
});

#[test]
#[ignore = "slow"]
fn a_partial_page_and_an_unsure_order_are_refused_unless_the_request_accepts_them() {
    run(async |gateway| {
        let deploy = async |kinds: Kinds| {
            let host = gateway.second_node().await;
            let options = EntityOptions { shards: 1, ..EntityOptions::default() };
            host.host_pool("notes", ["b"], kinds, options).await.unwrap();
            host
        };
        let host = deploy(Kinds::default().entity::<EarlierNote>()).await;
        let notes = host.entities_of::<EarlierNote>().unwrap();
        for (id, author) in [("own", "ann".to_owned()), ("secret", "b".repeat(2_000))] {
            notes.get(id).sign(author).deadline(TIMEOUT).await.unwrap();
        }
        host.shutdown(Duration::from_secs(1)).await;
        let _host = deploy(Kinds::default().entity::<Note>()).await;
        gateway.apply(ROUTES).await;

        let get = async |query: &str| gateway.send(&format!("GET /notes/ann?{query}"), &[]).await;
        eventually("the index is built", async || get("order=any&allow_partial=true").await.status == 200)
            .await;
        let page = get("order=any&allow_partial=true").await.json;
        assert!(page["entries"][0]["id"] == "own" && page["is_partial"] == true, "{page}");
        for (query, status, words) in [
            ("order=any", 503, "leave out an entity"),
            ("allow_partial=true", 400, "the order depends on `Stage`"),
            ("allow_partial=true&order=any&from=Closed", 400, "the range depends on `Stage`"),
        ] {
            let answer = get(query).await;
            let text = answer.json.to_string();
            assert!(answer.status == status && text.contains(words) && !text.contains("secret"), "{text}");
        }
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Ticket(u8, u64);

#[entity("ticket@team", gateway)]
impl Ticket {
    fn apply(&mut self, (status, minutes): (u8, u64)) {
        *self = Self(status, minutes);
    }

    pub(crate) fn set(ticket: &mut Live<Self>, status: u8, minutes: u64) {
        ticket.persist((status, minutes));
    }

    pub(crate) fn times(&self, factor: u64) -> Result<u64, String> {
        self.1.checked_mul(factor).ok_or_else(|| "too long".to_owned())
    }

    #[index(placed)]
    fn by_status(&self) -> (u8, u64) {
        (self.0, self.1)
    }
}

const LISTS: &str = r#"
strict = true
defaults = { auth = "none" }
route = [
  { name = "list", methods = ["GET"], path = "/list/{team}", to = { entity = "ticket@team", index = "by_status", within = "{team}", columns = "ticket.Times", arguments = { factor = 2 }, live = true } },
  { name = "sums", methods = ["GET"], path = "/sums/{team}", to = { entity = "ticket@team", index = "by_status", within = "{team}", aggregate = "sums", live = true } },
  { name = "sum", methods = ["GET"], path = "/sum/{team}", to = { entity = "ticket@team", index = "by_status", within = "{team}", aggregate = "sum" } },
  { name = "all", methods = ["GET"], path = "/all", to = { entity = "ticket@team", index = "by_status", live = true } },
  { name = "live", methods = ["GET"], path = "/live", to.live_reads = true },
]
"#;

#[test]
#[ignore = "slow"]
fn a_route_gives_the_live_list_and_the_totals_of_one_tenant() {
    run(async |gateway| {
        let (host, options) =
            (gateway.second_node().await, EntityOptions { shards: 2, ..EntityOptions::default() });
        host.host_pool("tickets", ["b"], Kinds::default().entity::<Ticket>(), options).await.unwrap();
        let tickets = host.entities_of::<Ticket>().unwrap();
        let set =
            async |id, status, minutes| tickets.get(id).set(status, minutes).deadline(TIMEOUT).await.unwrap();
        set("red:1", 1, 5).await;
        set("blue:1", 1, 7).await;
        gateway.apply(LISTS).await;

        let mut source = Source::open(gateway, "/live?list=/list/red&sums=/sums/red&all=/all", "").await;
        let first = json!({ "key": [1, 5], "id": "red:1", "answer": 10 });
        let expected = json!({
            "list": { "entries": [first], "next": null },
            "sums": { "groups": [{ "key": 1, "count": 1, "sum": 5 }], "next": null },
            "all": [400, "bad_value"],
        });
        assert_eq!(source.take(3).await, expected);
        set("red:2", 1, u64::MAX).await;
        let events = source.take(2).await;
        assert_eq!(events["list"]["entries"][1]["error"], "too long");
        assert_eq!(events["sums"]["groups"][0]["sum"], "18446744073709551620");

        assert_eq!(gateway.send("GET /sum/blue", &[]).await.json, json!({ "entries": 1, "sum": 7 }));
        let page = gateway.send("GET /list/red?limit=1", &[]).await.json;
        assert_eq!(page["entries"], json!([first]));
        let after = format!("/list/blue?after={}", page["next"].as_str().unwrap());
        for path in ["/all?within=red", "/list/blue?within=red", "/list/red:1", &after] {
            assert_eq!(gateway.send(&format!("GET {path}"), &[]).await.status, 400, "{path}");
        }
    });
}
