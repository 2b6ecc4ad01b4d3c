//! The futures of `synod::services`.

use std::borrow::Borrow;
use std::error::Error;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::actor::{Accepts, Interface, RemoteMessage};
use synod::internal::cluster::replicated::LeaderAnswer;
use synod::prelude::Bytes;
use synod::services::StateMachine;
use synod::services::backup::ClusterBackup;
use synod::services::caches::{ByteCache, ClusterCache};
use synod::services::entities::{
    ClusterEntities, Entities, Pools, RawWorkflow, WorkflowCall, WorkflowHandle,
};
use synod::services::kv::{Kv, WatchStream};
use synod::services::locks::{Lock, Ownership};
use synod::services::members::Cluster;
use synod::services::names::{ActorNames, NamedActors};
use synod::services::registers::Registers;
use synod::services::replicated::{Backup, Remote, Replica, Replicated};
use synod::services::rows::Rows;

use crate::any;

assert_send! {
    [] {
        ClusterBackup::next(any()),
        ByteCache::clear(any()),
        ByteCache::count(any()),
        ByteCache::count_expiring(any()),
        ByteCache::get(any(), any()),
        ByteCache::latest(any(), any()),
        ByteCache::ready(any()),
        ByteCache::scan(any(), any(), any()),
        ByteCache::write(any(), any(), any()),
        Entities::call(any(), any(), any(), any(), any(), any()),
        Entities::call_once(any(), any(), any(), any(), any(), any()),
        Entities::drain(any(), any()),
        Entities::drop_send(any(), any(), any(), any()),
        Entities::failed_sends(any()),
        Entities::ids(any(), any(), any(), any(), any()),
        Entities::inspect(any(), any(), any(), any()),
        Entities::inspect_workflow(any(), any(), any(), any(), any()),
        Entities::kinds(any(), any()),
        Entities::local_shard(any(), any()),
        Entities::plan(any(), any(), any()),
        Entities::pool_of(any(), any()),
        Entities::pools(any()),
        Entities::read_feed(any(), any(), any(), any(), any(), any()),
        Entities::resume_workflows(any(), any(), any()),
        Entities::retry_send(any(), any(), any(), any()),
        Entities::shards(any()),
        Entities::undrain(any(), any()),
        Entities::workflows(any(), any(), any()),
        Pools::all(any()),
        Pools::of_kind(any(), any()),
        RawWorkflow::cancel(any()),
        RawWorkflow::kill(any()),
        RawWorkflow::resume(any()),
        RawWorkflow::signal(any(), any(), any()),
        RawWorkflow::start(any(), any(), any()),
        RawWorkflow::status(any(), any()),
        Kv::backup(any(), any(), any()),
        Kv::count_expiring(any(), any()),
        Kv::count_within(any(), any(), any()),
        Kv::delete(any(), any(), any(), any()),
        Kv::get(any(), any(), any()),
        Kv::get_within(any(), any(), any(), any()),
        Kv::grant(any(), any(), any()),
        Kv::keep_alive(any(), any(), any()),
        Kv::overview(any()),
        Kv::put(any(), any(), any()),
        Kv::put_for(any(), any(), any(), any()),
        Kv::range(any(), any(), any()),
        Kv::range_within(any(), any(), any(), any()),
        Kv::revoke(any(), any(), any()),
        Kv::revoke_spent(any(), any()),
        Kv::several_within(any(), any(), any(), any()),
        Kv::snapshot(any()),
        Kv::status(any()),
        Kv::txn(any(), any(), any()),
        any::<WatchStream>(),
        Lock::release(any()),
        Ownership::lost(any()),
        Cluster::cancel_drain(any(), any()),
        Cluster::drain(any(), any()),
        Cluster::ended(any()),
        Cluster::enter(any(), any()),
        Cluster::join(any()),
        Cluster::left(any()),
        Cluster::lost_shards(any(), any()),
        Cluster::read_view(any()),
        Cluster::recover_shards(any(), any(), any()),
        Cluster::remove(any(), any()),
        Cluster::start(any(), any()),
        Cluster::status(any()),
        Registers::delete(any(), any(), any()),
        Registers::get(any(), any()),
        Registers::status(any()),
        Backup::next(any()),
        any::<LeaderAnswer>(),
    }
    [K: Serialize, V: Serialize + DeserializeOwned] {
        ClusterCache::<K, V>::count(any()),
        ClusterCache::<K, V>::invalidate_all(any()),
        ClusterCache::<K, V>::ready(any()),
    }
    [K: Serialize + Borrow<Q>, V: Serialize + DeserializeOwned, Q: Serialize + ?Sized + Sync] {
        ClusterCache::<K, V>::get::<Q>(any(), any()),
        ClusterCache::<K, V>::invalidate::<Q>(any(), any()),
    }
    [K: Serialize + Borrow<Q>, V: Serialize + DeserializeOwned, Q: Serialize + ?Sized + Sync,
     E: Into<Box<dyn Error + Send + Sync>>, A1: Future<Output = Result<V, E>> + Send] {
        ClusterCache::<K, V>::get_with::<Q, E>(any(), any(), any::<A1>()),
    }
    [K: Serialize + Send, V: Serialize + DeserializeOwned + Send] {
        ClusterCache::<K, V>::insert(any(), any(), any()),
        ClusterCache::<K, V>::insert_for(any(), any(), any(), any()),
    }
    [I: Interface, M: RemoteMessage] {
        WorkflowCall::<I, M>::run(any(), any()),
        WorkflowCall::<I, M>::start(any(), any()),
    }
    [M: RemoteMessage] {
        WorkflowHandle::<M>::cancel(any()),
        WorkflowHandle::<M>::result(any()),
        WorkflowHandle::<M>::status(any(), any()),
    }
    [M: RemoteMessage, T: Serialize + Send] { WorkflowHandle::<M>::signal::<T>(any(), any(), any()) }
    [A1: AsRef<str>, A2: IntoIterator<Item = A1> + Send] {
        Cluster::found(any(), any::<A2>()),
        Registers::set_members(any(), any::<A2>()),
    }
    [I: Interface] {
        ActorNames::actor::<I>(any(), any()),
        ActorNames::find::<I>(any(), any()),
        ActorNames::group::<I>(any(), any()),
        NamedActors::<I>::changes(any()),
    }
    [I: Interface + Accepts<M>, M: RemoteMessage + Clone] {
        NamedActors::<I>::ask::<M>(any(), any(), any(), any()),
    }
    [S: StateMachine] {
        Replica::<S>::answer(any(), any(), any()),
        Replica::<S>::status(any()),
        Replicated::<S>::backup(any(), any(), any(), any()),
        Replicated::<S>::change_members(any(), any(), any()),
        Replicated::<S>::leader(any()),
        Replicated::<S>::overview(any()),
        Replicated::<S>::snapshot(any()),
        Replicated::<S>::start(any()),
        Replicated::<S>::status(any()),
        Replicated::<S>::transfer(any(), any(), any()),
    }
    [A1: Into<Bytes> + Send] {
        Registers::compare_and_set(any(), any(), any(), any::<A1>()),
        Registers::put(any(), any(), any::<A1>()),
    }
    [S: StateMachine] where [S::Command: Sync] {
        Remote::<S>::execute(any(), any(), any()),
        Remote::<S>::execute_once(any(), any(), any(), any()),
        Replicated::<S>::execute(any(), any(), any()),
        Replicated::<S>::execute_once(any(), any(), any(), any()),
        Replicated::<S>::execute_unsessioned(any(), any(), any()),
    }
    [S: StateMachine] where [S::Query: Sync] {
        Remote::<S>::query(any(), any(), any()),
        Remote::<S>::query_by(any(), any(), any(), any()),
        Replicated::<S>::query(any(), any(), any()),
        Replicated::<S>::query_by(any(), any(), any(), any()),
        Replicated::<S>::query_here(any(), any(), any()),
        Replicated::<S>::query_here_by(any(), any(), any(), any()),
    }
    [T: Serialize + DeserializeOwned] {
        Rows::<T>::follow(any(), any()),
        Rows::<T>::get(any(), any()),
        Rows::<T>::list(any(), any()),
        Rows::<T>::watch(any(), any()),
    }
    [T: Serialize + DeserializeOwned + Send, E, A1: FnMut(Option<T>) -> Result<Option<T>, E> + Send] {
        Rows::<T>::try_update::<E>(any(), any(), any::<A1>()),
    }
    [T: Serialize + DeserializeOwned + Send, E, A1: FnMut(Option<T>, u64) -> Result<Option<T>, E> + Send] {
        Rows::<T>::try_update_indexed::<E>(any(), any(), any::<A1>()),
    }
    [T: Serialize + DeserializeOwned + Send, A1: FnMut(Option<T>) -> Option<T> + Send] {
        Rows::<T>::update(any(), any(), any::<A1>()),
    }
    [T: Serialize + DeserializeOwned, F: Future + Send, A1: FnMut() -> F + Send] {
        Rows::<T>::while_leader::<F>(any(), any::<A1>()),
    }
}
