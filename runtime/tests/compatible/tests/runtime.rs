//! The futures of `synod` outside its services.

use std::borrow::Borrow;
use std::error::Error;
use std::hash::Hash;
use std::io::Read;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::actor::{
    Accepts, ActorRef, ActorSystem, Ask, Factory, Interface, Invocation, NamedAsk, NamedRef, Remote,
    RemoteMessage, Scope, Serves,
};
use synod::cache::{BackedCache, BackingStore, Cache};
use synod::driver::Host;
use synod::env::Env;
use synod::error::AskError;
use synod::internal::actors::actor::UntypedRef;
use synod::internal::actors::retry::{Resolver, Retry};
use synod::internal::cluster::driver::DriverHandle;
use synod::internal::storage::{Disk, Keys, Log, SnapshotReader, SnapshotReceiver, Snapshots, Store};
use synod::internal::telemetry::TraceSpan;
use synod::node::{Groups, Machine, NodeBuilder, NodeConfig, NodeOperations, StoppedNode};
use synod::protocols::Protocol;
use synod::services::StateMachine;
use synod::services::entities::{EntityCall, NodeEntities};
use synod::services::queues::{ReliableReceiver, ReliableSender};
use synod::services::topics::Subscription;
use synod::services::transient::Relays;
use synod::telemetry::Metrics;
use synod::transport::Lookup;
use synod::{Node, sim};

use crate::any;

