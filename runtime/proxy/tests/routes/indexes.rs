//! A route to an index gives a right page or an error, which names no entity of another caller.

use std::time::Duration;

use synod::prelude::*;
use synod_testkit::{TIMEOUT, eventually};

use super::gateway::run;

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
