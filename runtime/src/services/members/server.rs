//! The actor of each node that serves the list of members and receives reports of unreachable ones.

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Context, Handler, ResponseFuture};
use synod_macros::Remote;
use synod_transport::PeerName;
use tokio::time::timeout;

use crate::actor::{ActorSystem, NamedRef};
use crate::services::members::local_view::LocalView;
use crate::services::members::messages::{AskMembers, Members, MembersReply, ReportUnreachable};

/// How long a question waits for a later view. Shorter than an ask.
const LONG_POLL: Duration = Duration::from_secs(3);

/// How long another node may take to answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The actor.
#[derive(Remote)]
#[remote(Members)]
pub(crate) struct MembersServer(pub(crate) Arc<LocalView>);

/// The name of the actor on a node.
pub(crate) fn name_on(node: &PeerName) -> String {
    format!("synod/members/{node}")
}

/// The actor of a node.
pub(crate) fn server_on(system: &ActorSystem, node: &PeerName) -> NamedRef<Members> {
    system.named_on(node.as_str(), &name_on(node))
}

/// What another node knows, once that is later than the view `after`, or after some seconds. `None` if it does not answer.
pub(crate) async fn ask(system: &ActorSystem, node: &PeerName, after: u64) -> Option<MembersReply> {
    let question = AskMembers { after, name: system.name().to_string() };
    let answer = server_on(system, node).ask(question).deadline(TIMEOUT).repeatable().await;
    answer.inspect_err(|error| tracing::debug!(%node, %error, "does not tell the members")).ok()
}

impl Actor for MembersServer {
    type Context = Context<Self>;
}

impl Handler<AskMembers> for MembersServer {
    type Result = ResponseFuture<MembersReply>;

    fn handle(&mut self, question: AskMembers, _: &mut Context<Self>) -> Self::Result {
        let local = self.0.clone();
        Box::pin(async move {
            // A leader that this node only remembers may be gone.
            local.receives_changes().await;
            let mut views = local.views();
            // An answer without news shows that this node is there.
            let _ = timeout(LONG_POLL, views.wait_for(|view| view.number > question.after)).await;
            local.reply(&question.name)
        })
    }
}

impl Handler<ReportUnreachable> for MembersServer {
    type Result = ();

    fn handle(&mut self, report: ReportUnreachable, _: &mut Context<Self>) {
        let Some(observer) = PeerName::new(&report.name) else { return };
        let unreachable = report.unreachable.iter().filter_map(|name| PeerName::new(name)).collect();
        self.0.report(&observer, unreachable);
    }
}
