//! What clients get from an overloaded cluster without faults. All times are simulated.

use futures_util::future::join;

use super::clients::{Action, Clients, Figures, Load};
use super::program::{app, run, tenures};

/// The figures of a load and of cheap reads beside it, from 10 s after they begin.
fn measure(shards: u32, load: Load) -> (Figures, Figures) {
    run(
        1,
        move || app(shards),
        async |cluster| {
            let clients = Clients::new(cluster);
            let before = tenures(cluster).await;
            let reads = Load { nodes: load.nodes, ..Load::cheap_reads() };
            let (writes, reads) = join(clients.offer(load, 10..16), clients.offer(reads, 10..16)).await;
            println!("{shards} shards, {load:?}\n  writes: {writes}\n  reads: {reads}");
            clients.check().await;
            assert_eq!(tenures(cluster).await, before, "busy handlers have moved a shard");
            (writes, reads)
        },
    )
}

/// Offers `factor` times the capacity, and expects `share` of the capacity to be served in time.
fn expect_share(shards: u32, ledgers: u64, factor: f64, share: f64) {
    let threads = if shards > 1 && ledgers > 1 { 3.0 } else { 1.0 };
    let (writes, reads) = measure(shards, Load { ledgers, ..Load::hot(threads * factor) });
    assert!(writes.in_time_per_second() >= share * threads * 200.0, "{writes}");
    assert!(writes.p99_ms() < 600 && writes.not_executed_share() >= 0.99, "{writes}");
    assert!(writes.refused > 0, "{writes}");
    if ledgers == 1 {
        assert!(reads.served_share() >= 0.99 && reads.p99_ms() < 400, "{reads}");
    }
}

#[test]
#[ignore = "medium"]
fn a_third_too_much_costs_only_the_excess() {
    expect_share(1, 1, 1.3, 0.8);
}

#[test]
#[ignore = "slow"]
fn a_hot_entity_is_served_at_its_capacity_and_starves_no_other() {
    expect_share(1, 1, 3.0, 0.8);
    expect_share(1, 1, 10.0, 0.6);
    expect_share(12, 1, 3.0, 0.8);
}

#[test]
#[ignore = "slow"]
fn many_entities_of_one_shard_are_served_at_its_capacity() {
    expect_share(1, 600, 1.3, 0.8);
    expect_share(1, 600, 3.0, 0.8);
    expect_share(1, 600, 10.0, 0.6);
}

#[test]
#[ignore = "slow"]
fn twelve_shards_are_served_at_the_capacity_of_their_nodes() {
    expect_share(12, 600, 1.3, 0.8);
    expect_share(12, 600, 3.0, 0.8);
}

#[test]
#[ignore = "long: 100,000 requests"]
fn twelve_shards_are_served_under_ten_times_their_capacity() {
    expect_share(12, 600, 10.0, 0.6);
}

#[test]
#[ignore = "slow"]
fn an_overload_through_one_port_is_not_taken_for_a_bulk_load() {
    let (writes, reads) = measure(1, Load { nodes: 1, ..Load::hot(3.0) });
    assert!(writes.in_time_per_second() >= 160.0 && writes.p99_ms() < 600, "{writes}");
    assert!(reads.served_share() >= 0.99, "{reads}");
}

/// The check fails if a request with an effect is reported as not executed.
#[test]
#[ignore = "slow"]
fn no_request_is_refused_after_its_first_call() {
    let (writes, _) = measure(1, Load { action: Action::AddThenRead, ..Load::hot(2.0) });
    assert!(writes.refused > 0 && writes.in_time_per_second() >= 150.0, "{writes}");
}

#[test]
#[ignore = "slow"]
fn clients_that_retry_do_not_prolong_a_burst() {
    run(
        1,
        || app(1),
        async |cluster| {
            let clients = Clients::new(cluster);
            let usual = clients.offer(Load { attempts: 3, ..Load::hot(0.7) }, 20..25);
            let burst = clients.offer(Load { attempts: 3, ..Load::hot(2.0) }, 5..10);
            let (after, burst) = join(usual, burst).await;
            println!("burst: {burst}\nafter: {after}");
            assert!(burst.refused > 0 && after.served_share() >= 0.95 && after.p99_ms() < 600, "{after}");
            clients.check().await;
        },
    );
}

#[test]
#[ignore = "slow"]
fn without_shedding_asks_wait_and_the_excess_is_still_not_executed() {
    run(
        1,
        || app(1).without_load_shedding(),
        async |cluster| {
            let clients = Clients::new(cluster);
            let writes = clients.offer(Load::hot(2.0), 12..18).await;
            println!("{writes}");
            assert!(writes.refused == 0 && writes.served_share() >= 0.4, "{writes}");
            assert!(writes.served_share() < 0.7 && writes.not_executed_share() >= 0.99, "{writes}");
            clients.check().await;
        },
    );
}

/// A checkout of the shop has this form.
#[test]
#[ignore = "slow"]
fn cheap_first_calls_admit_no_more_requests_than_the_shard_can_finish() {
    let (writes, _) = measure(1, Load { action: Action::ReadThenAdd, ledgers: 600, ..Load::hot(5.0) });
    assert!(writes.in_time_per_second() >= 160.0, "{writes}");
}

/// Each of the many queues gets a call handled in its turn, so answers take longer than with few shards.
#[test]
#[ignore = "long: 256 shards"]
fn the_default_number_of_shards_keeps_its_leaders_and_its_capacity() {
    let (writes, _) = measure(256, Load { ledgers: 2_000, ..Load::hot(3.0 * 2.0) });
    assert!(writes.served_share() >= 0.4 && writes.not_executed_share() >= 0.99, "{writes}");
}
