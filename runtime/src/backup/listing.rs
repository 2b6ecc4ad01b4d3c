//! Finds the parts of a backup: asks every member, and compares the answers with the groups and services that the first map records.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use synod_actors::boxed_join::join_all;
use synod_cluster::backup_parts::messages::{ListParts, ListQueues};
use synod_cluster::backup_parts::pending::pending_parts;
use synod_cluster::backup_parts::remote_export::server;
use synod_cluster::groups::listed_groups;
use synod_cluster::kv::KvError;
use synod_cluster::members::{Cluster, MemberState, holders_of_services, parts_of_overdue};
use synod_cluster::node::{BackupError, DAMAGED, ENTITIES, KV, Node, READABLE_ENTITIES};
use synod_cluster::replicated::{part_of_service, split_variant};
use synod_wire::address::MachineId;

/// How long a member may take to list its parts.
const TIMEOUT: Duration = Duration::from_secs(6);
/// Maximum number of queues that a backup names for one member.
const QUEUES_MAX: usize = 16;

/// The parts that the members know.
#[derive(Default)]
pub(super) struct PartListing {
    /// Those that are still to be read, each with the nodes that know it.
    pub(super) parts: VecDeque<(String, Vec<PartSource>)>,
    pub(super) left_out: Vec<String>,
    pub(super) silent: Vec<String>,
    /// The durable queues with unconfirmed messages, each with its node.
    pub(super) queues: Vec<String>,
}

/// A node, and the name under which it has listed a part.
pub(super) type PartSource = (String, String);

type SourcesByPart = BTreeMap<String, Vec<PartSource>>;

/// The first map comes first, because a restore needs it for the groups.
pub(super) async fn list(
    node: &Node,
    cluster: &Cluster,
    skip: &BTreeSet<String>,
) -> Result<PartListing, BackupError> {
    let (map, own) = (cluster.map(), node.name().to_string());
    let mut left_out: Vec<String> = pending_parts(map).await.map_err(no_map)?.into_keys().collect();
    // Before the members are asked, so that a service that begins meanwhile is not missed in their answers.
    let mut holders = holders_of_services(map).await.map_err(no_map)?;
    let view = cluster.read_view().await.map_err(no_map)?;
    let others =
        view.members.iter().filter(|(name, it)| it.state != MemberState::Removed && *name != node.name());
    let members: Vec<String> =
        std::iter::once(own.clone()).chain(others.map(|(name, _)| name.to_string())).collect();
    let (mut parts, mut silent) = (SourcesByPart::new(), Vec::new());
    for (member, listed) in members.iter().zip(join_all(members.iter().map(|it| parts_at(node, it))).await) {
        match listed {
            Ok(names) => names.into_iter().for_each(|name| {
                parts.entry(split_variant(&name).0.to_owned()).or_default().push((member.clone(), name));
            }),
            Err(reason) if *member == own => return Err(BackupError::Failed(reason)),
            Err(_) => silent.push(member.clone()),
        }
    }
    let answering = members.iter().filter(|member| !silent.contains(member));
    let queues = join_all(answering.map(|member| queues_at(node, member))).await.concat();
    // A member that comes back meanwhile may become the leader.
    for sources in parts.values_mut() {
        let name = sources[0].1.clone();
        sources.extend(silent.iter().map(|member| (member.clone(), name.clone())));
    }
    // A store that misses the writes of such a member names it as silent again.
    for (name, member) in &view.members {
        let Some(place) = silent.iter().position(|it| it == name.as_str()) else { continue };
        let kept = parts_of_overdue(map, name, member.incarnation).await.map_err(no_map)?;
        if kept.is_some_and(|kept| kept.iter().all(|part| is_listed(&parts, part))) {
            silent.remove(place);
        }
    }
    // Its nodes may not have begun a group yet.
    for group in listed_groups(map).await.map_err(no_map)? {
        let part = part_of_service(&group.service());
        let sources = members.iter().map(|member| (member.clone(), part.clone())).collect();
        parts.insert(part, sources);
    }
    let first = parts.remove_entry(&part_of_service(KV));
    let first = first.ok_or_else(|| BackupError::of("no node that answers has a first map called kv"))?;
    let is_known = |name: &String| parts.contains_key(name) || holders.keys().any(|it| unnamed(*it) == *name);
    if let Some(unknown) = skip.iter().find(|name| *name != DAMAGED && !is_known(name)) {
        let known = parts.into_keys().collect::<Vec<_>>().join(", ");
        return Err(BackupError::UnknownPart { name: unknown.clone(), known });
    }
    holders.retain(|founding, nodes| {
        !skip.contains(&unnamed(*founding)) && nodes.iter().any(|it| members.contains(it))
    });
    check_services(&parts, holders, skip)?;
    parts.retain(|name, _| !skip.contains(name));
    left_out.extend(skip.iter().filter(|name| *name != DAMAGED).cloned());
    for (_, name) in parts.get_mut(ENTITIES).filter(|_| skip.contains(DAMAGED)).into_iter().flatten() {
        READABLE_ENTITIES.clone_into(name);
    }
    Ok(PartListing { parts: std::iter::once(first).chain(parts).collect(), left_out, silent, queues })
}

fn is_listed(parts: &SourcesByPart, name: &str) -> bool {
    parts.values().any(|sources| sources.iter().any(|(_, listed)| listed == name))
}

/// Fails unless each recorded service is listed, and alone under its name.
fn check_services(
    parts: &SourcesByPart,
    mut holders: BTreeMap<MachineId, Vec<String>>,
    skip: &BTreeSet<String>,
) -> Result<(), BackupError> {
    for (part, sources) in parts {
        let is_recorded =
            |(_, name): &&PartSource| split_variant(name).1.is_some_and(|it| holders.remove(&it).is_some());
        let recorded: Vec<_> = sources.iter().filter(is_recorded).collect();
        if let [one, two, ..] = recorded[..]
            && !skip.contains(part)
        {
            return Err(BackupError::Failed(format!("cannot back up {part}: {}", ambiguous(&one.0, &two.0))));
        }
    }
    let Some((founding, nodes)) = holders.pop_first() else { return Ok(()) };
    Err(BackupError::Failed(format!(
        "no node that answers runs a replicated service of {}: start or upgrade them, or skip {}",
        nodes.join(", "),
        unnamed(founding)
    )))
}

pub(super) fn ambiguous(one: &str, two: &str) -> String {
    format!("{one} and {two} run different services of this name, so skip it")
}

/// The name by which an operator skips a service that no node runs. Its record has only a number.
fn unnamed(MachineId(founding): MachineId) -> String {
    format!("service-{founding:016x}")
}

pub(super) async fn parts_at(own: &Node, node: &str) -> Result<Vec<String>, String> {
    if !is_linked(own, node) {
        return Err("no link".to_owned());
    }
    let listed = server(own.system(), node).ask(ListParts).deadline(TIMEOUT).repeatable().await;
    listed.unwrap_or_else(|error| Err(error.to_string()))
}

/// Empty if the node does not answer, as one of release 0.4.0 does not.
async fn queues_at(own: &Node, node: &str) -> Vec<String> {
    let listed = server(own.system(), node).ask(ListQueues).deadline(TIMEOUT).repeatable().await;
    listed.unwrap_or_default().iter().take(QUEUES_MAX).map(|queue| format!("{queue} at {node}")).collect()
}

pub(super) fn is_linked(own: &Node, node: &str) -> bool {
    own.name().as_str() == node || own.system().members().iter().any(|name| name.as_str() == node)
}

fn no_map(error: KvError) -> BackupError {
    BackupError::Failed(format!("the first map does not answer: {error}"))
}
