//! The futures of the crates that build on `synod`.

use std::time::Duration;

use serde::de::DeserializeOwned;
use synod::Node;
use synod::actor::{Accepts, Interface, RemoteMessage};
use synod::services::StateMachine;
use synod_app::Feature;
use synod_bft::{BftClient, BftFeature, Byzantine, ByzantineNode};
use synod_commands::stop_requests::Ends;
use synod_dashboard::topology;
use synod_discovery::calls::{ActorClient, CallTarget, Dependency, Failure, ServiceClient};
use synod_discovery::config::{ConfigCentre, LiveConfig};
use synod_discovery::dns::DnsServer;
use synod_discovery::registry::{CatalogFollower, Registry, ServiceFollower};
use synod_http::Gateway;
use synod_proxy::Proxy;
use synod_proxy::internal::data_path::ProxyServer;
use synod_proxy::internal::limits::ClientLimiter;
use synod_redis::RedisListener;
use synod_store::crdt::{Crdt, Writer};
use synod_store::{Store, StoreRead, StoreWrite, Stores};

use crate::any;

assert_send! {
    [This: ByzantineNode, S: StateMachine] {
        <This as ByzantineNode>::byzantine::<S>(any(), any(), any(), any()),
    }
    [S: StateMachine] {
        <Node as ByzantineNode>::byzantine::<S>(any(), any(), any(), any()),
        Byzantine::<S>::approve(any(), any(), any()),
        Byzantine::<S>::evidence(any()),
        Byzantine::<S>::status(any()),
    }
    [] {
        Ends::insisted(any()),
        Ends::next(any()),
        <BftFeature as Feature>::start(any(), any()),
        synod_dashboard::start(any()),
        topology::observe(any()),
        topology::start(any()),
        ConfigCentre::abort(any(), any(), any()),
        ConfigCentre::complete(any(), any(), any()),
        ConfigCentre::delete(any(), any(), any()),
        ConfigCentre::list(any()),
        ConfigCentre::put(any(), any(), any(), any()),
        ConfigCentre::rollback(any(), any(), any(), any()),
        ConfigCentre::start(any()),
        ConfigCentre::state(any(), any()),
        ConfigCentre::status(any(), any()),
        ConfigCentre::version(any(), any(), any()),
        ConfigCentre::widen(any(), any(), any(), any()),
        DnsServer::start(any(), any()),
        CatalogFollower::changed(any()),
        Registry::deregister(any(), any()),
        Registry::find(any(), any()),
        Registry::find_by_check(any(), any()),
        Registry::heartbeat(any(), any(), any(), any()),
        Registry::register(any(), any()),
        Registry::set_maintenance(any(), any(), any()),
        Registry::start(any()),
        Registry::synced(any()),
        ServiceFollower::changed(any()),
        Gateway::failed(any()),
        Gateway::start_with(any(), any(), any()),
        Gateway::stop(any()),
        RedisListener::start(any(), any(), any(), any()),
        RedisListener::stop(any()),
        <Proxy as Feature>::start(any(), any()),
        ProxyServer::stop(any()),
        ClientLimiter::acquire(any(), any(), any(), any()),
        ClientLimiter::start(any()),
        <Stores as Feature>::start(any(), any()),
        Stores::accept_loss(any(), any()),
        Stores::create(any(), any(), any()),
        Stores::drop_store(any(), any()),
        Stores::report(any(), any()),
        Stores::start(any()),
    }
    [S: StateMachine] where [S::Command: Sync] {
        BftClient::<S>::execute(any(), any(), any()),
        BftClient::<S>::execute_once(any(), any(), any(), any()),
    }
    [S: StateMachine] where [S::Query: Sync] { BftClient::<S>::query(any(), any(), any()) }
    [I: Interface + Accepts<M>, M: RemoteMessage + Clone] {
        ActorClient::<I>::ask::<M>(any(), any()),
        ActorClient::<I>::ask_with::<M>(any(), any(), any()),
    }
    [T, E: Send, F: Future<Output = Result<T, Failure<E>>> + Send, A1: FnMut(Duration) -> F + Send] {
        Dependency::call::<T, E, F>(any(), any::<A1>()),
        Dependency::call_with::<T, E, F>(any(), any(), any::<A1>()),
    }
    [T, E: Send, F: Future<Output = Result<T, Failure<E>>> + Send, A1: FnMut(CallTarget) -> F + Send] {
        ServiceClient::call::<T, E, F>(any(), any::<A1>()),
        ServiceClient::call_self_timed::<T, E, F>(any(), any(), any::<A1>()),
        ServiceClient::call_streaming::<T, E, F>(any(), any(), any::<A1>()),
        ServiceClient::call_with::<T, E, F>(any(), any(), any::<A1>()),
    }
    [T: DeserializeOwned + Default + Send + Sync + 'static] { ConfigCentre::subscribe::<T>(any(), any()) }
    [T: DeserializeOwned + Send + Sync + 'static, A1: Fn(&T) -> Result<(), String> + Send + Sync + 'static] {
        ConfigCentre::subscribe_with::<T>(any(), any(), any(), any::<A1>()),
    }
    [T: Send + Sync + 'static] { LiveConfig::<T>::changed(any()) }
    [V] { Store::<V>::sync(any()), Store::<V>::sync_within(any(), any()) }
    [V: Crdt + 'static + Send, A1: FnMut(&mut V, Writer) + Send] {
        Store::<V>::update(any(), any(), any::<A1>()),
    }
    [V: Crdt + 'static] { Store::<V>::value(any(), any()) }
    ['a, V: 'a] { <StoreRead<'a, V>>::into_future(any()), <StoreWrite<'a, V>>::into_future(any()) }
}
