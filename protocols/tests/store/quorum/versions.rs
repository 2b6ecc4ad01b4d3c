//! Siblings, contexts, and the rule that no two writes get one dot.

use proptest::prelude::*;
use synod_protocols::store::quorum::{QuorumCommand, QuorumReply, SIBLINGS_MAX, StoreRefusal};
use synod_protocols::store::{Actor, Conflicts, Context, Dot, Sibling, Stamp, Versions};

use super::cluster::{ANY, Cluster, eventual, last_writer_wins, quorum};

/// Riak's kv679: with the node as the actor, the new write gets an old counter, and the other replicas drop it.
#[test]
fn a_write_after_a_lost_disk_is_not_taken_for_an_old_one() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    let context = cluster.add(1, "k", "old");
    cluster.write(1, "k", "before", &context);
    cluster.stop_comparisons();
    cluster.lose_disk(1);
    cluster.begin_move(&[1, 2, 3], &[]);
    cluster.add(1, "k", "after");
    assert_eq!(cluster.read(2, "k"), ["after", "before"]);
}

#[test]
fn a_write_that_left_before_a_crash_is_not_covered_by_the_next_one() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    let context = cluster.add(1, "k", "old");
    cluster.node(1).stalls_writes = true;
    cluster.write(1, "k", "before", &context);
    cluster.stop_comparisons();
    cluster.restart(1);
    cluster.add(1, "k", "after");
    assert_eq!(cluster.read(2, "k"), ["after", "before"]);
}

/// A key that was written in many starts of node 1, and its context.
fn after_many_restarts() -> (Cluster, Context) {
    let (mut cluster, mut context) = (Cluster::new(3, 3, quorum(3, 2, 2)), Context::default());
    for _ in 0..20 {
        cluster.restart(1);
        context = cluster.write(1, "k", "old", &context);
    }
    (cluster, context)
}

#[test]
fn restarts_add_a_limited_number_of_actors() {
    assert_eq!(after_many_restarts().1.clock().dots().len(), 9);
}

#[test]
fn an_older_copy_of_a_disk_reuses_no_counter() {
    for unreachable in [&[][..], &[2]] {
        let (mut cluster, context) = after_many_restarts();
        let copy = cluster.node(1).disk.clone();
        cluster.stop_comparisons();
        cluster.dropped.push((1, 3, "put"));
        cluster.write(1, "k", "forgotten", &context);
        cluster.dropped.pop();
        cluster.node(1).disk = copy;
        cluster.restart(1);
        cluster.partition(unreachable);
        // Two values with one dot both stay. Only the next write would replace the one that it has not seen.
        let context = cluster.write(1, "k", "replaced", &context);
        cluster.write(1, "k", "new", &context);
        cluster.heal();
        cluster.pass(2);
        assert!(cluster.sync(1).is_empty());
        (1..=3).for_each(|node| assert_eq!(cluster.read(node, "k"), ["forgotten", "new"]));
    }
}

#[test]
fn the_write_of_an_actor_that_outlives_restarts_is_invisible_until_it_is_durable() {
    let (mut cluster, context) = after_many_restarts();
    cluster.node(1).stalls_writes = true;
    cluster.begin_write(1, "k", Some("lost"), Some(&context));
    cluster.dropped.push((3, 2, "got"));
    cluster.submit(2, QuorumCommand::Read { key: "k".into(), options: cluster.options });
    cluster.pass(1);
    cluster.stop_comparisons();
    cluster.restart(1);
    cluster.write(1, "k", "new", &context);
    (1..=3).for_each(|node| assert_eq!(cluster.read(node, "k"), ["new"]));
}

#[test]
fn a_comparison_does_not_spread_a_write_that_is_not_durable() {
    let (mut cluster, context) = after_many_restarts();
    cluster.node(1).stalls_writes = true;
    cluster.begin_write(1, "k", Some("lost"), Some(&context));
    cluster.restart(2);
    assert!(cluster.sent["pull"].0 > 0);
    assert_eq!(cluster.read(2, "k"), ["old"]);
}

#[test]
fn a_stand_in_that_has_handed_a_key_over_does_not_cover_its_earlier_write() {
    let mut cluster = Cluster::new(4, 4, eventual(3, 1, 1));
    let key = cluster.key_at(&[1, 2, 3]);
    for value in ["a", "b"] {
        cluster.partition(&[4]);
        cluster.add(4, &key, value);
        cluster.heal();
        cluster.pass(3);
        assert_eq!(cluster.status(4).hints, 0);
    }
    assert_eq!(cluster.read(1, &key), ["a", "b"]);
}

