//! A unique value has one owner at most, changes with the owner's message, and is not stored itself.

use std::time::Duration;

use futures_util::future::join_all;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::entities::{Unique, UniqueError, WorkflowStatus};
use tokio::time::sleep;

use crate::entities::sweep::trouble;
use crate::entities::world::{TIMEOUT, World, run_with};

const EMAILS: Unique<Person> = Unique::new("email");

#[derive(Default, Serialize, Deserialize)]
struct Person(Option<String>);

#[entity("person")]
impl Person {
    fn apply(&mut self, email: String) {
        self.0 = Some(email);
    }

    pub(super) fn set(person: &mut Live<Self>, email: String) -> Result<(), String> {
        email.contains('@').then(|| person.persist(email)).ok_or("no address".to_owned())
    }

    pub(super) fn email(&self) -> Option<String> {
        self.0.clone()
    }

    pub(super) async fn adopt(flow: Workflow<Self>) -> Result<bool, StepError> {
        Ok(flow.transact("take", EMAILS.change(flow.entity_id(), Some("a@x"))).await?.is_ok())
    }

    pub(super) fn leave(person: &mut Live<Self>) {
        person.erase_entity();
    }
}

fn run(seed: u64, test: impl AsyncFnOnce(World, Node)) {
    run_with(Kinds::default().entity::<Person>().with_unique(&EMAILS), 4 << 20, seed, async |world| {
        sleep(Duration::from_secs(5)).await;
        test(world.clone(), world.node("writer")).await;
    });
}

async fn claim(node: &Node, id: &str, email: &str) -> Result<(), UniqueError> {
    EMAILS.claim(node, email, Person::at(id).set(email)).await.map(drop)
}

#[test]
fn a_value_is_claimed_changed_and_released_with_the_message_of_its_owner() {
    run(1, async |world, node| {
        let owner = async |email: &str| EMAILS.owner_of(&node, email).await.unwrap();
        let claims = async || world.entities().ids("email", None, 10, TIMEOUT).await.unwrap().ids;
        for _ in 0..2 {
            claim(&node, "ann", "a@x").await.unwrap();
        }
        assert!(matches!(claim(&node, "bob", "a@x").await, Err(UniqueError::Taken)));
        assert_eq!(node.entities_of::<Person>().unwrap().get("bob").email().await, Ok(None));
        assert!(matches!(claim(&node, "ann", "invalid").await, Err(UniqueError::Transaction(_))));
        assert_eq!((owner("a@x").await.as_deref(), owner("invalid").await), (Some("ann"), None));

        let long = "@".repeat(5_000);
        claim(&node, "ann", &long).await.unwrap();
        claim(&node, "bob", "a@x").await.unwrap();
        assert_eq!(owner(&long).await.as_deref(), Some("ann"));
        assert_eq!(claims().await.iter().filter(|id| !id.contains('@')).count(), 4);

        EMAILS.release(&node, Person::at("ann").leave()).await.unwrap();
        assert_eq!(owner(&long).await, None);
        node.transact(EMAILS.change("bob", None)).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        assert_eq!(claims().await, [""; 0]);
    });
}

#[test]
fn a_change_can_be_repeated_with_its_key_and_a_late_free_spares_a_later_claim() {
    run(1, async |_, node| {
        for _ in 0..2 {
            let changes = Vec::from(["a@x", "b@x", "a@x"].map(|email| EMAILS.change("ann", Some(email))));
            node.transact(changes).idempotent("there and back").await.unwrap();
            assert_eq!(EMAILS.owner_of(&node, "b@x").await, Ok(None));
            sleep(Duration::from_secs(1)).await;
        }
        assert!(matches!(claim(&node, "bob", "a@x").await, Err(UniqueError::Taken)));
        claim(&node, "bob", "b@x").await.unwrap();
    });
}

#[test]
fn an_operator_frees_the_value_of_an_erased_owner_also_after_a_swap() {
    run(1, async |world, node| {
        claim(&node, "ann", "a@x").await.unwrap();
        claim(&node, "bob", "b@x").await.unwrap();
        node.transact(EMAILS.swap(("ann", "b@x"), ("bob", "a@x"))).await.unwrap();
        let pool = world.entities();
        pool.erase("person", "ann", TIMEOUT).await.unwrap();
        assert_eq!(pool.free_value("email", "b@x").await.unwrap().as_deref(), Some("ann"));
        assert_eq!(pool.free_value_of("email", "ann").await, Ok(None));
        assert_eq!(pool.free_value_of("email", "bob").await.unwrap().as_deref(), Some("bob"));
        for email in ["a@x", "b@x"] {
            claim(&node, "cid", email).await.unwrap();
        }
    });
}