assert_send! {
    [I: Interface] {
        <&NamedRef<I> as Resolver>::resolve(any(), any()),
        Node::join_group::<I>(any(), any(), any()),
        Node::lookup::<I>(any(), any()),
        Node::register::<I>(any(), any(), any()),
        Node::wait_for::<I>(any(), any(), any()),
        Node::watch::<I>(any(), any()),
        ActorSystem::lookup::<I>(any(), any()),
        ActorSystem::lookup_on::<I>(any(), any(), any()),
        ActorSystem::watch::<I>(any(), any()),
        NamedRef::<I>::find(any()),
    }
    [K, V, This: BackingStore<K, V>] {
        <This as BackingStore<K, V>>::load(any(), any()),
        <This as BackingStore<K, V>>::write(any(), any(), any()),
    }
    [I: Interface + Accepts<M>, M: RemoteMessage] {
        Node::ask_member::<I, M>(any(), any(), any(), any(), any()),
        ActorRef::<I>::tell::<M>(any(), any()),
    }
    [] {
        Node::backup_all(any(), any()),
        Node::failed(any()),
        Node::keys(any()),
        Node::kv_by(any(), any(), any()),
        Node::lock(any(), any()),
        Node::problems(any()),
        Node::readiness(any()),
        Node::remove_replicated(any(), any()),
        Node::replica_progress(any(), any()),
        Node::restored_part(any(), any()),
        Node::shutdown(any(), any()),
        Node::start(any()),
        Node::statuses(any()),
        Node::try_lock(any(), any()),
        ActorSystem::lookup_untyped(any(), any(), any()),
        ActorSystem::open_bonds(any()),
        ActorSystem::shutdown(any(), any()),
        UntypedRef::ask(any(), any(), any(), any()),
        Groups::add(any(), any(), any(), any()),
        Groups::find(any(), any(), any()),
        Groups::list(any()),
        Groups::remove(any(), any(), any(), any()),
        NodeBuilder::start(any()),
        NodeConfig::recover(any(), any()),
        NodeConfig::recover_registers(any(), any()),
        NodeConfig::remains(any(), any()),
        NodeConfig::service_of_group(any(), any()),
        sim::recover(any(), any(), any()),
        Keys::failed(any()),
        Log::failed(any()),
        SnapshotReader::next(any()),
        SnapshotReader::skip_to(any(), any()),
        SnapshotReceiver::finish(any()),
        SnapshotReceiver::write(any(), any()),
        Snapshots::read(any(), any()),
        Store::close(any()),
        Store::entries(any(), any(), any(), any(), any()),
        Store::failed(any()),
        Store::opened(any()),
        Metrics::refresh(any()),
        any::<Lookup>(),
    }
    [I: Interface + Accepts<M>, M: RemoteMessage + Clone] {
        Node::broadcast::<I, M>(any(), any(), any(), any()),
    }
    [P: Protocol, A1: FnOnce() -> Box<dyn Host<P>> + Send + 'static] where [P::Config: Sync] {
        Node::host::<P>(any(), any(), any(), any::<A1>()),
    }
    [A1: AsRef<str>, A2: IntoIterator<Item = A1> + Send] {
        Node::host_entities(any(), any::<A2>(), any(), any()),
        Node::host_pool(any(), any(), any::<A2>(), any(), any()),
        Node::kv(any(), any(), any::<A2>()),
        Node::registers(any(), any(), any::<A2>()),
    }
    [I: Serves<A> + Relays, A: Remote, A1: Fn(&str) -> A + Send + Sync + 'static] {
        Node::host_transient::<I, A>(any(), any(), any(), any::<A1>()),
    }
    [M: DeserializeOwned + Send + 'static] {
        Node::reliable_receiver::<M>(any(), any(), any()),
        ReliableReceiver::<M>::next(any()),
    }
    [M: Serialize + Send + 'static] {
        Node::reliable_sender::<M>(any(), any(), any()),
        ReliableSender::<M>::confirmed(any(), any()),
        ReliableSender::<M>::send(any(), any()),
        ReliableSender::<M>::try_send(any(), any()),
    }
    [S: StateMachine + Sync, A1: AsRef<str>, A2: IntoIterator<Item = A1> + Send] {
        Node::replicated::<S>(any(), any(), any::<A2>(), any()),
    }
    [S: StateMachine + Sync] { Node::replicated_by::<S>(any(), any(), any(), any()) }
    [A: Remote, S: 'static, A1: Into<String> + Send, A2: Factory<A, S>] {
        Node::spawn::<A, S>(any(), any::<A1>(), any::<A2>()),
        ActorSystem::spawn::<A, S>(any(), any::<A1>(), any::<A2>()),
        Scope::spawn_named_child::<A, S>(any(), any::<A1>(), any::<A2>()),
    }
    [I: Serves<A>, A: Remote, A1: Fn() -> A + Clone + Send + 'static] {
        Node::workers::<I, A>(any(), any(), any(), any::<A1>()),
    }
    [I: Interface, J: Interface] {
        ActorSystem::bond::<I, J>(any(), any(), any(), any()),
        ActorSystem::unbond::<I, J>(any(), any(), any()),
    }
    [A: Remote, S: 'static, F: Factory<A, S>, A1: IntoIterator<Item = F> + Send] where [A1::IntoIter: Send] {
        ActorSystem::spawn_all::<A, S, F>(any(), any::<A1>()),
    }
    [A: Remote, S: 'static, A1: Factory<A, S>] {
        ActorSystem::spawn_anonymous::<A, S>(any(), any::<A1>()),
        Scope::spawn_child::<A, S>(any(), any::<A1>()),
    }
    [M: RemoteMessage] { <Ask<M>>::into_future(any()) }
    [I: Accepts<M>, M: RemoteMessage] {
        Invocation::<I, M>::idempotent(any(), any()),
        Invocation::<I, M>::tell(any()),
        <Invocation<I, M>>::into_future(any()),
    }
    [I: Accepts<M> + Interface, M: RemoteMessage + Clone] { <NamedAsk<I, M>>::into_future(any()) }
    [K: Hash + Eq + Clone + Send + Sync + 'static, V: Clone + Send + Sync + 'static, S: BackingStore<K, V>] {
        BackedCache::<K, V, S>::flush(any()),
        BackedCache::<K, V, S>::put(any(), any(), any()),
        BackedCache::<K, V, S>::shutdown(any(), any()),
    }
    [K: Hash + Eq + Clone + Send + Sync + 'static + Borrow<Q>, V: Clone + Send + Sync + 'static,
     S: BackingStore<K, V>, Q: Hash + Eq + ToOwned<Owned = K> + ?Sized + Sync] {
        BackedCache::<K, V, S>::get::<Q>(any(), any()),
    }
    [K: Hash + Eq + Clone + Send + Sync + 'static + Borrow<Q>, V: Clone + Send + Sync + 'static,
     Q: Hash + Eq + ToOwned<Owned = K> + ?Sized + Sync, F: Future<Output = Result<V, E>> + Send + 'static,
     E: Into<Box<dyn Error + Send + Sync>>, A1: FnOnce() -> F + Send] {
        Cache::<K, V>::get_or_refresh::<Q, F, E>(any(), any(), any::<A1>()),
    }
    [K: Hash + Eq + Clone + Send + Sync + 'static + Borrow<Q>, V: Clone + Send + Sync + 'static,
     Q: Hash + Eq + ToOwned<Owned = K> + ?Sized + Sync, E: Into<Box<dyn Error + Send + Sync>>,
     A1: Future<Output = Result<V, E>> + Send] {
        Cache::<K, V>::get_with::<Q, E>(any(), any(), any::<A1>()),
    }
    [P: Protocol] {
        DriverHandle::<P>::command(any(), any(), any(), any()),
        DriverHandle::<P>::events(any(), any()),
        DriverHandle::<P>::read_snapshot(any(), any()),
        DriverHandle::<P>::remove(any(), any()),
        DriverHandle::<P>::remove_for_good(any(), any()),
        DriverHandle::<P>::shutdown(any()),
        Machine::<P>::command(any(), any()),
        Machine::<P>::events(any()),
    }
    [P: Protocol, A1: Into<Arc<str>> + Send,
     A2: FnOnce() -> Box<dyn Host<P>> + Send + 'static] where [P::Config: Sync] {
        DriverHandle::<P>::create(any(), any::<A1>(), any(), any::<A2>()),
    }
    [T: Send + 'static, A1: FnOnce(&dyn Disk) -> std::io::Result<T> + Send + 'static] {
        Env::on_disk::<T>(any(), any(), any::<A1>()),
    }
    [S: StateMachine] { NodeConfig::back_up::<S>(any(), any(), any(), any()) }
    [R: Read + Send + 'static] { NodeConfig::restore::<R>(any(), any(), any()) }
    [F: Future + Unpin + Send] { TraceSpan::around::<F>(any(), any()) }
    [M: Send] { Subscription::<M>::next_ignoring_missed(any()), Subscription::<M>::next_or_missed(any()) }
    [I: Interface, T, F: Future<Output = Result<T, AskError>> + Send, A1: FnMut(ActorRef<I>) -> F + Send] {
        Retry::run(any(), any::<&NamedRef<I>>(), any::<A1>()),
    }
}
