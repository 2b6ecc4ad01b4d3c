//! What the guide of that commit names in its text and no sample uses, and every name of its prelude.

use std::num::{NonZeroU32, NonZeroUsize};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[rustfmt::skip]
#[expect(unused_imports, reason = "programs may import each of them")]
use synod::prelude::{
    Actor, ActorContext, ActorFutureExt, ActorRef, ActorSystem, Addr, Applied, AskError, AsyncContext, Authority, Backoff, BondEnded, BondError, Bytes,
    Callers, Cause, CommandError, Context, CutOff, DeadLetter, DeadLetterHook, Delivered, Deserialize, Frozen, Group, Groups, Handler, Identity,
    IdentityError, Input, LinkThread, LookupError, Machine, Majority, Message, Node, NodeBuilder, NodeConfig, NodeId, Outbox, Outcome, PeerName, Place, Placed,
    PlainHost, Proof, Protocol, RaftConfig, Reason, ReceiverOptions, Recipient, Recovered, ReliableReceiver, ReliableSender, Remote, ReplicaCause,
    ReplicaError, Replicated, ResponseFuture, Restarts, Scope, SenderOptions, Serialize, ServiceError, Simulation, SpawnError, Spawned, StartError,
    StateMachine, Subscription, Terminated, Timers, Timestamp, Token, Topic, Validity, Wire, WrapFuture, idempotency_tag, interface, simulate,
};
use synod::driver::CreateError;
use synod::protocols::sim::NetworkConfig;
use synod::services::kv::{Call, Consistency, Expect, KvLimits, Put};
use synod::sim::{Medium, simulate_on};
use synod_compatible::counter::{Add, Counter, Total};
use synod_compatible::register::Register;
use synod_compatible::{Ground, Stage};

const PATIENCE: Duration = Duration::from_secs(20);
const NODES: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "u64")]
#[wire(id = "guide.Note")]
struct Note(u64);

interface!(Notes = "guide.notes" { Note });

/// Adds up what it is told, by messages, a queue and a topic.
#[derive(Remote)]
#[remote(Notes, clients, restarts = Restarts::without_limit(Backoff::between(PATIENCE, PATIENCE)).always().without_escalation())]
struct Pad {
    scope: Scope,
    sum: u64,
}

impl Actor for Pad {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        assert!(Node::of(&self.scope).is_some() && self.scope.own::<Notes>().is_some());
        let (_now, _seed) = (self.scope.env().clock.now(), self.scope.env().seed);
        self.scope.hear_bonds(context.address().recipient());
    }
}

impl Handler<Note> for Pad {
    type Result = u64;

    fn handle(&mut self, Note(number): Note, _context: &mut Context<Self>) -> u64 {
        self.sum += number;
        self.sum
    }
}

impl Handler<BondEnded> for Pad {
    type Result = ();

    fn handle(&mut self, _ended: BondEnded, _context: &mut Context<Self>) {}
}

impl Handler<Delivered<Note>> for Pad {
    type Result = ();

    fn handle(&mut self, delivered: Delivered<Note>, _context: &mut Context<Self>) {
        let _place = (delivered.stream(), delivered.sequence());
        assert_eq!(delivered.attempt(), 0);
        self.sum += delivered.0;
        delivered.confirm();
    }
}

#[derive(Default, Remote)]
#[remote(Notes, restarts = Restarts::never())]
struct Idle;

impl Actor for Idle {
    type Context = Context<Self>;
}

impl Handler<Note> for Idle {
    type Result = u64;

    fn handle(&mut self, Note(number): Note, _context: &mut Context<Self>) -> u64 {
        number
    }
}

/// Asks until the actor has this sum.
async fn comes_to(pad: &ActorRef<Notes>, sum: u64) {
    let waiting = async {
        while pad.ask(Note(0)).deadline(PATIENCE).await != Ok(sum) {
            actix::clock::sleep(Duration::from_millis(10)).await;
        }
    };
    actix::clock::timeout(PATIENCE, waiting).await.expect("everything arrives");
}