/// Riak's kv746: with plain version vectors, each round adds a sibling.
#[test]
fn two_clients_that_interleave_at_one_replica_keep_two_siblings() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    let mut contexts = [Context::default(), Context::default()];
    for round in 0..40 {
        cluster.write(1, "k", &format!("{round:02}"), &contexts[round % 2]);
        contexts[round % 2] = cluster.try_read(1, "k").unwrap().1;
    }
    assert_eq!(cluster.read(2, "k"), ["38", "39"]);
}

#[test]
fn the_context_of_a_write_replaces_that_write_and_no_sibling_that_the_client_has_not_seen() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    cluster.add(1, "k", "other");
    let mut context = cluster.add(1, "k", "mine");
    for node in [1, 2, 3, 1] {
        context = cluster.write(node, "k", "mine again", &context.to_string().parse().unwrap());
    }
    assert_eq!(cluster.read(2, "k"), ["mine again", "other"]);
    cluster.try_write(3, "k", Some("all"), None).unwrap();
    assert_eq!(cluster.read(2, "k"), ["all"]);
}

#[test]
fn the_context_of_a_write_replaces_it_also_at_a_replica_that_has_not_received_it() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    cluster.dropped.push((ANY, 3, "put"));
    cluster.add(1, "k", "other");
    let context = cluster.add(1, "k", "mine");
    cluster.try_write(3, "k", None, Some(&context)).unwrap();
    assert_eq!(cluster.read(2, "k"), ["other"]);
}

#[test]
fn a_context_names_the_writes_that_were_replaced_before_they_arrived() {
    let mut versions = Versions::default();
    versions.replace([3, 7].map(|counter| Dot { actor: Actor(1), counter }));
    let context = Context::from(&versions);
    assert_ne!(context, Context::default());
    assert_eq!(context.to_string().parse(), Ok(context));
}

#[test]
fn a_made_up_context_does_not_make_later_contexts_unreadable() {
    for replication in [quorum(3, 2, 2), last_writer_wins()] {
        let mut cluster = Cluster::new(3, 3, replication);
        let real = cluster.add(1, "k", "v");
        let dots: Vec<Dot> = real.clock().dots().iter().map(|dot| Dot { counter: 1 << 62, ..*dot }).collect();
        let made_up = Context::new(dots.into(), Stamp(1 << 62)).to_string().parse().unwrap();
        let deleted = cluster.try_write(1, "k", None, Some(&made_up)).unwrap();
        cluster.pass(10);
        for context in [deleted, cluster.add(2, "other", "v")] {
            assert!(context.stamp() < Stamp(1 << 37));
            assert_eq!(context.to_string().parse(), Ok(context));
        }
    }
}

/// Riak's core613: pruning by size makes siblings come back for ever.
#[test]
fn siblings_beyond_the_limit_are_refused_and_none_is_dropped() {
    let mut cluster = Cluster::new(3, 3, quorum(3, 2, 2));
    (0..SIBLINGS_MAX).for_each(|value| drop(cluster.add(1, "k", &value.to_string())));
    assert_eq!(
        cluster.try_write(2, "k", Some("more"), Some(&Context::default())),
        Err(StoreRefusal::Siblings)
    );
    let (values, context) = cluster.try_read(3, "k").unwrap();
    assert_eq!(values.len(), SIBLINGS_MAX);
    cluster.write(2, "k", "merged", &context);
    assert_eq!(cluster.read(1, "k"), ["merged"]);
}

#[test]
fn a_stand_in_adds_one_actor_for_a_series_of_updates_and_passes_no_other_value_on() {
    let mut cluster = Cluster::new(5, 5, eventual(3, 1, 1));
    let key = cluster.key_at(&[1, 2, 3]);
    cluster.partition(&[4, 5]);
    cluster.dropped.push((ANY, 5, "put"));
    for _ in 0..10 {
        let token = cluster.begin_write(4, &key, Some("first"), None);
        assert!(
            matches!(cluster.reply(token), Some(QuorumReply::Written(it)) if it.clock().dots().len() == 1)
        );
    }
    cluster.dropped.pop();
    cluster.add(4, &key, "second");
    assert_eq!(cluster.read(4, &key), ["first", "second"]);
    cluster.options.r = Some(2);
    assert_eq!(cluster.read(5, &key), ["first", "second"]);
    cluster.options.r = Some(1);
    assert_eq!(cluster.read(5, &key), ["second"]);
}

