//! Changes of a block that keep the wire compatible, and those that do not. Old and new programs call each other.

use std::error::Error;

use synod::prelude::*;
use synod::sim::{Boot, SimCluster};

use super::shop::MINUTE;

/// The first version, written by hand.
mod written {
    use synod::prelude::*;

    #[derive(Message, Wire, Serialize, Deserialize)]
    #[rtype(result = "u32")]
    #[wire(id = "cart.Add")]
    pub(super) struct Add {
        pub(super) article: String,
        pub(super) pieces: u32,
    }

    #[derive(Message, Wire, Serialize, Deserialize)]
    #[rtype(result = "u32")]
    #[wire(id = "cart.Count")]
    pub(super) struct Count;

    interface!(pub(super) Carts = "cart" { Add, Count });
}

/// The same as a trait.
mod api {
    use synod::prelude::*;

    #[entity("cart")]
    pub(crate) trait Cart {
        fn add(cart: &mut Live<Self>, article: String, pieces: u32) -> u32;
        fn count(&self) -> u32;
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Basket(u32);

#[entity]
impl api::Cart for Basket {
    fn apply(&mut self, pieces: u32) {
        self.0 += pieces;
    }

    fn add(cart: &mut Live<Self>, _article: String, pieces: u32) -> u32 {
        cart.persist(pieces);
        cart.0
    }

    fn count(&self) -> u32 {
        self.0
    }
}

/// A later version: methods are reordered, renamed and added, and parameters reordered and added.
#[derive(Default, Serialize, Deserialize)]
struct Trolley(u32);

#[entity("cart")]
impl Trolley {
    fn apply(&mut self, pieces: u32) {
        self.0 += pieces;
    }

    pub(crate) fn count(&self, #[serde(default)] extra: u32) -> u32 {
        self.0 + extra
    }

    #[wire(id = "cart.Add")]
    pub(crate) fn put(
        cart: &mut Live<Self>,
        pieces: u32,
        #[serde(default)] free: u32,
        _article: String,
    ) -> u32 {
        cart.persist(pieces + free);
        cart.0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0 == 0
    }
}

/// An incompatible version: a parameter has another name.
#[entity("cart")]
trait Broken {
    fn add(&self, article: String, amount: u32) -> u32;
}

fn with_host(kinds: fn() -> Kinds, test: impl AsyncFnOnce(Node)) {
    let start = move |boot: Boot| async move {
        let node = boot.builder().start().await?;
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        match boot.name() {
            "host" => node.host_entities(["host"], kinds(), options).await?,
            _ => node.reach_entities(["host"], &options)?,
        }
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(1, &["host", "caller"], start, async |cluster| test(cluster.node("caller").await).await);
}

#[test]
fn a_new_host_serves_old_callers() {
    with_host(
        || Kinds::default().entity::<Trolley>(),
        async |node| {
            let cart = node.entities_of::<api::CartApi>().unwrap().get("a");
            assert_eq!(cart.add("apple", 2).deadline(MINUTE).await, Ok(2));
            assert_eq!(cart.count().await, Ok(2));

            let by_hand = node.entity::<written::Carts>("cart", "a").unwrap();
            assert_eq!(by_hand.ask(written::Add { article: "pear".to_owned(), pieces: 3 }).await, Ok(5));
            assert_eq!(by_hand.ask(written::Count).await, Ok(5));
        },
    );
}

#[test]
fn an_old_host_serves_new_callers_and_refuses_what_it_cannot_read() {
    with_host(
        || Kinds::default().entity::<Basket>(),
        async |node| {
            let cart = node.entities_of::<Trolley>().unwrap().get("a");
            assert_eq!(cart.put(2, 0, "apple").deadline(MINUTE).await, Ok(2), "it ignores a default");
            assert_eq!(cart.put(2, 9, "apple").await, Err(AskError::not_executed(Cause::Decode)));
            assert_eq!(cart.count(9).await, Err(AskError::not_executed(Cause::Decode)));
            assert_eq!(cart.count(0).await, Ok(2));
            assert_eq!(cart.is_empty().await, Err(AskError::not_executed(Cause::Unsupported)));

            let broken = node.entities_of::<BrokenApi>().unwrap().get("a");
            assert_eq!(broken.add("apple", 1).await, Err(AskError::not_executed(Cause::Decode)));
        },
    );
}

#[derive(Default)]
struct Old;

#[actor("adder")]
impl Old {
    pub(crate) fn subtract(&self, from: u8, amount: u8) -> u8 {
        from - amount
    }

    pub(crate) fn zero(&self) -> u8 {
        0
    }
}

#[derive(Default)]
struct New;

#[actor("adder")]
impl New {
    pub(crate) fn zero(&self, #[serde(default)] offset: u8) -> u8 {
        offset
    }

    pub(crate) fn subtract(&self, amount: u8, from: u8, #[serde(default)] more: u8) -> u8 {
        from - amount - more
    }
}

#[test]
fn actors_of_two_versions_call_each_other() {
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(1, &["old", "new"], start, async |cluster| {
        let (old, new) = (cluster.node("old").await, cluster.node("new").await);
        old.spawn("old", Old::default).await.unwrap();
        new.spawn("new", New::default).await.unwrap();
        cluster.sleep(MINUTE).await;
        let to_new = OldRef::from(old.lookup("new").await.unwrap());
        assert_eq!((to_new.subtract(5, 2).await, to_new.zero().await), (Ok(3), Ok(0)));
        let to_old = NewRef::from(new.lookup("old").await.unwrap());
        assert_eq!((to_old.subtract(2, 5, 0).await, to_old.zero(0).await), (Ok(3), Ok(0)));
        let refused = Err(AskError::not_executed(Cause::Decode));
        assert_eq!((to_old.subtract(2, 5, 1).await, to_old.zero(1).await), (refused, refused));
    });
}
