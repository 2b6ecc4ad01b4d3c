//! Transient entities, as a node's programs host and reach them.

use std::sync::Arc;

use futures_util::FutureExt;
use parking_lot::Mutex;
use synod_actors::actor::{ActorRef, Interface, Remote, Serves, TRANSIENT, number_of};
use synod_actors::entity_name::checked_name;

use crate::names::NameError;
use crate::node::Node;
use crate::service_error::ServiceError;
use crate::transient::hosts::Hosts;
use crate::transient::kind_host::{KindHost, TransientKind, TransientOptions};
use crate::transient::messages::{TransientApi, group_of};
use crate::transient::relay::Relays;

impl Node {
    /// Runs this node's share of the transient entities of a kind. `make` gets the id when an entity starts, and again after a panic.
    ///
    /// The node has to be a member of a cluster, and needs no directory.
    ///
    /// # Errors
    /// [`NameError`]; the node gets no entities of the kind then.
    pub async fn host_transient<I, A>(
        &self,
        kind: &str,
        options: TransientOptions,
        make: impl Fn(&str) -> A + Send + Sync + 'static,
    ) -> Result<(), NameError>
    where
        I: Serves<A> + Relays,
        A: Remote,
    {
        checked_name(kind, "").map_err(ServiceError::Settings)?;
        let (system, group, make) = (self.system().clone(), group_of(kind), Arc::new(make));
        let hosts = Mutex::new(Hosts::new(system.clone(), self.names()?.group(&group).await?));
        let kind_name = kind.to_owned();
        let spawn = Box::new(move |id: String| {
            let (system, make) = (system.clone(), make.clone());
            let name = format!("{TRANSIENT}{kind_name}/{id}");
            async move {
                let spawned = system.spawn_anonymous(move || make(&id)).await?;
                if let Some(waiter) = spawned.scope.mailbox.signals.waiter() {
                    system.core.entity_waiters.insert(name.into(), &waiter);
                }
                Ok(spawned.reference::<I>())
            }
            .boxed_local()
        });
        let relays = I::relays().into_iter().map(|relay| (number_of(relay.id), relay)).collect();
        let kind = Arc::new(TransientKind { system: self.system().clone(), options, hosts, relays, spawn });
        let host =
            self.spawn(&group, move || KindHost::new(kind.clone())).await.map_err(ServiceError::from)?;
        self.join_group(&group, &host.reference::<TransientApi>()).await.inspect_err(|_| host.stop())
    }

    /// The transient entity with this id, on whichever member of the cluster the ring places it. The reference can travel in messages.
    ///
    /// # Errors
    /// [`ServiceError::Settings`]: the node has no cluster, or kind or id are not valid.
    pub fn transient<I: Interface>(&self, kind: &str, id: &str) -> Result<ActorRef<I>, ServiceError> {
        self.cluster()?;
        let name = checked_name(kind, id).map_err(ServiceError::Settings)?;
        Ok(ActorRef::entity(format!("{TRANSIENT}{name}").into(), Some(self.system().core.clone())))
    }
}
