//! Finds events by comparing the state of a node with that of the second before. No other part has to report them.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod::Node;
use synod::internal::cluster::node::KV;
use synod::internal::cluster::replicated::ReplicaSummary;
use synod::protocols::shard::{Placement, ShardPlace, ShardReplica};
use synod::protocols::small_code::CollectMap;
use synod::protocols::vec_map::VecMap;
use synod::services::entities::Pools;
use synod::services::members::{ClusterStatus, MemberState, View};
use synod::transport::PeerName;

use super::events::Severity::{Critical, Info, Warning};
use super::events::{EventKind, ObservedEvent, listed};
use super::subjects::{NamedGauges, Subject};

/// An election takes less time.
const LEADERLESS_EVENT_AFTER_MS: u64 = 3_000;

/// The state of the second before.
#[derive(Default)]
pub(crate) struct ChangeDetector {
    now_ms: u64,
    events: Vec<ObservedEvent>,
    view: View,
    /// The members that this node's probes do not reach, and since when.
    pub(crate) unreachable: BTreeMap<String, u64>,
    /// Since when this voter knows no leader of the first map, and whether that has had its event.
    pub(crate) leaderless: Option<(u64, bool)>,
    /// The last term with a leader in each group.
    terms: BTreeMap<Arc<str>, u64>,
    placements: VecMap<String, Arc<Placement>>,
    calls: NamedGauges,
    settings: NamedGauges,
}

impl ChangeDetector {
    pub(super) fn observe(&mut self, now_ms: u64, node: &Node, status: ClusterStatus) -> Vec<ObservedEvent> {
        self.now_ms = now_ms;
        let replicas = node.replica_summaries();
        self.compare_probes(node.name(), &status);
        self.compare_first_map(node.name(), &status, &replicas);
        self.compare_members(status.view);
        self.compare_leaders(node.name(), &replicas);
        let pools = node.service::<Pools>().map(|pools| pools.known()).unwrap_or_default();
        for pool in pools.iter().filter(|pool| pool.has_read_placement()) {
            self.compare_placement(pool.name(), pool.known_placement());
        }
        self.compare_breakers(Subject::Calls.gauges(node.metrics()));
        self.compare_settings(Subject::Settings.gauges(node.metrics()));
        std::mem::take(&mut self.events)
    }

    /// Without a majority no member is declared down, so these are the only events of a failure then.
    fn compare_probes(&mut self, own: &PeerName, status: &ClusterStatus) {
        let event = |level, text| ObservedEvent::new(self.now_ms, EventKind::Member, level, text);
        let mut before = std::mem::take(&mut self.unreachable);
        for name in status.unreachable.get(own).into_iter().flatten() {
            let since_ms = before.remove(name.as_str()).unwrap_or_else(|| {
                self.events.push(event(Warning, format!("{name} does not answer probes")));
                self.now_ms
            });
            self.unreachable.insert(name.to_string(), since_ms);
        }
        // A node stops probing members that are down, and all of them if it is down itself.
        let is_present = |wanted: &str| status.view.present().any(|(name, _)| name.as_str() == wanted);
        for name in before.keys().filter(|name| is_present(name) && is_present(own.as_str())) {
            self.events.push(event(Info, format!("{name} answers probes again")));
        }
    }

    fn compare_first_map(&mut self, own: &PeerName, status: &ClusterStatus, replicas: &[ReplicaSummary]) {
        let is_leaderless = replicas.iter().any(|it| &*it.service == KV && it.leader.is_none());
        if !is_leaderless || !status.voters.contains(own) {
            self.leaderless = None;
            return;
        }
        let (since_ms, has_event) = self.leaderless.get_or_insert((self.now_ms, false));
        if !*has_event && self.now_ms.saturating_sub(*since_ms) >= LEADERLESS_EVENT_AFTER_MS {
            *has_event = true;
            let text = format!("{own} knows no leader of the first map");
            self.events.push(ObservedEvent::new(*since_ms, EventKind::Election, Critical, text));
        }
    }

    /// The times are those of the view, so a node that starts also knows the last change of each member.
    fn compare_members(&mut self, view: View) {
        for (name, member) in &view.members {
            let event = |level, what: &str| {
                let id = format!("{name} {what} {} {}", member.incarnation, member.since_ms);
                ObservedEvent::new(member.since_ms, EventKind::Member, level, format!("{name} {what}"))
                    .with_id(id)
            };
            let before = self.view.members.get(name).map(|before| (before.incarnation, before.state));
            if before == Some((member.incarnation, member.state)) {
                continue;
            }
            if before.is_some_and(|(incarnation, _)| incarnation != member.incarnation) {
                let id = format!("{name} started {}", member.incarnation);
                self.events.push(event(Warning, "has started again").with_id(id));
            }
            self.events.push(match member.state {
                MemberState::Joining => event(Info, "is joining"),
                MemberState::Up => event(Info, "is up"),
                MemberState::Leaving => event(Info, "is leaving"),
                MemberState::Down => event(Warning, "is down"),
                MemberState::Removed => event(Info, "has left the cluster"),
            });
        }
        self.view = view;
    }

