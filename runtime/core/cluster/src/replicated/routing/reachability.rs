//! Checks that the voters of a group reach each other. Any of them may lead, and the leader serves the others.
//!
//! Asks the nodes, and refuses a change that would leave some out of each other's reach. Moves nobody; that is the group's business.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::discovery::node_search::{location_of, seek};
use synod_actors::actor::{ActorSystem, Core};
use synod_actors::links::Session;
use synod_protocols::NodeId;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep};

use crate::replicated::membership::unfit::Unfit;

/// How long nodes may take to find each other.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How often they are asked whether they have.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Lets the `voters` find the newcomers among them. A node that is down is taken for one that will be found when it is back.
///
/// # Errors
/// A newcomer that no member knows, or that one of the voters does not reach.
pub(crate) async fn check_reachability(
    system: &ActorSystem,
    voters: &BTreeSet<NodeId>,
    newcomers: &BTreeSet<NodeId>,
) -> Result<(), Unfit> {
    let (core, me, until) = (&system.core, node_id(system.name()), Instant::now() + TIMEOUT);
    for &newcomer in newcomers.iter().filter(|&&newcomer| newcomer != me) {
        while core.links.location_of(newcomer).is_none() {
            if Instant::now() >= until {
                return Err(Unfit::Stranger { name: newcomer.to_string(), asked: system.name().to_string() });
            }
            seek(core, newcomer);
            sleep(POLL_INTERVAL).await;
        }
    }
    let linked = core.links.members();
    for newcomer in linked.iter().filter(|node| newcomers.contains(&node.node())) {
        for member in linked.iter().filter(|node| voters.contains(&node.node())) {
            while member.node() != newcomer.node() && !has_met(core, member, newcomer).await {
                if Instant::now() >= until {
                    let [from, name] = [member, newcomer].map(|node| node.peer().name.to_string());
                    return Err(Unfit::OutOfReach { name, from });
                }
                sleep(POLL_INTERVAL).await;
            }
        }
    }
    Ok(())
}

/// Whether there is a link between two nodes, as one of them says. Each looks for the other when it is asked for one that it does not know.
async fn has_met(core: &Core, member: &Arc<Session>, newcomer: &Arc<Session>) -> bool {
    let (there, back) =
        tokio::join!(location_of(core, member, newcomer.node()), location_of(core, newcomer, member.node()));
    // An earlier version does not say whom it knows.
    [there, back].into_iter().any(|said| said.is_none_or(|seen| seen.is_some_and(|seen| seen.is_linked)))
}
