//! A limit holds for the whole cluster, and loses no permit.

use std::future::{pending, ready};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use synod::prelude::*;
use synod::services::entities::WorkflowStatus;
use tokio::time::{Instant, timeout};

use super::provider::{BANK, HANGS, LONGEST, Service, assert_paid, cancel, with_shop};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{ALL, NAMES};

const CALLS_MAX: usize = 1_024;

#[test]
#[ignore = "medium"]
fn workflows_and_routes_of_all_nodes_share_the_permits() {
    with_shop(1, CALLS_MAX, async |shop| {
        let mut workflows = Vec::new();
        for tenant in ["acme", "bolt", "core"] {
            workflows.extend(shop.charge_many(tenant, 12, Service::Bank, 200).await);
        }
        let route = async |name| {
            let node = shop.world.node(name);
            BANK.call(&node, "acme", shop.provider.serve("acme:route", "", &node, 200).unit_error()).await
        };
        assert_eq!(join_all(ALL.repeat(5).into_iter().map(route)).await, vec![Ok(Ok(())); 20]);
        assert_paid(&workflows).await;
        assert_eq!(
            (shop.provider.peak("acme"), shop.provider.peak(""), shop.provider.of("").len()),
            (3, 5, 56)
        );
    });
}

#[test]
#[ignore = "medium"]
fn a_rate_is_reached_and_not_exceeded() {
    with_shop(1, CALLS_MAX, async |shop| {
        assert_paid(&shop.charge_many("acme", 600, Service::Mail, 5).await).await;
        let begins: Vec<_> = shop.provider.of("").iter().map(|it| it.began).collect();
        assert!(begins.windows(103).all(|it| it[102] - it[0] >= Duration::from_secs(1)));
        assert!(begins[599] - begins[0] < Duration::from_millis(6_300), "{:?}", begins[599] - begins[0]);
    });
}

#[test]
#[ignore = "medium"]
fn a_rolling_deploy_keeps_the_limit_and_repeats_no_call() {
    with_shop(1, CALLS_MAX, async |shop| {
        let workflows = shop.charge_many("acme", 45, Service::Bank, 2_000).await;
        for name in NAMES {
            seconds(3).await;
            shop.deploy(name).await;
        }
        assert_paid(&workflows).await;
        let requests = shop.provider.of("");
        assert_eq!((shop.provider.peak(""), requests.len()), (3, 45));
        let pause = requests.windows(2).map(|it| it[1].began - it[0].began).max().unwrap();
        assert!(pause < LONGEST + Duration::from_secs(2), "a gate has waited as after a crash: {pause:?}");
    });
}

#[test]
#[ignore = "medium"]
fn the_calls_of_a_killed_node_count_and_are_repeated_with_their_keys() {
    for has_gate in [true, false] {
        with_shop(1, CALLS_MAX, async |shop| {
            if !has_gate {
                BANK.call(&shop.world.node("writer"), "first", ready(()).unit_error())
                    .await
                    .unwrap()
                    .unwrap();
            }
            let workflows = shop.charge_many("acme", 6, Service::Bank, 3_900).await;
            seconds(1).await;
            let first = shop.provider.of("")[0].clone();
            shop.world.kill(&first.node);
            assert_paid(&workflows).await;
            assert_eq!((shop.provider.peak(""), shop.provider.of("").len()), (3, 9));
            assert!(shop.provider.of(&first.order).iter().map(|it| &it.key).eq([&first.key; 2]));
        });
    }
}

#[test]
#[ignore = "medium"]
fn the_next_gate_counts_a_call_that_a_stop_has_cut_off() {
    with_shop(1, CALLS_MAX, async |shop| {
        let workflows = shop.charge_many("acme", 6, Service::Bank, 3_900).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
        let host = shop.provider.of("")[0].node.clone();
        shop.world.node(&host).shutdown(Duration::from_secs(1)).await;
        assert_paid(&workflows).await;
        assert_eq!((shop.provider.peak(""), shop.provider.of("").len()), (3, 9));
    });
}

#[test]
#[ignore = "medium"]
fn a_cancel_ends_the_wait_also_on_the_next_host() {
    with_shop(1, CALLS_MAX, async |shop| {
        let node = shop.world.node("writer");
        let hold = || BANK.call(&node, "acme", pending::<()>().unit_error());
        let test = async {
            seconds(1).await;
            let waiting = shop.charge_many("acme", 3, Service::Bank, 10).await;
            assert_eq!(cancel(&waiting[0]).await, Outcome::NotExecuted);
            seconds(4).await;
            assert_eq!(shop.functions(), 0);
            assert_eq!(cancel(&waiting[1]).await, Outcome::NotExecuted);
            shop.world.restart(None).await;
            seconds(5).await;
            assert_eq!(cancel(&waiting[2]).await, Outcome::NotExecuted);
        };
        tokio::select! {
            biased;
            ended = join_all([hold(), hold(), hold()]) => panic!("{ended:?}"),
            () = test => assert!(shop.provider.of("").is_empty()),
        }
    });
}

#[test]
#[ignore = "medium"]
fn a_call_that_was_queued_and_has_begun_is_not_reported_as_not_executed() {
    with_shop(1, CALLS_MAX, async |shop| {
        shop.charge_many("acme", 3, Service::Bank, 3_000).await;
        let queued = shop.charge("acme:queued", Service::Bank, 3_000).await;
        while shop.provider.of("acme:queued").is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        shop.world.restart(None).await;
        queued.cancel().await.unwrap();
        assert_paid(&[queued]).await;
    });
}