#[test]
fn concurrent_writes_without_a_replica_keep_the_vector_small() {
    // At one stand-in, at two, and at a node outside the ring.
    for nodes in [[2, 2], [2, 3], [4, 4]] {
        let mut cluster = Cluster::new(4, 3, eventual(1, 1, 1));
        let key = cluster.key_at(&[1]);
        cluster.partition(&[1]);
        for _ in 0..40 {
            for node in nodes {
                cluster.try_write(node, &key, Some("merged"), None).unwrap();
                cluster.add(node, &key, "blind");
            }
        }
        cluster.heal();
        cluster.pass(3);
        let (values, context) = cluster.try_read(1, &key).unwrap();
        assert!(values.len() >= 2 && context.clock().dots().len() <= 16, "{values:?} {context:?}");
    }
}

#[test]
fn replicas_with_two_values_under_one_dot_keep_both() {
    // Both clusters draw the same actor, as two copies of a virtual machine do.
    let [mut cluster, mut twin] = ["one", "two"].map(|value| {
        let mut cluster = Cluster::new(2, 2, eventual(2, 1, 1));
        cluster.add(1, "k", value);
        cluster
    });
    cluster.node(2).disk = twin.node(2).disk.clone();
    cluster.restart(2);
    cluster.sync(1);
    (1..=2).for_each(|node| assert_eq!(cluster.read(node, "k"), ["one", "two"]));
    assert_eq!(cluster.try_read(1, "k").unwrap().1.clock().dots().len(), 1);
}

/// The states of three replicas after writes with the context of any replica, and merges.
fn replicas(steps: &[(usize, usize, bool)], conflicts: Conflicts) -> [Versions; 3] {
    let mut states = <[Versions; 3]>::default();
    for (counter, &(at, other, is_write)) in (1..).zip(steps) {
        let other = states[other].clone();
        if is_write {
            let (dot, stamp) = (Dot { actor: Actor(at as u64), counter }, Stamp(counter % 4));
            let seen = if counter % 2 == 0 { other.clock().clone() } else { Default::default() };
            let named = other.siblings().first().filter(|_| conflicts == Conflicts::Siblings);
            states[at].replace(named.map(|it| it.dot));
            states[at].write(&seen, Sibling { dot, stamp, value: Some(counter.to_string().into()) });
        } else {
            states[at].merge(&other, conflicts);
        }
    }
    states
}

proptest! {
    #![proptest_config(crate::seeds::proptest_config())]

    #[test]
    fn merging_is_commutative_associative_and_idempotent(steps in prop::collection::vec((0..3_usize, 0..3_usize, any::<bool>()), 0..16)) {
        for conflicts in [Conflicts::Siblings, Conflicts::LastWriterWins] {
            let [a, b, c] = replicas(&steps, conflicts);
            let join = |one: &Versions, other: &Versions| {
                let mut merged = one.clone();
                merged.merge(other, conflicts);
                merged
            };
            prop_assert_eq!(join(&a, &b), join(&b, &a));
            prop_assert_eq!(join(&join(&a, &b), &c), join(&a, &join(&b, &c)));
            prop_assert_eq!(join(&join(&a, &b), &b), join(&a, &b));
        }
    }

    #[test]
    fn a_context_survives_as_text_and_a_damaged_one_is_refused(dots in prop::collection::vec((any::<u64>(), 0..1_u64 << 62), 0..5), stamp in 0..1_u64 << 62, at: prop::sample::Index, noise: String) {
        let dots: Vec<Dot> = dots.into_iter().map(|(actor, counter)| Dot { actor: Actor(actor), counter }).collect();
        let context = Context::new(dots.into(), Stamp(stamp));
        let mut text = context.to_string();
        prop_assert_eq!(text.parse(), Ok(context));
        let at = at.index(text.len() - 1);
        prop_assert!(text[..at].parse::<Context>().is_err() && noise.parse::<Context>().is_err());
        text.replace_range(at..=at, if &text[at..=at] == "A" { "B" } else { "A" });
        prop_assert!(text.parse::<Context>().is_err());
    }
}
