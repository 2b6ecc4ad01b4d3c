//! A declared unique value follows the state of its owner.

use std::time::Duration;

use synod::error::Cause;
use synod::internal::entities::{ImportMode, PatchMode};
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{TransactionError, Unique, UniqueError, WorkflowStatus};
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::division::divided;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, run_cluster};

const UNDECLARED: Unique<Earlier> = Unique::new("nick");

#[derive(Default, Serialize, Deserialize)]
struct Player(String);

#[entity("player", strict, clients, transact_last)]
impl Player {
    fn apply(&mut self, nick: String) {
        self.0 = nick;
    }

    pub(super) fn set(player: &mut Live<Self>, nick: String) {
        player.persist(nick);
    }

    pub(super) fn leave(player: &mut Live<Self>) {
        player.delete();
    }

    pub(super) fn erase(player: &mut Live<Self>) {
        player.erase_entity();
    }

    pub(super) async fn adopt(flow: Workflow<Self>, nick: String) -> Result<bool, StepError> {
        let id = flow.entity_id();
        let messages = (Self::at(id).set(&nick), PLAYER_NICK.change(id, Some(&nick)));
        Ok(flow.transact("take", messages).await?.is_ok())
    }

    #[unique("nick")]
    fn nick(&self) -> String {
        self.0.clone()
    }
}

/// The program before the declaration.
#[derive(Default, Serialize, Deserialize)]
struct Earlier(String);

#[entity("player")]
impl Earlier {
    fn apply(&mut self, nick: String) {
        self.0 = nick;
    }

    pub(super) fn set(player: &mut Live<Self>, nick: String) {
        player.persist(nick);
    }
}

fn declared() -> Kinds {
    Kinds::default().entity::<Player>()
}

fn run(seed: u64, kinds: Kinds, test: impl AsyncFnOnce(World, Node)) {
    run_cluster(&NAMES, seed, async |world| {
        sleep(Duration::from_secs(3)).await;
        world.restart(Some(kinds)).await;
        world.rest().await;
        test(world.clone(), world.node("writer")).await;
    });
}

fn player(node: &Node, id: &str) -> PlayerRef {
    node.entities_of::<Player>().unwrap().get(id)
}

/// `false` if the nick is taken.
async fn claim(node: &Node, id: &str, nick: &str) -> bool {
    match PLAYER_NICK.claim(node, nick, Player::at(id).set(nick)).await {
        Ok(()) => true,
        Err(UniqueError::Taken) => false,
        Err(error) => panic!("{id} claims {nick}: {error}"),
    }
}

/// The number of claims, once all frees have arrived.
async fn claims(world: &World) -> usize {
    sleep(Duration::from_secs(2)).await;
    world.entities().ids("nick", None, 100, TIMEOUT).await.unwrap().ids.len()
}

/// What the hosts report, once each backfill has had another attempt.
async fn problems(world: &World) -> String {
    sleep(Duration::from_secs(8)).await;
    let mut texts = String::new();
    for host in NAMES {
        let all = world.node(host).problems().await;
        texts.extend(all.into_iter().filter(|it| it.service == "unique").map(|it| it.text));
    }
    texts
}

#[test]
#[ignore = "medium"]
fn a_value_is_free_once_its_owner_gives_it_up_in_any_way() {
    run(0, declared(), async |world, node| {
        for id in ["deleted", "erasing", "cleared", "erased"] {
            assert!(
                claim(&node, id, "old").await && claim(&node, id, "x").await && claim(&node, id, "x").await
            );
            assert!(!claim(&node, "other", "x").await);
            match id {
                "deleted" => player(&node, id).leave().await.unwrap(),
                "erasing" => player(&node, id).erase().await.unwrap(),
                "cleared" => player(&node, id).set("").await.unwrap(),
                _ => world.entities().erase("player", id, TIMEOUT).await.unwrap(),
            }
            assert_eq!(PLAYER_NICK.owner_of(&node, "x").await, Ok(None));
        }
        assert_eq!(claims(&world).await, 0);
        // The free of the deletion arrives after the second take.
        assert!(claim(&node, "ann", "x").await);
        let ann = Player::at("ann");
        node.transact((ann.leave(), ann.set("x"), PLAYER_NICK.change("ann", Some("x")))).await.unwrap();
        assert_eq!(claims(&world).await, 1);
    });
}

