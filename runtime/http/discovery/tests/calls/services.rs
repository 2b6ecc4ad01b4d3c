//! Which instances a client of a service calls, as the registry changes.

use std::collections::BTreeSet;
use std::future::{pending, ready};

use futures_util::future::join_all;
use synod::Node;
use synod::error::Outcome;
use synod_discovery::calls::{
    BalancerConfig, BreakerConfig, BreakerState, CallCause, CallOptions, CallTarget, FailedCall, Failure,
    Policy, ServiceClient, Standing, Strategy,
};
use synod_discovery::registry::{Check, Health, Instance, Registry};
use tokio::time::sleep;

use super::nodes::{metric, ms, on_one_node, start, stock};
use crate::world::{VOTERS, run, seconds};

type Attempt = Result<String, Failure<&'static str>>;

fn in_turn() -> Policy {
    Policy::default().balancer(BalancerConfig::new(Strategy::RoundRobin))
}

fn client(node: &Node, policy: Policy) -> ServiceClient {
    ServiceClient::new(node, "stock", policy).unwrap()
}

async fn register(registry: &Registry, instances: impl IntoIterator<Item = Instance>) {
    for instance in instances {
        registry.register(instance).await.unwrap();
    }
}

/// The id of the instance that answered. Those in `dead` refuse.
async fn call(
    stock: &ServiceClient,
    options: CallOptions,
    dead: &str,
) -> Result<String, FailedCall<&'static str>> {
    let attempt = |to: CallTarget| {
        let id = to.instance().id.clone();
        ready(if dead.contains(&id) { Err(Failure::not_executed("refused")) } else { Ok(id) })
    };
    stock.call_with(options, attempt).await
}

/// The ids that answer a hundred calls, joined.
async fn answering(stock: &ServiceClient, dead: &str) -> String {
    let mut ids = BTreeSet::new();
    for _ in 0..100 {
        ids.insert(call(stock, CallOptions::new(), dead).await.unwrap());
    }
    ids.into_iter().collect()
}

async fn refusal(stock: &ServiceClient) -> CallCause {
    let error = call(stock, CallOptions::new(), "").await.unwrap_err();
    assert_eq!((error.outcome, error.attempts), (Outcome::NotExecuted, 0));
    error.cause
}

fn checked(id: &str, health: Health) -> Instance {
    stock(id).check(Check::ttl(seconds(3_600)).id(id).initially(health))
}

#[test]
fn calls_follow_the_registry_at_once_and_errors_say_why_there_is_no_instance() {
    on_one_node(async |node, registry| {
        let (all, tagged) = (client(&node, in_turn()), client(&node, in_turn().tag("v2").tag("ssd")));
        assert_eq!(refusal(&all).await, CallCause::NoInstance);
        register(&registry, [Instance::new("stock", "x")]).await;
        assert_eq!(refusal(&all).await, CallCause::NoMatch);
        register(&registry, [stock("a"), stock("b").tag("v2"), stock("c").tag("v2").tag("ssd")]).await;
        assert_eq!([answering(&all, "").await, answering(&tagged, "").await], ["abc", "c"]);

        registry.set_maintenance("c", Some("new disk")).await.unwrap();
        registry.deregister("a").await.unwrap();
        assert_eq!(
            (answering(&all, "").await.as_str(), refusal(&tagged).await),
            ("b", CallCause::Maintenance)
        );
        registry.set_maintenance("c", None).await.unwrap();
        assert_eq!(answering(&tagged, "").await, "c");
        for id in ["b", "c", "x"] {
            registry.deregister(id).await.unwrap();
        }
        assert_eq!(refusal(&all).await, CallCause::NoInstance);
    });
}

