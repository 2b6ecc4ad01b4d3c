//! Actors that the ring places: one for each id, started by a message and stopped when idle.

use std::collections::BTreeSet;
use std::time::Duration;

use actix::AsyncContext;
use synod::prelude::*;
use synod::services::transient::TransientOptions;
use tokio::time::sleep;

use crate::entities::world::{NAMES, TIMEOUT, World, run_cluster};

const IDLE: Duration = Duration::from_secs(60);
/// The step at which a session handles nothing for four seconds.
const NAP: u32 = u32::MAX - 1;

/// Counts if it is the next number. The answer is the node and the count.
#[derive(Message, Wire, Serialize, Deserialize)]
#[rtype(result = "(String, u32)")]
#[wire(id = "test.session.Step")]
struct Step(u32);

interface!(Sessions = "test.sessions" { Step });

#[derive(Remote)]
#[remote(Sessions)]
struct Session(&'static str, u32);

impl Actor for Session {
    type Context = Context<Self>;
}

impl Handler<Step> for Session {
    type Result = MessageResult<Step>;

    fn handle(&mut self, Step(number): Step, ctx: &mut Context<Self>) -> Self::Result {
        if number == u32::MAX {
            actix::ActorContext::stop(ctx);
        }
        if number == NAP {
            ctx.wait(actix::fut::wrap_future(sleep(Duration::from_secs(4))));
        }
        self.1 += u32::from(number == self.1 + 1);
        MessageResult((self.0.to_owned(), self.1))
    }
}

async fn host(world: &World, name: &'static str, awake_max: usize) {
    let options = TransientOptions { awake_max, idle: IDLE };
    world
        .node(name)
        .host_transient::<Sessions, _>("session", options, move |_| Session(name, 0))
        .await
        .unwrap();
    sleep(Duration::from_secs(2)).await;
}

fn session(world: &World, through: &str, id: u32) -> ActorRef<Sessions> {
    world.node(through).transient("session", &id.to_string()).unwrap()
}

async fn step_all(world: &World, through: &str, number: u32) -> Vec<(String, u32)> {
    let asks = (0..40).map(|id| session(world, through, id).ask(Step(number)).deadline(TIMEOUT));
    futures_util::future::try_join_all(asks).await.unwrap()
}

#[test]
#[ignore = "slow"]
fn all_nodes_reach_the_same_actor_and_only_those_of_a_dead_node_start_anew() {
    run_cluster(&NAMES, 1, |world| async move {
        // The last one has no directory.
        for name in ["a", "b", "writer"] {
            host(&world, name, 100).await;
        }
        step_all(&world, "c", 1).await;
        let before = step_all(&world, "writer", 2).await;
        assert!(before.iter().all(|(_, count)| *count == 2));
        assert_eq!(before.iter().map(|(node, _)| node).collect::<BTreeSet<_>>().len(), 3);
        world.kill("b");
        sleep(Duration::from_secs(5)).await;
        for (before, after) in before.iter().zip(step_all(&world, "a", 3).await) {
            assert_eq!(after.1, if before.0 == "b" { 0 } else { 3 });
        }
        sleep(IDLE + TIMEOUT).await;
        assert!(step_all(&world, "a", 0).await.iter().all(|(_, count)| *count == 0));
    });
}

#[test]
#[ignore = "slow"]
fn messages_keep_their_order_and_limits_are_told() {
    run_cluster(&NAMES, 2, |world| async move {
        world.rest().await;
        let one = session(&world, "b", 1);
        assert_eq!(one.ask(Step(0)).await, Err(AskError::not_executed(Cause::NoSuchActor)));
        host(&world, "a", 1).await;
        for number in 1..5_000 {
            one.tell(Step(number)).await.unwrap();
        }
        assert_eq!(one.ask(Step(5_000)).await.unwrap().1, 5_000);
        assert_eq!(world.system("c").bind(&one).ask(Step(0)).await.unwrap().1, 5_000);
        let second = session(&world, "b", 2).ask(Step(0)).await;
        assert_eq!(second, Err(AskError::not_executed(Cause::MailboxFull)));
        one.ask(Step(u32::MAX)).await.unwrap();
        assert_eq!(one.ask(Step(1)).await.unwrap().1, 1, "one that has stopped itself starts again");
    });
}

#[test]
#[ignore = "medium"]
fn an_entity_with_a_full_mailbox_delays_no_other_and_gets_its_messages_in_order() {
    run_cluster(&NAMES, 3, |world| async move {
        world.rest().await;
        host(&world, "a", 100).await;
        let (slow, other) = (session(&world, "b", 1), session(&world, "b", 2));
        slow.ask(Step(NAP)).await.unwrap();
        for number in 1..3_000 {
            slow.tell(Step(number)).await.unwrap();
        }
        assert_eq!(other.ask(Step(1)).deadline(Duration::from_secs(2)).await.map(|(_, count)| count), Ok(1));
        assert_eq!(slow.ask(Step(3_000)).deadline(TIMEOUT).await.unwrap().1, 3_000);
    });
}

#[test]
#[ignore = "medium"]
fn an_ask_to_a_killed_host_ends_when_the_host_is_suspected_and_the_next_one_is_served() {
    run_cluster(&NAMES, 4, |world| async move {
        world.rest().await;
        for name in ["a", "b"] {
            host(&world, name, 100).await;
        }
        let id = step_all(&world, "c", 1).await.iter().position(|(node, _)| node == "b").unwrap();
        let lost = session(&world, "c", id as u32);
        world.kill("b");
        assert_eq!(lost.ask(Step(2)).await, Err(AskError::unknown(Cause::Unreachable)));
        assert_eq!(lost.ask(Step(1)).await, Ok(("a".to_owned(), 1)));
    });
}