#[test]
#[ignore = "medium"]
fn an_interrupted_erased_or_dropped_call_counts_as_the_longest_one() {
    with_shop(1, CALLS_MAX, async |shop| {
        let (node, began) = (shop.world.node("writer"), Instant::now());
        let running = shop.charge_many("acme", 2, Service::InterruptibleBank, HANGS).await;
        let dropped = timeout(Duration::from_secs(1), BANK.call(&node, "acme", pending::<()>().unit_error()));
        assert!(dropped.await.is_err());
        assert_eq!(cancel(&running[0]).await, Outcome::Unknown);
        shop.order("acme:1").erase().await.unwrap();
        let busy = BANK.call_within(&node, "acme", Duration::from_secs(1), ready(()).unit_error()).await;
        assert_eq!(busy, Err(LimitError::Busy("bank")));
        assert_paid(&shop.charge_many("acme:later", 3, Service::Bank, 1_000).await).await;
        assert!(shop.provider.of("acme:later").iter().all(|it| it.began >= began + LONGEST));
        assert_eq!(shop.provider.peak("acme:later"), 3);
    });
}

#[test]
#[ignore = "medium"]
fn a_call_whose_connection_breaks_counts_as_the_longest_one() {
    with_shop(1, CALLS_MAX, async |shop| {
        shop.charge_many("acme", 6, Service::UnreliableBank, 3_000).await;
        seconds(10).await;
        assert_eq!((shop.provider.peak(""), shop.provider.of("").len()), (3, 6));
    });
}

#[test]
#[ignore = "medium"]
fn an_erased_waiter_takes_no_permit() {
    with_shop(1, CALLS_MAX, async |shop| {
        let workflows = shop.charge_many("acme", 9, Service::Bank, 4_000).await;
        seconds(3).await;
        for n in 3..6 {
            shop.order(&format!("acme:{n}")).erase().await.unwrap();
        }
        assert_paid(&workflows[6..]).await;
        let requests = shop.provider.of("");
        assert_eq!(requests.len(), 6);
        assert!(requests[5].began - requests[0].ends < Duration::from_millis(500));
    });
}

#[test]
#[ignore = "medium"]
fn stalled_calls_of_a_stream_keep_the_limit_and_free_it_when_they_end() {
    with_shop(1, CALLS_MAX, async |shop| {
        let workflow = shop.order("acme:1").charge_all(30).start("w").await.unwrap();
        assert_eq!(workflow.status(2 * LONGEST).await, Ok(WorkflowStatus::Done(())));
        assert_eq!((shop.provider.peak(""), shop.provider.of("").len()), (3, 30));
    });
}

#[test]
#[ignore = "medium"]
fn a_parked_call_that_has_lost_a_race_keeps_its_place() {
    with_shop(1, CALLS_MAX, async |shop| {
        shop.charge_many("acme:first", 3, Service::Bank, 4_000).await;
        shop.order("acme:again").charge_again().start("w").await.unwrap();
        seconds(1).await;
        assert_paid(&shop.charge_many("acme:later", 12, Service::Bank, 500).await).await;
        assert!(shop.provider.of("")[3..6].iter().any(|it| it.order == "acme:again"));
    });
}

#[test]
#[ignore = "medium"]
fn the_waiters_of_a_limit_do_not_fill_the_host() {
    with_shop(1, 5, async |shop| {
        for n in 0..5 {
            shop.order(&format!("acme:hook {n}")).notify(7_000, false).start("w").await.unwrap();
        }
        shop.charge_many("acme:backlog", 100, Service::Bank, 3_000).await;
        seconds(12).await;
        for n in 0..2 {
            shop.order(&format!("acme:later {n}")).notify(3_000, false).start("w").await.unwrap();
        }
        seconds(1).await;
        assert_eq!((shop.provider.peak("acme:later"), shop.provider.peak("acme:backlog")), (2, 3));
    });
}

#[test]
#[ignore = "medium"]
fn two_limits_with_one_name_pause_the_workflow() {
    with_shop(1, CALLS_MAX, async |shop| {
        assert_paid(&[shop.charge("acme:1", Service::Bank, 10).await]).await;
        let workflow = shop.charge("acme:2", Service::Impostor, 10).await;
        assert_eq!(workflow.status(Duration::from_secs(3)).await, Ok(WorkflowStatus::Paused));
        let problems = shop.problems().await.concat();
        assert!(problems.contains("paused") && problems.contains("acme:2"), "{problems}");
    });
}

#[test]
#[ignore = "medium"]
fn a_failed_request_of_a_route_keeps_its_permit() {
    with_shop(1, CALLS_MAX, async |shop| {
        let (node, began) = (shop.world.node("writer"), Instant::now());
        for _ in 0..3 {
            assert_eq!(BANK.call(&node, "acme", ready(Err::<(), _>("reset"))).await, Ok(Err("reset")));
        }
        assert_paid(&shop.charge_many("acme", 1, Service::Bank, 10).await).await;
        assert!(shop.provider.of("acme")[0].began >= began + LONGEST);
    });
}