#[test]
#[ignore = "medium"]
fn no_message_sets_a_value_without_its_claim() {
    run(0, declared(), async |world, node| {
        let (ann, change) = (player(&node, "ann"), |nick| PLAYER_NICK.change("ann", Some(nick)));
        let denied = |position| Some(TransactionError::Failed { position, cause: Cause::Denied });
        assert_eq!(ann.set("x").await, Err(AskError::not_executed(Cause::Denied)));
        assert_eq!(node.transact(ann.set("x")).await.err(), denied(0));
        let other = node.transact((ann.set("x"), change("x"), ann.set("y"))).await.err();
        assert_eq!(other.and_then(|it| it.position()), Some(2));
        node.transact((change("x"), ann.set("x"))).await.unwrap();
        ann.set("x").await.unwrap();
        let client = world.client(SHARDS).await;
        assert_eq!(client.transact(PLAYER_NICK.change("bob", None)).deadline(TIMEOUT).await.err(), denied(0));
    });
}

#[test]
#[ignore = "medium"]
fn two_owners_swap_their_values_and_no_others() {
    run(0, declared(), async |world, node| {
        for id in ["a", "b", "c"] {
            assert!(claim(&node, id, id).await);
        }
        for (of_a, of_b, is_done) in
            [("b", "a", true), ("a", "b", true), ("b", "c", false), ("b", "b", false), ("b", "a", true)]
        {
            let messages = (Player::at("a").set(of_a), Player::at("b").set(of_b));
            let swapped = node.transact((messages, PLAYER_NICK.swap(("a", of_a), ("b", of_b)))).await;
            assert_eq!(swapped.is_ok(), is_done, "{of_a} {of_b}");
        }
        assert_eq!(PLAYER_NICK.owner_of(&node, "a").await.unwrap().as_deref(), Some("b"));
        player(&node, "a").leave().await.unwrap();
        assert_eq!(claims(&world).await, 2);
    });
}

#[test]
#[ignore = "medium"]
fn stored_values_get_claims_and_a_duplicate_keeps_its_value_taken() {
    run(0, Kinds::default().entity::<Earlier>().with_unique(&UNDECLARED), async |world, node| {
        for (id, nick) in [("a", "twin"), ("b", "twin"), ("c", "")] {
            player(&node, id).set(nick).await.unwrap();
        }
        UNDECLARED.claim(&node, "held", Earlier::at("d").set("held")).await.unwrap();
        world.restart(Some(declared())).await;
        world.rest().await;
        assert!(problems(&world).await.contains("has the value of"));
        assert!(!claim(&node, "new", "held").await && !claim(&node, "new", "twin").await);
        let run = async || world.entities().claim_values("player", "nick", None, TIMEOUT).await.unwrap();
        let page = run().await;
        assert_eq!((page.claimed, page.duplicates.len(), page.failed.len()), (2, 1, 0));
        assert_eq!(run().await, page);
        let (duplicate, owner) = &page.duplicates[0];
        player(&node, duplicate).set("twin").await.unwrap();
        player(&node, owner).leave().await.unwrap();
        assert!(!claim(&node, "new", "twin").await);
        player(&node, duplicate).leave().await.unwrap();
        player(&node, "d").leave().await.unwrap();
        assert_eq!(claims(&world).await, 0);
        assert_eq!(problems(&world).await, "");
    });
}

