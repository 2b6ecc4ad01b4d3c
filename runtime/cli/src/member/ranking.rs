//! Orders the addressed nodes by how current they are. A removed node keeps answering with its last state.

use std::time::{Duration, Instant};

use synod_http::internal::{Link, Members, Role, Status};

use crate::client::{Answer, Connection, Endpoint, Path, Request, attempt};
use crate::failure::Failure;

/// How long a node may take to say how it stands.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// How much a node's word is worth: the greater, the more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NodeRank {
    is_member: bool,
    knows_leader: bool,
    commit_index: u64,
}

/// The place of the first address whose node is a member, knows who leads, and knows to be committed what stands at `seen`; of the one
/// that comes nearest if there is none.
///
/// # Errors
/// When the certificates cannot be read.
pub(super) fn best_informed(connection: &Connection, seen: u64, until: Instant) -> Result<usize, Failure> {
    let endpoints = &connection.addr.0;
    // A node on a new disk knows its leader, and has committed nothing.
    let (mut best, seen) = ((0, None), seen.max(1));
    if endpoints.len() == 1 {
        return Ok(0);
    }
    for (place, endpoint) in endpoints.iter().enumerate() {
        let standing = ask(connection, endpoint, until)?;
        if standing.is_some_and(|node| node.is_member && node.knows_leader && node.commit_index >= seen) {
            return Ok(place);
        }
        if standing > best.1 {
            best = (place, standing);
        }
    }
    Ok(best.0)
}

/// Whether one of the addressed nodes is a member with committed entries.
///
/// # Errors
/// When the certificates cannot be read.
pub(super) fn has_entries(connection: &Connection, until: Instant) -> Result<bool, Failure> {
    for endpoint in &connection.addr.0 {
        if ask(connection, endpoint, until)?.is_some_and(|node| node.is_member && node.commit_index > 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The other nodes to which one of the addressed nodes has a link. `None` if their HTTP addresses are not known.
///
/// # Errors
/// When the certificates cannot be read.
pub(super) fn linked(connection: &Connection, until: Instant) -> Result<Option<Connection>, Failure> {
    for endpoint in &connection.addr.0 {
        let Some(status) = status(connection, endpoint, until)? else { continue };
        let told = status.links.iter().filter(|link| link.connected);
        let member = |link: &Link| {
            let other = endpoint.beside(link.http.as_deref()?).ok()?;
            // A token that was given for HTTPS must not travel in clear text.
            let loses_tls = endpoint.scheme() == "https" && other.scheme() != "https";
            (!loses_tls).then(|| other.of_member(&link.peer, &status.cluster))
        };
        let mut others = connection.clone();
        others.addr.0 = told.filter_map(member).collect();
        if !others.addr.0.is_empty() {
            return Ok(Some(others));
        }
    }
    Ok(None)
}

/// Who the members are by all that was committed before this was asked: what a node remembers may be old, and may never have been committed.
/// `None` if none of the addressed nodes can tell now.
///
/// # Errors
/// When the certificates cannot be read.
pub(super) fn agreed(connection: &Connection, until: Instant) -> Result<Option<Members>, Failure> {
    for endpoint in &connection.addr.0 {
        // The node answers once it has applied what its leader, confirmed by the group, knows to be committed.
        let read = Path::new("/kv").with("limit", 1).with("consistency", "follower");
        let Some(seen) = look(connection, endpoint, read, until)?.and_then(|answer| answer.index) else {
            continue;
        };
        // Before the members: up to there the node's log is the group's.
        let commit = ask(connection, endpoint, until)?.map_or(0, |node| node.commit_index);
        let members = look(connection, endpoint, Path::new("/members"), until)?;
        let members = members.and_then(|answer| serde_json::from_slice::<Members>(&answer.body).ok());
        // A node of an older version names no disks; another one may.
        let members = members.filter(|members| !members.disks.is_empty());
        if let Some(members) = members.filter(|members| seen.max(members.index) <= commit) {
            return Ok(Some(members));
        }
    }
    Ok(None)
}

fn ask(connection: &Connection, endpoint: &Endpoint, until: Instant) -> Result<Option<NodeRank>, Failure> {
    Ok(status(connection, endpoint, until)?.map(|status| NodeRank {
        is_member: status.role != Role::Outsider,
        knows_leader: status.leader.is_some(),
        commit_index: status.commit_index,
    }))
}

fn status(connection: &Connection, endpoint: &Endpoint, until: Instant) -> Result<Option<Status>, Failure> {
    let answer = look(connection, endpoint, Path::new("/status"), until)?;
    Ok(answer.and_then(|answer| serde_json::from_slice(&answer.body).ok()))
}

/// What a node answers, if it does soon.
fn look(
    connection: &Connection,
    endpoint: &Endpoint,
    path: Path,
    until: Instant,
) -> Result<Option<Answer>, Failure> {
    let left = until.saturating_duration_since(Instant::now());
    let agent = connection.agent_with_timeout(left.clamp(STATUS_TIMEOUT_MIN, STATUS_TIMEOUT))?;
    Ok(attempt(&agent, endpoint, &Request::read(path), &[]).ok())
}
