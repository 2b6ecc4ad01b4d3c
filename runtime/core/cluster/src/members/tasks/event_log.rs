//! Logs each change of a member, and updates the gauges of the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_telemetry::GaugeFamily;

use crate::members::local_view::LocalView;
use crate::members::view::{MemberState, View};

const STATES: [MemberState; 5] =
    [MemberState::Joining, MemberState::Up, MemberState::Leaving, MemberState::Down, MemberState::Removed];

/// Tells every view until the node ends.
pub(crate) async fn log_events(local: Arc<LocalView>) {
    let metrics = local.system.metrics();
    let members =
        metrics.gauges("synod_cluster_members", "Members of the cluster as this node knows them, by state");
    let number = metrics.gauge("synod_cluster_view", "The number of the view that this node knows");
    count(&members, &BTreeMap::new());
    let (mut views, mut before) = (local.views(), Arc::<View>::default());
    while views.changed().await.is_ok() {
        let view = views.borrow_and_update().clone();
        let mut counts = BTreeMap::<MemberState, i64>::new();
        for (name, member) in &view.members {
            *counts.entry(member.state).or_default() += 1;
            if before.members.get(name).map(|local| local.state) == Some(member.state) {
                continue;
            }
            let (node, state, view) = (local.system.name(), member.state.as_str(), view.number);
            match member.state {
                MemberState::Down => tracing::warn!(%node, member = %name, state, view, "a member is down"),
                _ => tracing::info!(%node, member = %name, state, view, "a member has another state"),
            }
        }
        count(&members, &counts);
        number.set(i64::try_from(view.number).unwrap_or(i64::MAX));
        before = view;
    }
}

/// Shows how many members are in each state.
fn count(members: &GaugeFamily, counts: &BTreeMap<MemberState, i64>) {
    for state in STATES {
        let labels = vec![("state", state.as_str().to_owned())];
        members.get_or_create(&labels).set(counts.get(&state).copied().unwrap_or_default());
    }
}
