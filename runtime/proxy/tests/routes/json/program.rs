//! A kind and an actor on another node than the gateway, with a route to each of their methods.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use synod::prelude::*;
use synod_testkit::eventually;

use super::super::gateway::{Gateway, run};
use super::values::{Draws, Id, IndexKey, Item, Key};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Shelf(u32);

#[entity("shelf", gateway)]
impl Shelf {
    fn apply(&mut self, _padding: String) {
        self.0 += 1;
    }

    pub(crate) fn bump(shelf: &mut Live<Self>) -> u32 {
        shelf.persist(String::new());
        shelf.0
    }

    pub(crate) fn reset(shelf: &mut Live<Self>, _to: Option<u8>) -> u32 {
        Self::bump(shelf)
    }

    pub(crate) fn maybe(&self) -> Option<Result<u8, u8>> {
        Some(Err(1))
    }

    pub(crate) fn pad(shelf: &mut Live<Self>, bytes: usize, events: u8) {
        (0..events).for_each(|_| shelf.persist("x".repeat(bytes)));
    }

    pub(crate) fn count(&self, #[serde(default)] plus: u32) -> u32 {
        self.0 + plus
    }

    pub(crate) fn may_write(&self) -> bool {
        synod::internal::actors::actor::CallRules::check_write().is_ok()
    }

    /// It could write.
    pub(crate) fn peek(shelf: &mut Live<Self>) -> u32 {
        shelf.0
    }

    pub(crate) fn votes(&self, word: String) -> BTreeMap<String, u8> {
        [(word, 1)].into()
    }

    pub(crate) fn draw(&self, seed: u64) -> Vec<Item> {
        Draws(seed).items()
    }

    pub(crate) fn compare(shelf: &mut Live<Self>, seed: u64, items: Vec<Item>) -> Result<u32, String> {
        compared(seed, &items).map(|()| Self::bump(shelf))
    }

    /// The item makes the host convert by the schema too.
    pub(crate) fn whose(&self, user: Bytes, fixed: Bytes, chosen: Bytes, _item: Option<Item>) -> Vec<Bytes> {
        vec![user, fixed, chosen]
    }

    pub(crate) fn echo(&self, item: Item) -> Item {
        item
    }

    pub(crate) fn wide(&self, #[serde(alias = "n")] number: u128) -> u128 {
        number
    }

    pub(crate) fn secret(&self, _id: Id, #[serde(skip_serializing)] word: Option<String>) -> Option<String> {
        word
    }

    pub(crate) async fn pass(
        flow: Workflow<Self>,
        items: Vec<Item>,
    ) -> Result<(Vec<Item>, Option<Key>), StepError> {
        Ok((items, flow.signal("key", Duration::from_secs(3_600)).await?))
    }

    #[index]
    fn by_key(&self) -> Vec<IndexKey> {
        (0..8).map(|seed| Draws(seed).index_key()).collect()
    }
}

struct Clerk(u32);

#[actor("clerk", reads(ClerkPeek))]
impl Clerk {
    pub(crate) fn bump(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }

    pub(crate) fn count(&self, #[serde(default)] plus: u32) -> u32 {
        self.0 + plus
    }

    /// It could await a write.
    pub(crate) async fn reset(&self, _to: Option<u8>) -> u32 {
        1
    }

    pub(crate) fn peek(&mut self) -> u32 {
        self.0
    }

    pub(crate) fn votes(&self, word: String) -> BTreeMap<String, u8> {
        [(word, 1)].into()
    }

    pub(crate) fn draw(&self, seed: u64) -> Vec<Item> {
        Draws(seed).items()
    }

    pub(crate) fn compare(&self, seed: u64, items: Vec<Item>) -> Result<(), String> {
        compared(seed, &items)
    }

    pub(crate) fn echo(&self, item: Item) -> Item {
        item
    }
}

/// An entity, an actor on the gateway's node, and one on another.
pub(super) const TARGETS: [&str; 3] = ["shelf", "here", "there"];

/// Runs a test with the routes `/TARGET/Method`.
pub(super) fn serve(test: impl AsyncFnOnce(&Gateway)) {
    run(async |gateway| {
        let host = gateway.second_node().await;
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        host.host_pool("shelves", ["b"], Kinds::default().entity::<Shelf>(), options).await.unwrap();
        gateway.node.spawn("here", || Clerk(0)).await.unwrap();
        host.spawn("there", || Clerk(0)).await.unwrap();
        // A `GET` to a method that writes cannot be stored, but a deploy can cause one.
        synod_proxy::set_default_routes(&gateway.node, &routes()).unwrap();
        eventually("the entity answers", async || gateway.send("GET /shelf/Peek", &[]).await.status == 200)
            .await;
        Box::pin(test(gateway)).await;
        host.shutdown(Duration::from_secs(5)).await;
    });
}

pub(super) fn target_of(target: &str, method: &str) -> String {
    match target {
        "shelf" => format!("entity = 'shelf', id = '1', message = 'shelf.{method}'"),
        actor => format!("actor = '{actor}', message = 'clerk.{method}'"),
    }
}

fn routes() -> String {
    let mut text = String::new();
    let mut add = |path: &str, methods: &str, to: &str| {
        text += &format!(
            "[[route]]\nname = 'r{}'\npath = '{path}'\nmethods = [{methods}]\nauth = 'none'\n",
            text.len()
        );
        text += &format!("rate_limit = {{ requests = 100000, per = '1s' }}\nto = {{ {to} }}\n");
    };
    for target in TARGETS {
        let live = if target == "shelf" { ", live = true" } else { "" };
        for (method, methods, more) in [
            ("Bump", "'GET', 'POST'", String::new()),
            ("Reset", "'GET', 'POST'", String::new()),
            ("Peek", "'GET', 'POST'", String::new()),
            ("Count", "'GET', 'POST'", live.to_owned()),
            ("Votes", "'GET'", format!("{live}, arguments.word = '{{query.word}}'")),
            ("Draw", "'GET'", format!("{live}, arguments.seed = '{{query.seed:integer}}'")),
            ("Compare", "'POST'", String::new()),
            ("Echo", "'POST'", String::new()),
        ] {
            add(&format!("/{target}/{method}"), methods, &(target_of(target, method) + &more));
        }
    }
    for method in ["Pad", "Maybe", "Secret"] {
        add(&format!("/shelf/{method}"), "'POST'", &target_of("shelf", method));
    }
    let run = "entity = 'shelf', id = '1', workflow = 'shelf.Pass', run = '{run}', exact_run = true";
    add("/pass/{run}", "'POST'", run);
    add("/key/{run}", "'POST'", &format!("{run}, signal = 'key'"));
    add("/passed/{run}", "'GET'", &format!("{run}, wait = '20s'"));
    add("/keys", "'GET'", "entity = 'shelf', index = 'by_key'");
    add("/openapi.json", "'GET'", "openapi = 'Shelves'");
    text
}

fn compared(seed: u64, items: &[Item]) -> Result<(), String> {
    let drawn = Draws(seed).items();
    if items == drawn { Ok(()) } else { Err(format!("{:?}", items.iter().zip(&drawn).find(|(a, b)| a != b))) }
}
