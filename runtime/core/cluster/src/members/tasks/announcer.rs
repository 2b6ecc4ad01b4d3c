//! Keeps this node's own row as it should be: the node joins by writing it, and joins again when the others took it for dead.

use std::sync::Arc;
use std::time::Duration;

use synod_protocols::Timestamp;
use tokio::time::{sleep, timeout};

use crate::kv::{Consistency, KvError};
use crate::members::local_view::LocalView;
use crate::members::rows;
use crate::members::rows::MEMBERS_MAX;
use crate::members::server::ask;
use crate::members::view::{ClusterMember, MemberState};
use crate::node::{Node, Profile, Service};

/// How long to wait after a write that did not succeed.
const PAUSE: Duration = Duration::from_millis(500);
/// After this time without a fall, earlier ones no longer count.
const RESET_AFTER: Duration = Duration::from_secs(600);
/// How long to wait while the cluster is full.
const FULL_RETRY_DELAY: Duration = Duration::from_secs(10);
/// How often a node with broken links checks whether its address has changed.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A node with this service leaves at its start if the cluster lists it as removed. Any other node joins again.
#[doc(hidden)]
#[derive(Debug)]
pub struct StaysRemoved;

impl Service for StaysRemoved {}

/// What is to be done about a node's row.
#[derive(Debug, PartialEq, Eq)]
enum RowAction {
    /// It is right.
    Nothing,
    /// It has to be written.
    Write,
    /// It says that the others took this process for dead, or a later one that has gone since. This one comes back.
    Revive,
    /// It says that this process has left for good.
    Leave,
    /// It belongs to a later process of the same name.
    Yield,
}

/// How often this process was taken for dead, and when last.
#[derive(Default)]
struct Falls {
    count: u32,
    last: Timestamp,
}

/// Keeps the row until the node ends, or leaves the cluster.
pub(crate) async fn announce(local: Arc<LocalView>, profile: Profile) {
    let (mut views, mut falls) = (local.views(), Falls::default());
    loop {
        views.mark_unchanged();
        match settle(&local, &profile, &mut falls).await {
            Ok(RowAction::Nothing) => drop(timeout(ADDRESS_INTERVAL, views.changed()).await),
            Ok(RowAction::Write | RowAction::Revive) => {}
            Ok(RowAction::Leave) => {
                tracing::info!(node = %local.system.name(), "this node has left the cluster");
                return local.leave();
            }
            Ok(RowAction::Yield) => {
                let node = local.system.name();
                tracing::error!(%node, "a node that started later has the same name, and is the member");
                // That one may have had a clock that was ahead, and be dead.
                drop(views.changed().await);
            }
            Err(error) => {
                tracing::debug!(node = %local.system.name(), %error, "the node is not announced yet");
                sleep(PAUSE).await;
            }
        }
    }
}

async fn settle(local: &LocalView, profile: &Profile, falls: &mut Falls) -> Result<RowAction, KvError> {
    let (own, process, view) = (local.system.name(), local.system.incarnation(), local.view());
    let is_right =
        |member: &ClusterMember| task(member, process) == RowAction::Nothing && !member.endpoint.is_empty();
    let listed = view.members.get(own).filter(|member| is_right(member));
    // A new row would call a drain off.
    if listed.is_some_and(|member| member.state != MemberState::Up || local.broken_links().is_empty()) {
        return Ok(RowAction::Nothing);
    }
    let endpoint = endpoint(local, profile).await;
    if listed.is_some_and(|member| endpoint.is_empty() || member.endpoint == endpoint) {
        return Ok(RowAction::Nothing);
    }
    let present = rows::find(&local.map, own).await?;
    let is_removed = present.as_ref().is_some_and(|(member, _)| member.state == MemberState::Removed);
    if is_removed && Node::around(&local.system).is_some_and(|it| it.service::<StaysRemoved>().is_some()) {
        return Ok(RowAction::Leave);
    }
    let task = present.as_ref().map_or(RowAction::Write, |(member, _)| task(member, process));
    match task {
        RowAction::Nothing if present.as_ref().is_some_and(|(member, _)| member.endpoint == endpoint) => {
            return Ok(task);
        }
        RowAction::Leave | RowAction::Yield => return Ok(task),
        RowAction::Revive => {
            falls.add(local.system.core.now());
            // The others are done with the present one: its actors were told dead.
            let listed = present.as_ref().map_or(process, |(member, _)| member.incarnation);
            if let Err(error) = local.system.renew_incarnation_after(listed).await {
                tracing::warn!(node = %own, %error, "cannot come back yet");
                sleep(PAUSE).await;
                return Ok(task);
            }
        }
        RowAction::Nothing | RowAction::Write => {}
    }
    if present.is_none()
        && rows::read(&local.map, Consistency::Linearizable).await?.members.len() >= MEMBERS_MAX
    {
        tracing::error!(node = %own, "the cluster has {MEMBERS_MAX} members, the maximum: remove some");
        sleep(FULL_RETRY_DELAY).await;
        return Ok(RowAction::Write);
    }
    let http = reachable(&profile.http, &endpoint);
    let member = ClusterMember {
        incarnation: local.system.incarnation(),
        state: MemberState::Joining,
        since_ms: local.wall_ms(),
        endpoint,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        zone: profile.zone.clone(),
        roles: profile.roles.clone(),
        http,
        falls: falls.count,
    };
    // After a conflict it is read again.
    if rows::write(&local.map, own, &member, present.map(|(_, before)| before)).await? {
        tracing::info!(node = %own, endpoint = member.endpoint, "this node joins the cluster");
    }
    Ok(RowAction::Write)
}

