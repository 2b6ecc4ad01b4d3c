//! The interfaces and dispatch tables that all actors of one type on a node share.

use std::sync::Arc;

use actix::{Actor, Context};

use super::dispatch::Entry;
use crate::actor::offer::Offer;

/// A type of actors, as one node knows it.
pub(crate) struct ActorType<A: Actor<Context = Context<A>>> {
    pub(crate) offer: Arc<Offer>,
    /// By the position of the interface among those that are offered, and of the message in the interface.
    pub(crate) tables: Vec<Vec<Entry<A>>>,
}
