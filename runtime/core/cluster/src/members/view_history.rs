//! The latest view of a node, and in which view it saw each member change. So other nodes get only what they lack.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_protocols::small_code::CollectMap;
use synod_transport::PeerName;

use crate::members::messages::ViewChanges;
use crate::members::view::View;

#[derive(Default)]
pub(crate) struct ViewHistory {
    latest: Arc<View>,
    /// A node may skip views, so a change may be older than its number here, and is never newer.
    changed_in: BTreeMap<PeerName, u64>,
}

impl ViewHistory {
    pub(crate) const fn latest(&self) -> &Arc<View> {
        &self.latest
    }

    /// Takes a later view.
    pub(crate) fn push(&mut self, view: View) {
        self.changed_in.retain(|name, _| view.members.contains_key(name));
        for (name, member) in &view.members {
            if self.latest.members.get(name) != Some(member) {
                self.changed_in.insert(name.clone(), view.number);
            }
        }
        self.latest = Arc::new(view);
    }

    /// The members that may differ in the view `after`.
    pub(crate) fn changes(&self, after: u64) -> ViewChanges {
        let View { number, members } = &*self.latest;
        let changed = self.changed_in.iter().filter(|(_, number)| **number > after);
        let changed = changed.map(|(name, _)| (name.to_string(), members[name].clone())).collect_map();
        ViewChanges { number: *number, count: members.len() as u64, changed, ..ViewChanges::default() }
    }
}

#[cfg(test)]
mod tests {
    use synod_protocols::prng::Prng;

    use super::*;
    use crate::members::view::{ClusterMember, MemberState};

    fn written(view: &View, node: u64) -> View {
        let (mut members, number) = (view.members.clone(), view.number + 1);
        let member = ClusterMember {
            incarnation: 1,
            state: MemberState::Up,
            since_ms: number,
            endpoint: String::new(),
            version: String::new(),
            zone: String::new(),
            roles: Vec::new(),
            http: String::new(),
            falls: 0,
        };
        members.insert(PeerName::new(&format!("n{node}")).unwrap(), member);
        View { number, members }
    }

    #[test]
    #[ignore = "slow"]
    fn changes_give_the_latest_view_from_any_earlier_one_or_ask_for_all_members() {
        let (mut applied, mut refused) = (0, 0);
        for seed in 0..50 {
            let (mut rng, mut history) = (Prng::new(seed), ViewHistory::default());
            let mut views = vec![View::default()];
            for _ in 0..40 {
                let mut view = views[views.len() - 1].clone();
                if rng.chance(0.1) {
                    view.members.pop_first();
                }
                views.push(written(&view, rng.below(12)));
                if rng.chance(0.5) {
                    history.push(views[views.len() - 1].clone());
                }
                for before in &views {
                    let latest = &**history.latest();
                    let expected = if before.number < latest.number { latest } else { before };
                    let lacks_none = before.members.keys().all(|name| expected.members.contains_key(name));
                    let found = history.changes(before.number).applied_to(before);
                    assert_eq!(found.as_ref(), lacks_none.then_some(expected), "seed {seed}");
                    *(if lacks_none { &mut applied } else { &mut refused }) += 1;
                }
            }
        }
        assert!(applied > 1_000 && refused > 1_000, "{applied} applied, {refused} refused");
    }

    #[test]
    fn a_node_that_has_the_view_before_gets_one_member() {
        let mut history = ViewHistory::default();
        for node in 0..100 {
            history.push(written(history.latest(), node));
        }
        assert_eq!([100, 99, 0].map(|after| history.changes(after).changed.len()), [0, 1, 100]);
    }
}
