//! The answers of overloaded parts other than shards. All times are simulated.

use std::panic::catch_unwind;
use std::time::Duration;

use futures_util::future::join;

use super::clients::Load;
use super::parts::{Part, PartBench};

const QUICK: Duration = Duration::from_millis(5);
const SLOW: Duration = Duration::from_millis(50);

/// Prints one row of the table on the page about performance.
fn expect_row(part: Part, cost: Duration) {
    // A miss must not hide the other cells of its row.
    let is_missed = [1.3, 3.0, 10.0].map(|factor| {
        let run = || PartBench::run(1, part, cost, async |bench| bench.expect_targets(factor).await);
        catch_unwind(run).is_err()
    });
    assert_eq!(is_missed, [false; 3]);
}

macro_rules! rows {
    ($(mod $name:ident: $part:ident,)*) => {$(
        mod $name {
            use super::{Part, QUICK, SLOW, expect_row};

            #[test]
            #[ignore = "slow"]
            fn slow_calls_cost_only_the_excess() {
                expect_row(Part::$part, SLOW);
            }

            #[test]
            #[ignore = "slow"]
            fn quick_calls_cost_only_the_excess() {
                expect_row(Part::$part, QUICK);
            }
        }
    )*};
}

rows! {
    mod actor: Actor,
    mod blocking_actor: BlockingActor,
    mod transient: Transient,
    mod pool: Pool,
    mod machine: Machine,
    mod row: Row,
    mod register: Register,
    mod loader: Loader,
}

#[test]
#[ignore = "slow"]
fn a_full_queue_refuses_requests_in_time() {
    PartBench::run(1, Part::Queue, 4 * SLOW, async |bench| {
        let sends = bench.clients.offer(bench.load(4.0), 10..14).await;
        println!("{sends}");
        assert!(sends.refused > 0 && sends.not_executed_share() == 1.0, "{sends}");
        assert!(sends.in_time_per_second() >= 0.7 * bench.capacity && sends.p99_ms() < 600, "{sends}");
    });
}

#[test]
#[ignore = "slow"]
fn clients_that_retry_do_not_prolong_a_burst() {
    for part in
        [Part::Actor, Part::Transient, Part::Pool, Part::Machine, Part::Row, Part::Register, Part::Loader]
    {
        PartBench::run(1, part, SLOW, async |bench| {
            let usual = bench.clients.offer(Load { attempts: 3, ..bench.load(0.6) }, 14..19);
            let burst = bench.clients.offer(Load { attempts: 3, ..bench.load(3.0) }, 0..4);
            let (after, _) = join(usual, burst).await;
            println!("{part:?} after a burst: {after}");
            assert!(after.served_share() >= 0.95, "{after}");
        });
    }
}

/// The check of the effects fails if a request is reported as not executed after its first call.
#[test]
#[ignore = "slow"]
fn a_request_with_two_calls_is_refused_only_at_its_first() {
    PartBench::run(1, Part::TwoCalls, SLOW, async |bench| bench.expect_targets(3.0).await);
}

/// Such requests wait, and the mailbox skips those that it cannot answer before their deadlines.
#[test]
#[ignore = "slow"]
fn calls_that_cannot_be_refused_are_served_at_the_capacity() {
    PartBench::run(1, Part::JoinedCalls, SLOW, async |bench| {
        let calls = bench.clients.offer(bench.load(2.0), 11..15).await;
        println!("{calls}");
        assert!(calls.refused == 0 && calls.served_share() >= 0.4, "{calls}");
        assert_eq!(calls.in_time_per_second(), 0.0, "a refusal has shortened the queue: {calls}");
    });
}