/// Nacos pushed empty lists when heartbeats were lost (its issues 1873 and 7697).
#[test]
fn when_all_checks_fail_calls_go_on_for_a_while_to_instances_that_were_healthy() {
    on_one_node(async |node, registry| {
        register(&registry, ["a", "b", "c"].map(|id| checked(id, Health::Passing))).await;
        register(&registry, [checked("n", Health::Critical)]).await;
        let (stock, strict) = (client(&node, in_turn()), client(&node, in_turn().keep_last_list(ms(0))));
        registry.set_maintenance("c", Some("new disk")).await.unwrap();
        for (id, rest) in [("a", "b"), ("b", "ab")] {
            registry.heartbeat(id, Health::Critical, "").await.unwrap();
            sleep(ms(500)).await;
            assert_eq!(answering(&stock, "").await, rest);
        }
        assert_eq!(refusal(&strict).await, CallCause::AllUnhealthy);
        let standings: Vec<_> = stock.explain().instances.iter().map(|it| it.standing).collect();
        assert_eq!(
            standings,
            [Standing::LastResort, Standing::LastResort, Standing::Maintenance, Standing::Unhealthy]
        );
        register(&registry, [checked("b", Health::Critical).at("new.test", 80)]).await;
        assert_eq!(answering(&stock, "").await, "a");
        while stock.explain().breaker == BreakerState::Closed {
            assert_eq!(
                call(&stock, CallOptions::new(), "ab").await.unwrap_err().cause,
                CallCause::AllUnhealthy
            );
        }
        assert_eq!(refusal(&stock).await, CallCause::AllUnhealthy);

        sleep(seconds(30)).await;
        assert_eq!(refusal(&stock).await, CallCause::AllUnhealthy);
        registry.heartbeat("n", Health::Warning, "").await.unwrap();
        sleep(ms(500)).await;
        assert_eq!(answering(&stock, "").await, "n");
    });
}

#[test]
fn a_key_stays_with_its_instance_and_a_retry_goes_to_another() {
    on_one_node(async |node, registry| {
        register(&registry, ["a", "b", "c"].map(stock)).await;
        let mut owners = BTreeSet::new();
        for key in 0..20 {
            let options = CallOptions::new().key(format!("cart-{key}"));
            let [one, other] = [2, 100 + key]
                .map(|limit| client(&node, Policy::default().attempts(2).max_concurrent(limit)));
            let owner = call(&one, options, "").await.unwrap();
            assert_eq!(call(&other, options, "").await.unwrap(), owner);
            assert_ne!(call(&other, options, &owner).await.unwrap(), owner);
            // Clients with different policies share nothing.
            for (limit, well) in (1_000 + 3 * key..).zip(["a", "b", "c"]) {
                let fresh = client(&node, Policy::default().max_concurrent(limit));
                assert_eq!(call(&fresh, options, &"abc".replace(well, "")).await.unwrap(), well);
            }
            owners.insert(owner);
        }
        assert_eq!(owners.len(), 3);
    });
}