    /// Every replica reports the election of a group. Shards are many, so only their new host reports them, in one event.
    fn compare_leaders(&mut self, own: &PeerName, replicas: &[ReplicaSummary]) {
        let event = |text| ObservedEvent::new(self.now_ms, EventKind::Election, Info, text);
        let mut hosted = VecMap::<&str, Vec<u32>>::new();
        let mut terms = Vec::with_capacity(replicas.len());
        for replica in replicas {
            let ReplicaSummary { service, term, .. } = replica;
            let before = self.terms.get(service).copied().unwrap_or_default();
            let Some(leader) = replica.leader.as_ref().filter(|_| *term != before) else {
                terms.push((service.clone(), before));
                continue;
            };
            terms.push((service.clone(), *term));
            match replica.shard() {
                Some((pool, shard)) if leader == own => hosted.entry(pool, Default::default).push(shard),
                Some(_) => {}
                None => {
                    let group = if &**service == KV { "the first map" } else { service };
                    let text = format!("{leader} leads {group} in term {term}");
                    self.events.push(event(text.clone()).with_id(text));
                }
            }
        }
        for (pool, mut shards) in hosted {
            shards.sort_unstable();
            let noun = if shards.len() == 1 { "shard" } else { "shards" };
            self.events.push(event(format!("{own} now hosts {noun} {} of the pool {pool}", listed(&shards))));
        }
        self.terms = terms.into_iter().collect_map();
    }

    fn compare_placement(&mut self, pool: &str, placement: Arc<Placement>) {
        let before = self.placements.insert(pool.to_owned(), placement.clone());
        let Some(before) = before.filter(|before| !Arc::ptr_eq(before, &placement)) else { return };
        for (shard, (old, new)) in before.shards.iter().zip(&placement.shards).enumerate() {
            if (old.epoch, old.moving) != (new.epoch, new.moving) {
                let id = format!("{pool} {shard} {} {}", new.epoch, new.moving.is_some());
                let text = format!("shard {shard} of the pool {pool} {}", describe_move(&placement, new));
                self.events.push(ObservedEvent::new(self.now_ms, EventKind::Move, Info, text).with_id(id));
            }
        }
    }

    fn compare_breakers(&mut self, calls: NamedGauges) {
        let state = |gauges: &NamedGauges, name: &str| {
            let is_open = gauge(gauges, name, "open") + gauge(gauges, name, "half_open") > 0;
            (is_open, gauge(gauges, name, "openings"))
        };
        for name in calls.keys() {
            let event = |level, what: &str| {
                let text = format!("the circuit breaker for {name} {what}");
                ObservedEvent::new(self.now_ms, EventKind::Breaker, level, text)
                    .with_right(Subject::Calls.right(name))
            };
            let ((was_open, earlier), (is_open, openings)) = (state(&self.calls, name), state(&calls, name));
            // A breaker can open and close between two looks. Its failed trials are no events.
            let has_opened = !was_open && (is_open || openings > earlier);
            if has_opened {
                self.events.push(event(Warning, "has opened"));
            }
            if (was_open || has_opened) && !is_open {
                self.events.push(event(Info, "has closed"));
            }
        }
        self.calls = calls;
    }

    fn compare_settings(&mut self, settings: NamedGauges) {
        for name in settings.keys() {
            let event = |level, text| {
                ObservedEvent::new(self.now_ms, EventKind::Setting, level, text)
                    .with_right(Subject::Settings.right(name))
            };
            let changed = |field| {
                Some(gauge(&settings, name, field)).filter(|new| *new != gauge(&self.settings, name, field))
            };
            match changed("version") {
                Some(0) => self.events.push(event(Info, format!("the default of {name} is in force"))),
                Some(new) => self.events.push(event(Info, format!("version {new} of {name} is in force"))),
                None => {}
            }
            if let Some(new @ 1..) = changed("refused") {
                self.events.push(event(Warning, format!("the program refuses version {new} of {name}")));
            }
        }
        self.settings = settings;
    }
}

fn describe_move(placement: &Placement, place: &ShardPlace) -> String {
    let names = |is_wanted: &dyn Fn(&ShardReplica) -> bool| {
        let replicas = place.replicas.iter().filter(|replica| is_wanted(replica));
        listed(&replicas.map(|replica| placement.name_of(replica.node)).collect::<Vec<_>>())
    };
    let Some(reason) = place.moving else { return format!("has moved, and is now on {}", names(&|_| true)) };
    let ends = [(" from ", names(&|it| it.leaves)), (" to ", names(&|it| it.since == place.epoch))];
    let ends = ends.iter().filter(|(_, names)| !names.is_empty()).flat_map(|(word, names)| [*word, names]);
    format!("begins to move{} ({})", ends.collect::<String>(), reason.as_str())
}

fn gauge(gauges: &NamedGauges, name: &str, field: &str) -> u64 {
    gauges.get(name).and_then(|fields| fields.get(field)).copied().unwrap_or_default()
}
