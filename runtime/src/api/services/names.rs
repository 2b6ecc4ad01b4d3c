//! Names of actors in the whole cluster: of one actor each, or of a group.
//!
//! A name is a row of the cluster's first map. Finding it costs one read, however many nodes there are. The row is bound to the lease of the actor's
//! node, and the node deletes it when the actor ends.

pub use synod_cluster::names::{ActorNames, Choice, NameError, NamedActors};