#[test]
fn a_client_explains_an_ejection_which_a_new_address_ends() {
    on_one_node(async |node, registry| {
        register(&registry, ["a", "b"].map(stock)).await;
        let client = client(&node, in_turn());
        assert_eq!(answering(&client, "a").await, "b");
        register(&registry, [stock("a").tag("new"), checked("c", Health::Critical)]).await;
        let explanation = client.explain().to_string();
        let lines: Vec<_> = explanation.lines().collect();
        assert_eq!(lines[0], "stock: breaker closed, 0 calls in progress, 115 retries left");
        assert_eq!(
            lines[1],
            "  a: ejected for 10s (its last calls all failed); 5 calls, 5 failed; last choice: next in turn"
        );
        assert_eq!(lines[3], "  c: unhealthy; 0 calls, 0 failed");
        let ejected = || metric(&node, r#"synod_call_ejected_instances{callee="stock"}"#);
        assert_eq!(
            (ejected(), &node.statuses().await["calls"]["failing"][0]["ejected"]),
            (Some(1), &1.into())
        );

        register(&registry, [stock("b").at("b.test", 81)]).await;
        assert_eq!((answering(&client, "").await.as_str(), ejected()), ("b", Some(1)));
        register(&registry, [stock("a").at("::1", 81)]).await;
        assert_eq!((answering(&client, "").await.as_str(), ejected()), ("ab", Some(0)));
        registry.deregister("b").await.unwrap();
        assert_eq!(client.call(|to| ready(Attempt::Ok(to.to_string()))).await.unwrap(), "[::1]:81");
    });
}

#[test]
fn calls_that_time_out_together_at_one_instance_leave_the_breaker_closed() {
    on_one_node(async |node, registry| {
        register(&registry, ["a", "b"].map(stock)).await;
        let stock = client(&node, in_turn().breaker(BreakerConfig::default()));
        let attempt = async |to: CallTarget| match to.address() {
            "a.test" => pending().await,
            _ => Attempt::Ok(String::new()),
        };
        let results = join_all((0..200).map(|_| stock.call(attempt))).await;
        assert_eq!(results.iter().filter(|result| result.is_err()).count(), 100);
        assert_eq!(answering(&stock, "").await, "b");
    });
}

#[test]
fn a_streamed_answer_holds_its_place_and_a_dropped_call_leaves_its_instance() {
    on_one_node(async |node, registry| {
        register(&registry, ["a", "b"].map(stock)).await;
        let policy = Policy::default().balancer(BalancerConfig::new(Strategy::LeastConnections));
        let stock = client(&node, policy.max_concurrent(1));
        let spawned = stock.clone();
        let stream = async move {
            spawned.call_streaming(CallOptions::new(), |_| ready(Attempt::Ok(String::new()))).await
        };
        let (_, slot) = tokio::spawn(stream).await.unwrap().unwrap();
        assert_eq!(refusal(&stock).await, CallCause::BulkheadFull);
        drop(slot);
        tokio::time::timeout(ms(1), stock.call(|_| pending::<Attempt>())).await.unwrap_err();
        assert_eq!(answering(&stock, "").await, "ab");
    });
}

#[test]
fn a_restarted_node_waits_for_the_registry_and_does_not_take_it_for_empty() {
    run(1, &VOTERS, start, async |cluster| {
        register(&Registry::of(&cluster.node("a").await).unwrap(), [stock("a")]).await;
        cluster.partition(&["c"]);
        cluster.restart("c");
        let stock = client(&cluster.node("c").await, Policy::default().deadline(seconds(60)));
        let error = call(&stock, CallOptions::new().deadline(seconds(1)), "").await.unwrap_err();
        assert_eq!((error.cause, error.outcome), (CallCause::NotSynced, Outcome::NotExecuted));
        cluster.heal();
        assert_eq!(call(&stock, CallOptions::new(), "").await.unwrap(), "a");
    });
}

#[test]
fn calls_stay_in_the_zone_of_their_node_until_its_instances_fail() {
    on_one_node(async |node, registry| {
        let client = client(&node, in_turn());
        register(&registry, [stock("e").zone("zone-e"), stock("w").zone("zone-a")]).await;
        assert_eq!(answering(&client, "").await, "w");
        assert_eq!(client.explain().instances[0].standing, Standing::OtherZone);
        register(&registry, ["x", "y"].map(|id| checked(id, Health::Critical).zone("zone-a"))).await;
        assert_eq!(answering(&client, "").await, "ew");
        registry.deregister("y").await.unwrap();
        assert_eq!([answering(&client, "").await, answering(&client, "w").await], ["w", "e"]);
    });
}

#[test]
fn least_connections_counts_a_stream_until_it_ends() {
    on_one_node(async |node, registry| {
        register(&registry, [stock("a"), stock("b").tag("long".repeat(500))]).await;
        let stock =
            client(&node, Policy::default().balancer(BalancerConfig::new(Strategy::LeastConnections)));
        let attempt = |to: CallTarget| ready(Attempt::Ok(to.instance().id.clone()));
        let mut open = Vec::new();
        for _ in 0..2 {
            while open.len() < 40 {
                open.push(stock.call_streaming(CallOptions::new(), attempt).await.unwrap());
            }
            open.retain(|(id, _)| id == "a");
            assert_eq!(open.len(), 20);
        }
    });
}

#[test]
fn quick_refusals_attract_no_calls_and_a_failing_request_stops_no_other() {
    on_one_node(async |node, registry| {
        register(&registry, ["a", "b", "c"].map(stock)).await;
        let (stock, mut refused) = (client(&node, Policy::default()), 0);
        let attempt = async |to: CallTarget| {
            if to.instance().id == "a" {
                return Err(Failure::answer("not found"));
            }
            sleep(ms(50)).await;
            Ok(())
        };
        for _ in 0..200 {
            refused += u32::from(stock.call(attempt).await.is_err());
        }
        assert!(refused < 90, "{refused}");
        for _ in 0..30 {
            join_all((0..30).map(|_| stock.call(|_| ready(Attempt::Err(Failure::unknown("503")))))).await;
            call(&stock, CallOptions::new(), "").await.unwrap();
            sleep(ms(100)).await;
        }
    });
}

#[test]
fn a_closed_cluster_keeps_its_instances_and_follows_their_health() {
    on_one_node(async |node, registry| {
        register(&registry, [checked("a", Health::Critical)]).await;
        node.cluster().unwrap().close_for_writes().await.unwrap();
        for error in [
            registry.register(stock("b")).await.unwrap_err(),
            registry.set_maintenance("a", Some("repair")).await.unwrap_err(),
            registry.deregister("a").await.unwrap_err(),
        ] {
            assert!(
                error.outcome() == Outcome::NotExecuted && error.to_string().contains("closed"),
                "{error}"
            );
        }
        registry.heartbeat("a", Health::Passing, "").await.unwrap();
        sleep(seconds(1)).await;
        assert_eq!(answering(&client(&node, in_turn()), "").await, "a");
    });
}
