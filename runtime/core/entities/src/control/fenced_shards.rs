//! Decides whether a flapping link separates this node from a shard whose majority is fenced. It does no I/O.
//!
//! The fenced replicas may hand such a shard over while the link works, and win it back at each break. So one good probe proves nothing.

use std::time::Duration;

use synod_protocols::NodeId;
use tokio::time::Instant;

/// Outages that begin within this time count as one.
const SAME_CAUSE_WITHIN: Duration = Duration::from_secs(4);
/// After this time without an outage, the earlier ones no longer count.
const HEALED_AFTER: Duration = Duration::from_secs(30);
/// Maximum number of shards that are all probed during a short break.
const SHORT_ROUND_MAX: usize = 4;

/// The shards with a fenced majority and a replica behind one of this node's broken links.
#[derive(Default)]
pub(super) struct FencedShards {
    shards: Vec<u32>,
    /// Whether this node can neither lead one of them nor reach another voter of it.
    has_unreachable: bool,
    outages: Option<RecentOutages>,
}

#[derive(Clone, Copy)]
struct RecentOutages {
    last_shard: u32,
    first_began: Instant,
    last_began: Instant,
    last_seen: Instant,
}

impl FencedShards {
    /// Takes the voters of the shards that have a replica behind a `broken` link.
    pub(super) fn update(
        &mut self,
        now: Instant,
        exposed: &[(u32, Vec<NodeId>)],
        own: NodeId,
        broken: &[NodeId],
        fenced: &[NodeId],
    ) {
        self.shards.clear();
        self.has_unreachable = false;
        for (shard, voters) in exposed {
            if 2 * voters.iter().filter(|it| fenced.contains(it)).count() > voters.len() {
                self.shards.push(*shard);
                self.has_unreachable |= voters.iter().all(|it| *it == own || broken.contains(it));
            }
        }
        self.outages = self
            .outages
            .filter(|it| self.shards.contains(&it.last_shard) && now < it.last_seen + HEALED_AFTER);
    }

    /// The shard to probe. Among many, the one with the last outage gets every second turn.
    pub(super) fn next_probe(&self, exposed: &[(u32, Vec<NodeId>)], round: usize) -> Option<u32> {
        let turn = match self.outages.filter(|_| exposed.len() > SHORT_ROUND_MAX) {
            Some(outages) if round.is_multiple_of(2) => return Some(outages.last_shard),
            Some(_) => round / 2,
            None => round,
        };
        Some(exposed[turn.checked_rem(exposed.len())?].0)
    }

    /// No probe of this shard has found a host `since` that time.
    pub(super) fn record_outage(&mut self, now: Instant, shard: u32, since: Instant) {
        if self.shards.contains(&shard) {
            let first_began = self.outages.map_or(since, |it| it.first_began);
            self.outages =
                Some(RecentOutages { last_shard: shard, first_began, last_began: since, last_seen: now });
        }
    }

    /// Whether the next break will separate this node from one of the shards.
    pub(super) fn is_separated(&self) -> bool {
        let has_recurred = self.outages.is_some_and(|it| it.last_began > it.first_began + SAME_CAUSE_WITHIN);
        self.has_unreachable || has_recurred
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: NodeId = NodeId(0);
    const BROKEN: [NodeId; 2] = [NodeId(1), NodeId(2)];
    const FENCED: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    #[test]
    fn a_node_stays_separated_between_the_breaks() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        // Each outage has its first and its last second.
        for (voters, outages, second, expected) in [
            ([0, 1, 2], &[][..], 0, true),
            ([0, 1, 3], &[], 0, false),
            ([4, 1, 2], &[(0, 9)], 12, false),
            ([4, 1, 3], &[(0, 0), (2, 2)], 12, false),
            ([4, 1, 3], &[(0, 2), (8, 10)], 39, true),
            ([4, 1, 3], &[(0, 2), (8, 10)], 40, false),
            ([4, 1, 3], &[(0, 2), (40, 42)], 43, false),
            ([4, 1, 5], &[(0, 2), (8, 10)], 12, false),
        ] {
            let (mut shards, exposed) = (FencedShards::default(), [(7, voters.map(NodeId).to_vec())]);
            for &(first, last) in outages {
                for now in first..=last {
                    shards.update(at(now), &exposed, OWN, &BROKEN, &FENCED);
                    shards.record_outage(at(now), 7, at(first));
                }
            }
            shards.update(at(second), &exposed, OWN, &BROKEN, &FENCED);
            assert_eq!(shards.is_separated(), expected, "{voters:?} {outages:?} {second}");
            shards.update(at(second), &exposed, OWN, &BROKEN, &[]);
            assert!(!shards.is_separated());
        }
    }

    #[test]
    fn a_shard_with_an_outage_gets_every_second_probe() {
        let (mut shards, now) = (FencedShards::default(), Instant::now());
        let exposed: Vec<_> = (0..6).map(|shard| (shard, FENCED.to_vec())).collect();
        shards.update(now, &exposed, OWN, &BROKEN, &FENCED);
        shards.record_outage(now, 5, now);
        let probed: Vec<_> = (0..6).filter_map(|round| shards.next_probe(&exposed, round)).collect();
        assert_eq!(probed, [5, 0, 5, 1, 5, 2]);
    }
}