#[entity("team")]
trait Team {
    fn size(&self) -> u32;
}

#[test]
fn another_kind_of_owners_cannot_use_the_same_name() {
    run(1, async |world, node| {
        claim(&node, "7", "a@x").await.unwrap();
        let (of_teams, host) = (Unique::<TeamApi>::new("email"), world.node("a"));
        assert!(host.transact(of_teams.change("7", None)).await.is_err());
        assert!(of_teams.owner_of(&host, "a@x").await.is_err());
        assert_eq!(EMAILS.owner_of(&host, "a@x").await.unwrap().as_deref(), Some("7"));
    });
}

#[test]
#[ignore = "slow"]
fn racing_claims_under_faults_leave_each_value_with_exactly_the_person_that_has_it() {
    const PEOPLE: [&str; 3] = ["ann", "bob", "cid"];
    for seed in crate::seeds::seeds_or(0..1) {
        run(seed, async |world, node| {
            let emails = Vec::from_iter((0..12).map(|number| format!("{number}@x")));
            let racing = async {
                let mut rng = Prng::fork(seed, 1);
                for _ in 0..20 {
                    let any = |_| claim(&node, rng.pick(&PEOPLE).unwrap(), rng.pick(&emails).unwrap());
                    join_all((0..5).map(any)).await;
                    sleep(Duration::from_millis(700)).await;
                }
            };
            tokio::join!(biased; racing, trouble(&world, seed));
            sleep(TIMEOUT).await;
            let (mut claimed, mut stored) = (Vec::new(), Vec::new());
            for email in &emails {
                claimed.extend(EMAILS.owner_of(&node, email).await.unwrap().map(|id| (id, email.clone())));
            }
            for id in PEOPLE {
                let email = node.entities_of::<Person>().unwrap().get(id).email().await.unwrap();
                stored.push((id.to_owned(), email.expect("one claim has succeeded")));
            }
            claimed.sort();
            assert_eq!(claimed, stored, "seed {seed}");
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_change_takes_a_value_as_soon_as_its_release_is_acknowledged() {
    run(1, async |_, node| {
        for number in 0..40 {
            let owner = number.to_string();
            node.transact(EMAILS.change(&owner, Some("a@x"))).idempotent(&owner).await.unwrap();
            assert!(node.transact(EMAILS.change("other", Some("a@x"))).await.is_err());
            node.transact(EMAILS.change(&owner, None)).await.unwrap();
        }
    });
}

#[test]
#[ignore = "medium"]
fn a_workflow_takes_a_value_as_soon_as_its_release_is_acknowledged() {
    run(1, async |_, node| {
        let people = node.entities_of::<Person>().unwrap();
        for number in 0..20 {
            let owner = number.to_string();
            for (id, is_free) in [(owner.as_str(), true), ("other", false)] {
                let run = people.get(id).adopt().start(&owner).await.unwrap();
                let status = run.status(TIMEOUT).await;
                assert!(matches!(status, Ok(WorkflowStatus::Done(it)) if it == is_free), "{id}");
            }
            EMAILS.release(&node, Person::at(owner.as_str()).set("none@x")).await.unwrap().unwrap();
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_workflow_that_is_cancelled_or_replayed_during_its_claim_knows_whether_it_has_the_value() {
    run(1, async |world, node| {
        let people = node.entities_of::<Person>().unwrap();
        for number in 0..16_u64 {
            let (owner, cancels) = (number.to_string(), number & 1 == 0);
            let run = people.get(owner.as_str()).adopt().start(&owner).await.unwrap();
            sleep(Duration::from_millis(number)).await;
            if cancels {
                let _may_have_ended = run.cancel().await;
            } else {
                world.restart(None).await;
                sleep(Duration::from_secs(10)).await;
            }
            let expected = match run.status(TIMEOUT).await.unwrap() {
                WorkflowStatus::Done(true) => Some(owner.clone()),
                WorkflowStatus::Failed(error) if cancels && error.is_cancelled() => None,
                other => panic!("{number}: {other:?}"),
            };
            assert_eq!(EMAILS.owner_of(&node, "a@x").await, Ok(expected));
            EMAILS.release(&node, Person::at(owner.as_str()).set("none@x")).await.unwrap().unwrap();
        }
    });
}