impl Falls {
    fn add(&mut self, now: Timestamp) {
        let is_first = self.count == 0 || now.since(self.last) > RESET_AFTER;
        (self.count, self.last) = (if is_first { 1 } else { self.count.saturating_add(1) }, now);
    }
}

/// What to do about a row that says this of the node whose present process is `process`.
fn task(member: &ClusterMember, process: u64) -> RowAction {
    if member.incarnation > process {
        return if member.state.is_present() { RowAction::Yield } else { RowAction::Revive };
    }
    match member.state {
        _ if member.incarnation < process => RowAction::Write,
        MemberState::Joining | MemberState::Up | MemberState::Leaving => RowAction::Nothing,
        MemberState::Down => RowAction::Revive,
        MemberState::Removed => RowAction::Leave,
    }
}

/// An address of HTTP with the host at which peers reach the node, if it listens everywhere.
fn reachable(http: &str, endpoint: &str) -> String {
    let host = endpoint.rsplit_once(':').map_or("", |(host, _)| host);
    match ["0.0.0.0", "[::]"].into_iter().find(|everywhere| http.contains(everywhere)) {
        Some(_) if host.is_empty() => String::new(),
        Some(everywhere) => http.replacen(everywhere, host, 1),
        None => http.to_owned(),
    }
}

/// Where peers reach this node. Empty if there is nobody yet who could tell.
async fn endpoint(local: &LocalView, profile: &Profile) -> String {
    if let Some(endpoint) = &profile.endpoint {
        return endpoint.clone();
    }
    let bound = local.system.transport().local_address();
    if !bound.ip().is_unspecified() {
        return bound.to_string();
    }
    for peer in local.system.members() {
        let reply = ask(&local.system, &peer, 0).await;
        if let Some(endpoint) = reply.and_then(|reply| reply.seen_at) {
            return endpoint;
        }
    }
    String::new()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_that_listens_everywhere_is_told_with_the_address_of_the_node() {
        for (http, told) in [
            ("https://0.0.0.0:8080", "https://10.0.0.1:8080"),
            ("[::]:80", "10.0.0.1:80"),
            ("10.0.0.2:80", "10.0.0.2:80"),
            ("", ""),
        ] {
            assert_eq!(reachable(http, "10.0.0.1:7400"), told);
        }
        assert_eq!(reachable("0.0.0.0:80", ""), "");
    }

    #[test]
    fn a_node_joins_again_unless_it_was_removed_or_replaced() {
        let row = |incarnation, state| ClusterMember {
            incarnation,
            state,
            since_ms: 0,
            endpoint: "a:1".into(),
            version: String::new(),
            zone: String::new(),
            roles: Vec::new(),
            http: String::new(),
            falls: 0,
        };
        for (incarnation, state, expected) in [
            (5, MemberState::Joining, RowAction::Nothing),
            (5, MemberState::Up, RowAction::Nothing),
            (5, MemberState::Down, RowAction::Revive),
            (5, MemberState::Removed, RowAction::Leave),
            (4, MemberState::Up, RowAction::Write),
            (4, MemberState::Removed, RowAction::Write),
            (6, MemberState::Up, RowAction::Yield),
            (6, MemberState::Down, RowAction::Revive),
            (6, MemberState::Removed, RowAction::Revive),
        ] {
            assert_eq!(task(&row(incarnation, state), 5), expected, "{incarnation} {state:?}");
        }
    }
}
