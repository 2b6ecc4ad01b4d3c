//! The actor on each node that adds and removes bond halves at the request of other nodes.
//!
//! Members trust each other with the ends of their actors, but not with those of a node's own, without which it would serve nobody.

use actix::{Actor, Context, Handler};
use synod_macros::{Remote, interface};
use synod_transport::PeerName;

use super::half::hold;
use crate::actor::bond_messages::{Bind, Bound, Loosen, Party};
use crate::actor::bond_table::{Half, HalfRequester};
use crate::actor::lifecycle::factory::Scope;

interface!(pub(crate) Binding = "synod.bond" { Bind, Loosen });

/// The actor.
#[derive(Remote)]
#[remote(Binding)]
pub(crate) struct BondServer {
    scope: Scope,
}

/// The name of the actor on a node.
pub(crate) fn name_on(node: &PeerName) -> String {
    format!("synod/bonds/{node}")
}

impl BondServer {
    pub(crate) fn new(scope: &Scope) -> Self {
        Self { scope: scope.clone() }
    }

    /// The half that is meant; `None` when it is of another process, or bound to nobody.
    fn half(&self, here: &Party, there: &Party) -> Option<Half> {
        let core = &self.scope.system.core;
        let (here, other) = (here.target()?, there.target()?);
        here.is_of(core.name(), core.incarnation()).then_some(Half { own: here.actor, other })
    }
}

impl Actor for BondServer {
    type Context = Context<Self>;
}

impl Handler<Bind> for BondServer {
    type Result = actix::MessageResult<Bind>;

    fn handle(&mut self, bind: Bind, _: &mut Context<Self>) -> Self::Result {
        let core = &self.scope.system.core;
        let is_free =
            |half: &Half| core.registry.find(half.own).is_ok_and(|mailbox| !mailbox.offer.is_of_the_node());
        let half = self.half(&bind.here, &bind.there).filter(is_free);
        let bound = half.map_or(Bound::Gone, |half| hold(core, half, bind.cut_off, HalfRequester::Theirs));
        actix::MessageResult(bound)
    }
}

impl Handler<Loosen> for BondServer {
    type Result = ();

    fn handle(&mut self, loosen: Loosen, _: &mut Context<Self>) {
        if let Some(half) = self.half(&loosen.here, &loosen.there) {
            self.scope.system.core.bonds.leave(&half);
        }
    }
}
