//! [`ClusterCache`]: a cluster's cache with the program's types, which it stores as MessagePack.

use std::borrow::Borrow;
use std::error::Error;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::CallRules;
use synod_protocols::coherence::Mutation;
use synod_wire::scope::storing;
use synod_wire::{Form, SpeltNumbers, decode, encode, probe_type};

use crate::caches::error::CacheError;
use crate::caches::raw::ByteCache;
use crate::caches::value_format::ValueFormat;
use crate::caches::value_type::ValueType;

/// A cache that the nodes of a cluster share. [`Node::cache`](crate::node::Node::cache) opens it. Clones are the same.
///
/// Equal keys have to serialize alike, also in their borrowed forms. A value of a type with other fields than `V` counts as absent, and
/// so does one that was stored for a key with other fields.
///
/// ```
/// use synod::prelude::*;
///
/// async fn price(node: &Node, item: &str) -> Result<u32, Box<dyn std::error::Error>> {
///     let prices = node.cache::<String, u32>("prices", CacheOptions::default())?;
///     prices.ready().await?;
///     let query = async { std::io::Result::Ok(40) }; // your database, asked only after a miss
///     Ok(prices.get_with(item, query).await?)
/// }
/// ```
pub struct ClusterCache<K, V> {
    bytes: ByteCache,
    value_type: ValueType,
    types: PhantomData<fn(K) -> V>,
}

impl<K: Serialize, V: Serialize + DeserializeOwned> ClusterCache<K, V> {
    pub(super) fn new(bytes: ByteCache) -> Self {
        let value_type = bytes.engine.value_type(probe_type::<V>);
        Self { bytes, value_type, types: PhantomData }
    }

    /// Waits until this node serves its share of the keys. That needs a majority of the cluster's voters.
    ///
    /// # Errors
    /// [`CacheError::Unavailable`] when the node has ended.
    pub async fn ready(&self) -> Result<(), CacheError> {
        self.bytes.ready().await
    }

    /// The value of a key, from this node or from the key's owner.
    ///
    /// # Errors
    /// [`CacheError`].
    pub async fn get<Q: Serialize + ?Sized>(&self, key: &Q) -> Result<Option<V>, CacheError>
    where
        K: Borrow<Q>,
    {
        let hit = self.bytes.get(&encoded(key, Form::Compact)?).await?;
        let Some(hit) = hit else { return Ok(None) };
        let value = ValueFormat::of(key, self.value_type).read(&self.bytes.engine, &hit.value);
        if value.is_none() {
            self.bytes.engine.count_unreadable();
        }
        Ok(value)
    }

    /// The value of a key. If it is absent, one caller in the cluster runs its loader and the others wait.
    ///
    /// While the owner is not available, each node loads for itself and stores nothing. `loader` must not read before it is polled.
    ///
    /// # Errors
    /// [`CacheError::Load`], [`CacheError::LoadTimeout`], [`CacheError::Encoding`], or [`CacheError::TooLarge`] for the key.
    /// The first call of an HTTP request gets [`CacheError::Busy`] if the loaders are overloaded.
    pub async fn get_with<Q, E>(
        &self,
        key: &Q,
        loader: impl Future<Output = Result<V, E>>,
    ) -> Result<V, CacheError>
    where
        K: Borrow<Q>,
        Q: Serialize + ?Sized,
        E: Into<Box<dyn Error + Send + Sync>>,
    {
        let (engine, format) = (&self.bytes.engine, ValueFormat::of(key, self.value_type));
        let key = encoded(key, Form::Compact)?;
        let nearby = self.bytes.nearby(&key);
        if let Some(Some(hit)) = &nearby
            && let Some(value) = format.read(engine, &hit.value)
        {
            return Ok(value);
        }
        let loader = async {
            let value = loader.await.map_err(|error| CacheError::Load(error.into().into()))?;
            Ok(format.stored(engine, verified(&value)?))
        };
        self.bytes.load(&key, nearby, format, loader).await
    }

    /// Stores a value at the key's owner, with the time to live of the options.
    ///
    /// # Errors
    /// [`CacheError`]; the earlier value may still be read then.
    pub async fn insert(&self, key: K, value: V) -> Result<(), CacheError> {
        self.store(key, value, self.bytes.engine.options.time_to_live).await
    }

    /// Stores a value with a time to live of its own.
    ///
    /// # Errors
    /// As [`ClusterCache::insert`].
    pub async fn insert_for(&self, key: K, value: V, time_to_live: Duration) -> Result<(), CacheError> {
        self.store(key, value, Some(time_to_live)).await
    }

    /// Removes a key and its copies. A load that is under way stores nothing.
    ///
    /// # Errors
    /// [`CacheError`]; the value may still be read then, so try again.
    pub async fn invalidate<Q: Serialize + ?Sized>(&self, key: &Q) -> Result<(), CacheError>
    where
        K: Borrow<Q>,
    {
        set(&self.bytes, encoded(key, Form::Compact)?, None, None).await
    }

    /// Invalidates all keys.
    ///
    /// # Errors
    /// [`CacheError::Unknown`]: some values may still be read, so try again.
    pub async fn invalidate_all(&self) -> Result<(), CacheError> {
        self.bytes.clear().await
    }

    /// The number of entries on all nodes, without copies.
    ///
    /// # Errors
    /// [`CacheError`].
    pub async fn count(&self) -> Result<u64, CacheError> {
        self.bytes.count().await
    }

    async fn store(&self, key: K, value: V, time_to_live: Option<Duration>) -> Result<(), CacheError> {
        let (cache, format) = (&self.bytes, ValueFormat::of(&key, self.value_type));
        let (key, value) = (encoded(&key, Form::Compact)?, verified(&value)?);
        // A request that may only read can fill a key that it has missed. That stores nothing.
        if CallRules::of_reader().is_some()
            && cache
                .latest(&key)
                .await?
                .is_some_and(|hit| format.read::<V>(&cache.engine, &hit.value).is_none())
        {
            return Ok(());
        }
        set(cache, key, Some(format.stored(&cache.engine, value)), time_to_live).await
    }
}

impl<K, V> Clone for ClusterCache<K, V> {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), value_type: self.value_type, types: PhantomData }
    }
}

impl<K, V> fmt::Debug for ClusterCache<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterCache").field(&self.bytes.engine.name).finish()
    }
}

async fn set(
    cache: &ByteCache,
    key: Bytes,
    value: Option<Bytes>,
    time_to_live: Option<Duration>,
) -> Result<(), CacheError> {
    cache.write(Vec::new(), vec![Mutation { key, value, life: time_to_live.into() }]).await.map(drop)
}

fn encoded<T: Serialize + ?Sized>(value: &T, form: Form) -> Result<Bytes, CacheError> {
    let mut bytes = BytesMut::new();
    // A key keeps the bytes of release 0.3.0, so that invalidations reach its nodes.
    let _spelling = matches!(form, Form::Compact).then(SpeltNumbers::enter);
    storing(|| encode(value, form, &mut bytes)).map_err(|error| CacheError::Encoding(error.to_string()))?;
    Ok(bytes.freeze())
}

/// The bytes of a value, if they read back.
fn verified<V: Serialize + DeserializeOwned>(value: &V) -> Result<Bytes, CacheError> {
    let bytes = encoded(value, Form::Named)?;
    decode::<V>(&bytes, bytes.len()).map_err(|error| {
        let cure = "nest it less deeply, or change its serde attributes";
        CacheError::Encoding(format!("the value does not read back ({error}): {cure}"))
    })?;
    Ok(bytes)
}