#[test]
fn actors_queues_and_topics_work_as_the_guide_says() {
    simulate_on(Medium::Quic, 1, &["a", "b"], |simulation| async move {
        let [a, b] = simulation.names() else { unreachable!("two were announced") };
        let lost = Arc::<Mutex<Vec<DeadLetter>>>::default();
        let heard = lost.clone();
        let hook = DeadLetterHook(Arc::new(move |letter| heard.lock().unwrap().push(letter)));
        let builder = Node::builder("guide", "a").dead_letters(hook).link_thread(LinkThread::WithProtocols);
        let a = builder.env(simulation.boot(a)).start().await.unwrap();
        let builder = Node::builder("guide", "b").peer("a", a.address().to_string()).unwrap();
        let b = builder.link_thread(LinkThread::Callers).env(simulation.boot(b)).start().await.unwrap();

        let factory = |scope: &Scope| Pad { scope: scope.clone(), sum: 0 };
        let spawned = a.spawn("pad", factory).await.unwrap();
        let pad: ActorRef<Notes> = b.wait_for("pad", PATIENCE).await.unwrap();
        pad.tell(Note(1)).await.unwrap();
        pad.try_tell(Note(2)).unwrap();
        comes_to(&pad, 3).await;

        let jobs = b.reliable_sender::<Note>("jobs", SenderOptions::jobs()).await.unwrap();
        let receiver = a.reliable_receiver("jobs", ReceiverOptions::at_once(NonZeroU32::MIN)).await.unwrap();
        receiver.hand_to(spawned.address().clone().recipient());
        let last = jobs.try_send(Note(4)).await.unwrap();
        jobs.confirmed(last).await.unwrap();
        comes_to(&pad, 7).await;

        let topic: Topic<Note> = a.topic("notes").unwrap();
        topic.subscribe(&spawned.reference::<Notes>()).unwrap();
        let mut listening: Subscription<Note> = topic.listen(NonZeroUsize::MIN);
        topic.publish(Note(8)).unwrap();
        assert_eq!(listening.next().await.unwrap().0, 8);
        comes_to(&pad, 15).await;

        let idle = a.system().spawn_all((0..100).map(|_| Idle::default)).await.unwrap();
        assert_eq!(idle.len(), 100);
        assert!(a.system().stop(&pad));
        assert_eq!(b.watch(&pad).await.reason, Reason::Stopped);
        let error = pad.ask(Note(0)).await.unwrap_err();
        assert_eq!((error.cause, error.outcome), (Cause::Stopped, Outcome::NotExecuted));
        a.shutdown(PATIENCE).await;
    });
}

#[test]
fn services_work_as_the_guide_says() {
    simulate(2, &NODES, |simulation| async move {
        let ground = Ground::new("guide", Stage::Simulated(simulation)).unwrap();
        let (mut counters, mut maps, mut groups) = (Vec::new(), Vec::new(), Vec::new());
        for name in NODES {
            let node = ground.start(name).await.unwrap();
            counters.push(node.replicated("counter", NODES, Counter::default()).await.unwrap());
            let kv = node.kv("kv", NODES).await.unwrap();
            let peers = NODES.iter().filter(|peer| **peer != name).map(|peer| PeerName::new(peer).unwrap());
            groups.push(Groups::start(&node, kv.clone(), peers, KvLimits::default()));
            maps.push((node, kv));
        }
        let tag = idempotency_tag("order-17");
        for counter in &counters {
            assert_eq!(counter.execute_once(tag, &Add(1), PATIENCE).await, Ok(1));
        }
        assert_eq!(counters[1].query_by(Proof::Round, &Total, PATIENCE).await.unwrap().0, 1);
        assert!(counters[2].query_stale(Total).0 <= 1);

        let (node, kv) = &maps[0];
        let put =
            |key: &str| Put { key: key.into(), value: Bytes::from("v"), expect: Expect::Any, lease: None };
        kv.put(put("stays"), Call::default()).await.unwrap();
        kv.put_for(put("goes"), Duration::from_secs(1), Call::default()).await.unwrap();
        assert!(kv.get("goes", Consistency::Linearizable).await.unwrap().value.is_some());
        actix::clock::sleep(Duration::from_secs(3)).await;
        assert!(kv.get("goes", Consistency::Linearizable).await.unwrap().value.is_none());
        assert!(kv.get("stays", Consistency::Linearizable).await.unwrap().value.is_some());

        let (_group, made) = groups[0].add("orders", None, PATIENCE).await.unwrap();
        assert!(made && groups[2].find("orders", PATIENCE).await.unwrap().is_some());
        assert!(node.remove_replicated("counter").await.unwrap());
    });
}

/// Compiled, not run: what needs files that only a machine's operator has, or a fault.
#[expect(dead_code, reason = "that it compiles is the test")]
async fn further(node: Node, simulation: Simulation) -> Result<(), Box<dyn std::error::Error>> {
    let config = NodeConfig::from_file(Path::new("node.toml"), &[])?;
    let raft = RaftConfig { hibernate_after: Some(PATIENCE), lease_reads: true, ..RaftConfig::default() };
    let _builder = NodeBuilder::from_config(&config)?.raft(raft).bind(([127, 0, 0, 1], 0).into());
    let _identity = Identity::load(Path::new("a.pem"), Path::new("a-key.pem"), Path::new("ca.pem"))?;
    let _taken = config.back_up("counter", Counter::default(), Path::new("counter.backup")).await?;
    println!("{}", node.failed().await);
    match node.host::<Register>("height", (node.id(), Default::default()), || Box::new(PlainHost)).await {
        Err(ServiceError::Create(CreateError::LogReplaced(name))) => {
            println!("{name} lacks what it promised")
        }
        hosted => drop(hosted?),
    }
    let [a, ..] = simulation.names() else { return Ok(()) };
    simulation.pause(a);
    simulation.resume(a);
    simulation.partition(&[a.clone()]);
    simulation.partition_one_way(&[a.clone()]);
    simulation.weather(NetworkConfig::calm());
    Ok(())
}