#[test]
#[ignore = "slow"]
fn no_value_is_taken_or_called_free_until_all_shards_have_claimed_theirs() {
    run(0, Kinds::default().entity::<Earlier>().with_unique(&UNDECLARED), async |world, node| {
        // The backfill of ann's shard stops at her earlier claim, which is set aside.
        UNDECLARED.claim(&node, "old", Earlier::at("ann").set("old")).await.unwrap();
        player(&node, "ann").set("held").await.unwrap();
        let pool = world.entities();
        let ids = pool.ids("nick", None, 10, TIMEOUT).await.unwrap().ids;
        let obstacle = ids.into_iter().find(|id| id.starts_with("owner-")).unwrap();
        pool.quarantine("nick", &obstacle).await.unwrap();
        world.restart(Some(declared())).await;
        world.rest().await;

        let late = AskError::not_executed(Cause::Timeout);
        let error = PLAYER_NICK.claim(&node, "held", Player::at("eve").set("held")).await.unwrap_err();
        assert!(matches!(
            error,
            UniqueError::Transaction(TransactionError::Failed { cause: Cause::Timeout, .. })
        ));
        // Their claims are in several shards.
        for nick in ["held", "a", "b", "c", "d"] {
            assert_eq!(PLAYER_NICK.owner_of(&node, nick).await, Err(late), "{nick}");
        }
        let messages = (Player::at("x").set("held"), Player::at("y").set("free"));
        let swapped = node.transact((messages, PLAYER_NICK.swap(("x", "held"), ("y", "free")))).await;
        assert!(matches!(swapped, Err(TransactionError::Failed { cause: Cause::Timeout, .. })));
        let line = r#"{"kind":"player","id":"eve","state":"held"}"#;
        assert!(pool.import_lines(line, ImportMode::Keep, TIMEOUT).await.is_err());
        let patch =
            async |version| pool.patch("player/eve", line, PatchMode::Replace, version, TIMEOUT).await;
        let version = patch(None).await.unwrap().unwrap()["version"].as_str().map(str::to_owned);
        assert_eq!(patch(version).await, Err(late));
        let run = player(&node, "eve").adopt("held").start("run").await.unwrap();
        assert!(problems(&world).await.contains("new claims wait"));

        pool.release("nick", &obstacle, None).await.unwrap();
        let messages = (Player::at("bob").set("free"), PLAYER_NICK.change("bob", Some("free")));
        node.transact(messages).deadline(TIMEOUT).await.unwrap();
        assert!(matches!(run.status(3 * TIMEOUT).await, Ok(WorkflowStatus::Done(false))));
        assert!(!claim(&node, "eve", "held").await);
        assert_eq!(PLAYER_NICK.owner_of(&node, "held").await, Ok(Some("ann".to_owned())));
    });
}

#[test]
#[ignore = "slow"]
fn claims_follow_the_changes_during_a_roll_back() {
    let earlier = || Kinds::default().entity::<Earlier>().with_unique(&UNDECLARED);
    run(2, earlier(), async |world, node| {
        let deploy = async |kinds: Kinds| {
            world.restart(Some(kinds)).await;
            world.rest().await;
            assert_eq!(problems(&world).await, "");
        };
        UNDECLARED.claim(&node, "old", Earlier::at("cy").set("old")).await.unwrap();
        deploy(declared()).await;
        assert!(claim(&node, "ann", "a").await && claim(&node, "bob", "b").await);
        deploy(earlier()).await;
        UNDECLARED.release(&node, Earlier::at("cy").set("")).await.unwrap();
        UNDECLARED.claim(&node, "old", Earlier::at("di").set("old")).await.unwrap();
        player(&node, "ann").set("other").await.unwrap();
        world.entities().erase("player", "bob", TIMEOUT).await.unwrap();
        deploy(declared()).await;
        for (nick, is_free) in [("a", true), ("b", true), ("other", false), ("old", false)] {
            assert_eq!(claim(&node, "new", nick).await, is_free, "{nick}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn an_erasure_after_a_restore_frees_a_value_from_the_disk() {
    run(2, declared(), async |world, node| {
        assert!(claim(&node, "ann", "x").await && claim(&node, "bob", "y").await);
        let file = back_up(&node, ClusterBackupOptions::default()).await.unwrap();
        let world = world.restore(&NAMES, &NAMES, &file, &RestoreOptions::default()).await;
        world.rest().await;
        assert!(world.entities().erase_again("player", "ann", 1, TIMEOUT).await.unwrap());
        assert_eq!(PLAYER_NICK.owner_of(&world.node("writer"), "x").await, Ok(None));
        assert_eq!(claims(&world).await, 1, "no claim names the erased player");
        assert!(claim(&world.node("writer"), "bob", "x").await);
        assert_eq!(claims(&world).await, 1);
    });
}

#[test]
#[ignore = "slow"]
fn claims_follow_their_owners_into_divided_shards() {
    run(2, declared(), async |world, node| {
        assert!(claim(&node, "ann", "x").await && claim(&node, "bob", "y").await);
        let world = divided(&world, 12).await;
        assert!(!claim(&world.node("writer"), "cy", "y").await);
        assert!(world.entities().erase_again("player", "ann", 1, TIMEOUT).await.unwrap());
        assert!(claim(&world.node("writer"), "bob", "x").await);
        assert_eq!(claims(&world).await, 1);
    });
}
