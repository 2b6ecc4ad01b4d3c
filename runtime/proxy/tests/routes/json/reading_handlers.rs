//! What a handler at the program's port can do for a token that may only read, and which routes reach a hand-written actor.

use synod::actor::CallRules;
use synod::prelude::*;
use synod::services::kv::{Call, Consistency, Operation, Put, Txn};
use synod::services::transient::TransientOptions;

use super::super::gateway::run;
use super::program::{ClerkApi, ClerkRef, LOOSE, Shelf, serve};

struct Teller(u32);

#[actor("teller")]
impl Teller {
    pub(crate) fn bump(&mut self) -> u32 {
        self.0 += 1;
        self.0
    }

    pub(crate) async fn look(&self) -> u32 {
        self.0
    }
}

interface!(ManualApi = "manual" { TellerLook });

#[derive(Remote)]
#[remote(ManualApi)]
struct Manual;

impl Actor for Manual {
    type Context = Context<Self>;
}

impl Handler<TellerLook> for Manual {
    type Result = u32;

    fn handle(&mut self, _: TellerLook, _: &mut Context<Self>) -> u32 {
        7
    }
}

/// `None` if the port would answer 403.
async fn as_reader<T, E>(work: impl IntoFuture<Output = Result<T, E>>) -> Option<T> {
    let handler = Box::pin(async {
        CallRules::forbid_writes();
        work.await
    });
    let (result, refusal) = CallRules::default().around(handler).await;
    assert_eq!(result.is_err(), refusal.is_some_and(|it| it.error().cause == Cause::Denied));
    result.ok()
}

#[test]
fn actors_and_transactions_run_only_their_reads() {
    serve(LOOSE, async |gateway| {
        let node = &gateway.node;
        for name in ["here", "there"] {
            let clerk = ClerkRef::from(node.lookup::<ClerkApi>(name).await.unwrap());
            assert_eq!(as_reader(clerk.bump()).await, None, "{name}");
            assert_eq!(as_reader(clerk.bump().tell()).await, None, "{name}");
            assert_eq!(as_reader(clerk.reset(None)).await, None, "{name}");
            assert_eq!(as_reader(clerk.peek()).await, Some(0), "{name}");
            assert_eq!(as_reader(clerk.count(2)).await, Some(2), "{name}");
        }
        let shelves = node.entities_of::<Shelf>().unwrap();
        let (one, two) = (shelves.get("1"), shelves.get("2"));
        assert_eq!(as_reader(node.transact((one.count(0), two.bump()))).await, None);
        assert_eq!(as_reader(node.transact((one.count(0), two.peek()))).await, None);
        assert_eq!(as_reader(node.transact((one.count(1), two.count(2)))).await, Some((1, 2)));
    });
}

#[test]
fn transient_entities_and_maps_refuse_writes() {
    run(async |gateway| {
        let node = &gateway.node;
        node.host_transient::<TellerApi, _>("teller", TransientOptions::default(), |_| Teller(0))
            .await
            .unwrap();
        let teller = TellerRef::from(node.transient::<TellerApi>("teller", "1").unwrap());
        assert_eq!(as_reader(teller.bump()).await, None);
        assert_eq!(as_reader(teller.look()).await, Some(0));

        let map = node.cluster().unwrap().map().clone();
        assert!(as_reader(map.put(Put::new("a", "1"), Call::default())).await.is_none());
        assert!(as_reader(map.get("a", Consistency::Linearizable)).await.unwrap().value.is_none());
        let then = vec![Operation::Get { key: "a".to_owned() }];
        let reading = Txn { compare: Vec::new(), then, otherwise: Vec::new() };
        assert!(as_reader(map.txn(reading, Call::default())).await.is_some());
        assert!(as_reader(node.lock("report")).await.is_some());
    });
}

#[test]
fn a_hand_written_actor_answers_a_handler_and_a_route_for_reads() {
    run(async |gateway| {
        let manual = gateway.node.spawn("manual", || Manual).await.unwrap().reference::<ManualApi>();
        assert_eq!(as_reader(manual.ask(TellerLook)).await, Some(7));
        let route = "[[route]]\nname = 'private'\npath = '/'\nauth = 'token'\n\
                     to = { actor = 'manual', interface = 'manual', message = 'teller.Look' }";
        for (methods, status) in [("methods = ['GET']", 200), ("methods = ['GET', 'PUT']", 403), ("", 403)] {
            gateway.apply(&format!("{route}\n{methods}")).await;
            let answer = gateway.send("GET /", &["authorization: Bearer reader"]).await;
            assert_eq!(answer.status, status, "{methods}");
        }
    });
}
