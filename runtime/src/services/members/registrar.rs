//! The actor of each node that other nodes ask about the members, and tell whom they cannot reach.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use synod_macros::Remote;
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::actor::ActorSystem;
use crate::services::members::known::Known;
use crate::services::members::words::{AskMembers, Bulletin, Members, ReportUnreachable};

/// How long a question waits for a later view. Shorter than an ask.
const WAIT: Duration = Duration::from_secs(3);

/// How long another node may take to answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The actor.
#[derive(Remote)]
#[remote(Members)]
pub(super) struct Registrar(pub(super) Arc<Known>);

/// The name of the actor on a node.
pub(super) fn name_on(node: &PeerName) -> String {
    format!("synod/members/{node}")
}

/// What another node knows, once that is later than the view `after`, or after some seconds. `None` if it does not answer.
pub(super) async fn ask(system: &ActorSystem, node: &PeerName, after: u64) -> Option<Bulletin> {
    let question = AskMembers { after, name: system.name().to_string() };
    let asked = system.named::<Members>(&name_on(node)).ask(question);
    let answer = asked.deadline(PATIENCE).repeatable().await;
    answer.inspect_err(|error| tracing::debug!(%node, %error, "does not tell the members")).ok()
}

impl Actor for Registrar {
    type Context = Context<Self>;
}

impl Handler<AskMembers> for Registrar {
    type Result = ResponseFuture<Bulletin>;

    fn handle(&mut self, question: AskMembers, _: &mut Context<Self>) -> Self::Result {
        let known = self.0.clone();
        Box::pin(async move {
            // A leader that this node only remembers may be gone.
            known.receives_changes().await;
            let mut views = known.views();
            // An answer without news shows that this node is there.
            let _ = timeout(WAIT, views.wait_for(|view| view.number > question.after)).await;
            known.bulletin(&question.name)
        })
    }
}

impl Handler<ReportUnreachable> for Registrar {
    type Result = ();

    fn handle(&mut self, report: ReportUnreachable, _: &mut Context<Self>) {
        let Some(observer) = PeerName::new(&report.name) else { return };
        let unreachable = report.unreachable.iter().filter_map(|name| PeerName::new(name)).collect();
        self.0.report(&observer, unreachable);
    }
}
