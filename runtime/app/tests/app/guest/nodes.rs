//! Nodes and clients that a program starts by hand.

use futures_util::FutureExt;
use futures_util::future::try_join_all;
use synod::internal::{recent_verdict, verdict_within};
use synod::services::backup::ClusterBackupOptions;
use synod::services::kv::{Call, Put};
use synod::services::transient::TransientOptions;
use synod::transport::Role;
use synod_app::prelude::*;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, TIMEOUT, eventually, until};

use super::program::{
    Counter, CounterApi, Echo, EchoApi, EchoRef, EchoRepeat, GRACE, Stateless, in_task, one_shard,
};

const ALL: [&str; 1] = ["node-1"];

#[tokio::test]
async fn a_second_node_and_clients_call_an_actor() {
    let authority = Authority::create("town", Validity::days(1)).unwrap();
    let identity = |name| Identity::brief(&authority, name).unwrap();
    let host = Node::builder("town", "host").tls(identity("host")).start().await.unwrap();
    host.spawn("echo", Echo::default).await.unwrap();
    let client = |name| {
        let issued = authority.issue(&PeerName::new(name).unwrap(), Role::Client, Validity::days(1));
        Node::client("town", name).tls(Identity::from_credential(&issued.unwrap()).unwrap())
    };
    for caller in [
        Node::builder("town", "peer").tls(identity("peer")).link_thread(LinkThread::WithProtocols),
        client("first"),
        client("second").link_thread(LinkThread::Callers),
    ] {
        let caller = caller.join([host.address().to_string()]).start().await.unwrap();
        let echo = EchoRef::from(caller.wait_for("echo", TIMEOUT).await.unwrap());
        let calls = move || in_task(try_join_all((0..3).map(|n| echo.repeat(n).into_future())));
        // This blocks the runtime that started both nodes.
        assert_eq!(std::thread::spawn(calls).join().unwrap().unwrap(), [0, 1, 2]);
        caller.shutdown(GRACE).await;
    }
    assert!(!System::is_registered(), "the caller's thread stays as it was");
    assert!(App::ended(&host).await.is_err());
    host.shutdown(GRACE).await;
}

#[test]
fn the_own_system_ends_with_its_node() {
    let (sender, systems) = std::sync::mpsc::channel();
    in_task(async move {
        let identity =
            Identity::brief(&Authority::create("town", Validity::days(1)).unwrap(), "host").unwrap();
        let node = Node::builder("town", "host").tls(identity).start().await.unwrap();
        node.spawn("echo", move || sender.send(System::current()).map(|()| Echo).unwrap()).await.unwrap();
        node.shutdown(GRACE).await;
    });
    let system = systems.recv().unwrap();
    until("the system has stopped", || (!system.arbiter().spawn_fn(|| ())).then_some(()));
}

#[test]
fn each_async_method_works_in_a_task_whose_runtime_then_ends() {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let places = Place::all(root.path(), &[ports.address(0)], &[0]);
    prepare(root.path(), &places).unwrap();
    let config = NodeConfig::from_file(&places[0].config(), &[]).unwrap();
    let node = in_task(async move {
        let node = Node::start(&config).await.unwrap();
        Cluster::found(&node, ALL).await.unwrap();
        node
    });
    in_task(in_task(start_actors(node.clone())));
    in_task(in_task(start_services(node.clone())));
    crate::runtime().block_on(eventually("the node serves", async || {
        node.readiness().await.is_ok() && node.serving().await.is_ok()
    }));
    in_task(operate(node));
}

/// Gives the calls to them, for another runtime.
async fn start_actors(node: Node) -> impl Future<Output = ()> {
    let spawned = node.spawn("echo", Echo::default).await.unwrap();
    let echo = node.lookup::<EchoApi>("echo").await.unwrap();
    node.register("registered", &echo).await.unwrap();
    node.join_group("group", &echo).await.unwrap();
    node.workers::<EchoApi, _>("workers", 1, Echo::default).await.unwrap();
    node.host_transient::<EchoApi, _>("user", TransientOptions::default(), |_| Echo).await.unwrap();
    async move {
        let message = || EchoRepeat { n: 7 };
        assert_eq!(node.wait_for::<EchoApi>("echo", TIMEOUT).await.unwrap().ask(message()).await, Ok(7));
        assert_eq!(node.transient::<EchoApi>("user", "ann").unwrap().ask(message()).await, Ok(7));
        assert_eq!(node.ask_member::<EchoApi, _>(ALL[0], "echo", message(), TIMEOUT).await, Ok(7));
        assert_eq!(node.broadcast::<EchoApi, _>("echo", message(), TIMEOUT).await[ALL[0]], Ok(7));
        spawned.stop();
        node.watch(&echo).await;
    }
}

/// Gives the calls to them, for another runtime.
async fn start_services(node: Node) -> impl Future<Output = ()> {
    let registers = node.registers("registers", ALL).await.unwrap();
    node.keys().await.unwrap();
    let machine = node.host::<Stateless>("machine", (), || Box::new(PlainHost)).await.unwrap();
    let maps = [node.kv("a", ALL).await.unwrap(), node.kv_by("b", &Group::of(ALL)).await.unwrap()];
    let replica = node.replicated("c", ALL, Stateless).await.unwrap();
    node.replicated_by("d", &Group::of(ALL), Stateless).await.unwrap();
    node.host_entities(ALL, Kinds::default().entity::<Counter>(), one_shard()).await.unwrap();
    node.host_pool("pool", ALL, Kinds::default().with::<Counter, CounterApi>("pooled"), one_shard())
        .await
        .unwrap();
    let sender = node.reliable_sender::<u64>("queue", SenderOptions::in_order()).await.unwrap();
    let mut receiver =
        node.reliable_receiver::<u64>("queue", ReceiverOptions::one_at_a_time()).await.unwrap();
    let lock = node.lock("lock").await.unwrap();
    async move {
        registers.put("key", "value").await.unwrap();
        machine.command(()).await.unwrap();
        node.stop_hosting::<Stateless>("machine").await;
        for map in maps {
            map.put(Put::new("key", "value"), Call::default()).await.unwrap();
        }
        replica.execute(&(), TIMEOUT).await.unwrap();
        assert!(node.replica_progress("c").await.is_some());
        assert_eq!(node.entities_of::<Counter>().unwrap().get("a").add(2).deadline(TIMEOUT).await, Ok(2));
        sender.send(7).await.unwrap();
        receiver.next().await.unwrap().confirm();
        assert!(node.try_lock("lock").await.unwrap().is_none());
        lock.release().await;
    }
}

async fn operate(node: Node) {
    node.finish_upgrade().await.unwrap();
    let mut backup = node.backup_all(ClusterBackupOptions::default()).await.unwrap();
    while backup.next().await.unwrap().is_some() {}
    assert!(node.restored_part("part").await.unwrap().is_none());
    assert!(node.remove_replicated("d").await.unwrap());
    let _verdicts = (node.verdict().await, verdict_within(&node, TIMEOUT).await, recent_verdict(&node).await);
    let _reports = (node.problems().await, node.statuses().await, node.is_only_gateway().await);
    let _ = (node.readiness().await, node.serving().await);
    assert!(node.stuck().now_or_never().is_none() && node.failed().now_or_never().is_none());
    node.shutdown(GRACE).await;
}
