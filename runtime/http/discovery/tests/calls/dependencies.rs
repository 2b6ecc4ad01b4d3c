//! The rules of a policy, around futures that stand for a database.

use std::cell::Cell;
use std::future::{pending, ready};
use std::time::Duration;

use actix_web::ResponseError;
use futures_util::FutureExt;
use futures_util::future::join_all;
use synod::Node;
use synod::actor::Backoff;
use synod::error::Outcome::{NotExecuted, Unknown};
use synod::sim::{Boot, SimCluster};
use synod_discovery::calls::{
    BreakerConfig, BreakerState, CallCause, CallOptions, ClientError, Dependency, FailedCall, Failure,
    Policy, ServiceClient,
};
use synod_http::HttpError;
use tokio::time::{Instant, sleep, timeout};

use super::nodes::{metric, ms};
use crate::world::seconds;

type Attempt = Result<(), Failure<&'static str>>;
type Script = &'static [fn(&'static str) -> Failure<&'static str>];

/// A dependency needs no cluster.
fn on_plain_node(test: impl AsyncFnOnce(Node)) {
    let start = async |boot: Boot| boot.builder().start().await;
    SimCluster::run(1, &["n1"], start, async |cluster| test(cluster.node("n1").await).await);
}

fn database(node: &Node, policy: Policy) -> Dependency {
    Dependency::new(node, "db", policy).unwrap()
}

async fn succeed(db: &Dependency) -> Result<(), FailedCall<&'static str>> {
    db.call(|_| ready(Attempt::Ok(()))).await
}

async fn stall(db: &Dependency, options: CallOptions) -> FailedCall<&'static str> {
    db.call_with(options, |_| pending::<Attempt>()).await.unwrap_err()
}

async fn open_breaker(db: &Dependency) {
    while db.explain().breaker == BreakerState::Closed {
        db.call(|_| ready(Attempt::Err(Failure::unknown("reset")))).await.unwrap_err();
    }
}

#[test]
fn only_what_was_not_executed_is_repeated_unless_the_call_is_repeatable() {
    let (once, twice) = (CallOptions::new(), CallOptions::new().repeatable());
    let cases: [(_, Script, _, _); 7] = [
        (once, &[Failure::not_executed, Failure::not_executed], 3, None),
        (
            once,
            &[Failure::not_executed, Failure::not_executed, Failure::not_executed],
            3,
            Some((CallCause::Failed, NotExecuted)),
        ),
        (once, &[Failure::not_executed, Failure::unknown], 2, Some((CallCause::Failed, Unknown))),
        (once, &[Failure::from], 1, Some((CallCause::Failed, Unknown))),
        (twice, &[Failure::unknown], 2, None),
        (
            twice,
            &[Failure::unknown, Failure::not_executed, Failure::not_executed],
            3,
            Some((CallCause::Failed, Unknown)),
        ),
        (twice, &[Failure::answer], 1, Some((CallCause::Answer, Unknown))),
    ];
    on_plain_node(async |node| {
        for (case, (options, script, attempts, failure)) in cases.into_iter().enumerate() {
            let mut made = 0;
            let attempt = |_| {
                made += 1;
                ready(script.get(made - 1).map_or(Ok(()), |fail| Err(fail("no"))))
            };
            let result = database(&node, Policy::default()).call_with(options, attempt).await;
            assert_eq!(
                (made, result.err().map(|it| (it.cause, it.outcome))),
                (attempts, failure),
                "case {case}"
            );
        }
        assert_eq!(metric(&node, r#"synod_call_retries_total{callee="db",decision="made"}"#), Some(8));
        assert_eq!(metric(&node, r#"synod_calls_total{callee="db",result="failed"}"#), Some(4));
    });
}

#[test]
fn an_attempt_has_the_whole_deadline_unless_it_has_its_own_timeout() {
    let (policy, twice) = (Policy::default().backoff(Backoff::NONE), CallOptions::new().repeatable());
    let cases: [(_, _, &[u64]); 6] = [
        (policy.clone(), CallOptions::new(), &[5_000]),
        (policy.clone(), twice, &[5_000]),
        (policy.clone(), twice.deadline(seconds(3)), &[3_000]),
        (policy.clone(), twice.deadline(Duration::ZERO), &[]),
        (policy.clone().attempts(1), twice.deadline(Duration::MAX), &[5_000]),
        (policy.deadline(Duration::MAX).attempt_timeout(ms(100)), twice, &[100, 100, 100]),
    ];
    on_plain_node(async |node| {
        for (policy, options, expected) in cases {
            let (start, mut given) = (Instant::now(), Vec::new());
            let attempt = |time_left: Duration| {
                given.push(time_left.as_millis() as u64);
                pending::<Attempt>()
            };
            let error = database(&node, policy).call_with(options, attempt).await.unwrap_err();
            assert_eq!((given.as_slice(), start.elapsed()), (expected, ms(expected.iter().sum())));
            let outcome = if expected.is_empty() { NotExecuted } else { Unknown };
            assert_eq!((error.cause, error.outcome), (CallCause::Timeout, outcome));
        }
    });
}

#[test]
fn an_open_breaker_refuses_calls_and_shows_in_status_and_metrics() {
    on_plain_node(async |node| {
        open_breaker(&database(&node, Policy::default())).await;
        let db = database(&node, Policy::default());
        let error = succeed(&db).await.unwrap_err();
        assert_eq!(error.to_string(), "a call to db failed (not executed): its circuit breaker is open");
        assert_eq!(
            (error.retry_after, HttpError::from(error).status_code().as_u16()),
            (Some(seconds(1)), 503)
        );
        let problem = "the circuit breaker for db is open (too many calls failed): check that callee";
        assert_eq!(node.problems().await[0].text, problem);
        assert_eq!(node.statuses().await["calls"]["failing"][0]["callee"], "db");
        assert_eq!(node.readiness().await, Ok(()));
        let gauge = |state| metric(&node, &format!(r#"synod_call_breakers{{callee="db",state="{state}"}}"#));
        assert_eq!((gauge("open"), gauge("half_open")), (Some(1), Some(0)));

        sleep(seconds(1)).await;
        assert_eq!((node.problems().await, gauge("open"), gauge("half_open")), (vec![], Some(0), Some(1)));
        for _ in 0..3 {
            succeed(&db).await.unwrap();
        }
        assert_eq!((db.explain().breaker, gauge("half_open")), (BreakerState::Closed, Some(0)));
    });
}

#[test]
fn ordinary_answers_and_hasty_callers_do_not_open_the_breaker() {
    on_plain_node(async |node| {
        let db = database(&node, Policy::default());
        for _ in 0..50 {
            let error = db.call(|_| ready(Attempt::Err(Failure::answer("no such row")))).await.unwrap_err();
            assert_eq!((error.cause, error.error), (CallCause::Answer, Some("no such row")));
        }
        for _ in 0..100 {
            assert_eq!(stall(&db, CallOptions::new().deadline(ms(1))).await.cause, CallCause::Timeout);
        }
        join_all((0..100).map(|_| stall(&db, CallOptions::new()))).await;
        assert!(matches!(db.explain().breaker, BreakerState::Open(_)));
    });
}

#[test]
fn slow_calls_open_the_breaker_unless_the_policy_has_none() {
    let mut config = BreakerConfig::default();
    config.slow_call = Some(ms(200));
    on_plain_node(async |node| {
        let policy = Policy::default().breaker(config);
        for (policy, is_open) in [(policy.clone(), true), (policy.without_breaker(), false)] {
            let db = database(&node, policy);
            join_all((0..20).map(|_| db.call(|_| sleep(ms(200)).map(Attempt::Ok)))).await;
            assert_eq!(succeed(&db).await.is_err(), is_open);
        }
    });
}

#[test]
fn dropped_and_refused_calls_return_their_trials() {
    on_plain_node(async |node| {
        let db = database(&node, Policy::default().max_concurrent(1));
        open_breaker(&db).await;
        sleep(seconds(1)).await;
        for _ in 0..10 {
            let dropped = timeout(ms(10), stall(&db, CallOptions::new()));
            let (dropped, refused) = tokio::join!(biased; dropped, succeed(&db));
            assert_eq!((dropped.is_err(), refused.unwrap_err().cause), (true, CallCause::BulkheadFull));
        }
        for _ in 0..3 {
            succeed(&db).await.unwrap();
        }
        assert_eq!(db.explain().breaker, BreakerState::Closed);
        assert_eq!(metric(&node, r#"synod_calls_total{callee="db",result="cancelled"}"#), Some(10));
        assert_eq!(metric(&node, r#"synod_calls_in_progress{callee="db"}"#), Some(0));
    });
}

#[test]
fn a_trial_may_take_as_long_as_the_deadline() {
    on_plain_node(async |node| {
        let db = database(&node, Policy::default().deadline(seconds(60)));
        open_breaker(&db).await;
        sleep(seconds(1)).await;
        let trials = join_all((0..3).map(|_| db.call(|_| sleep(seconds(50)).map(Attempt::Ok))));
        let (_, refused) = tokio::join!(biased; trials, sleep(seconds(30)).then(|()| succeed(&db)));
        assert_eq!(
            (refused.unwrap_err().cause, db.explain().breaker),
            (CallCause::BreakerOpen, BreakerState::Closed)
        );
    });
}

#[test]
fn the_rate_limit_counts_retries_and_refusals_take_no_place() {
    on_plain_node(async |node| {
        let db = database(&node, Policy::default().rate_limit(1, seconds(1), 2).max_concurrent(1));
        let error = db.call(|_| ready(Attempt::Err(Failure::not_executed("refused")))).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "a call to db failed (not executed): the last attempt failed; attempt 2: refused"
        );
        let error = succeed(&db).await.unwrap_err();
        assert_eq!((error.cause, error.outcome), (CallCause::RateLimited, NotExecuted));
        sleep(error.retry_after.unwrap()).await;
        succeed(&db).await.unwrap();
    });
}

#[test]
fn the_budget_and_an_open_breaker_limit_a_storm_of_retries() {
    on_plain_node(async |node| {
        let attempts = Cell::new(0);
        let refuse = |_| {
            attempts.set(attempts.get() + 1);
            ready(Attempt::Err(Failure::not_executed("refused")))
        };
        let db = database(&node, Policy::default().without_breaker());
        join_all((0..1_000).map(|_| db.call(refuse))).await;
        assert_eq!(attempts.take(), 1_000 + 200 + 100);

        let db = database(&node, Policy::default());
        let (error, ()) = tokio::join!(biased; db.call(refuse), open_breaker(&db));
        assert_eq!(error.unwrap_err().attempts, 1);
    });
}

#[test]
fn a_node_has_a_limited_number_of_clients_and_labels() {
    on_plain_node(async |node| {
        let create = |name: &str| Dependency::new(&node, name, Policy::default());
        for name in ["", "a\"b", "a\\", "a\nb", &"a".repeat(257)] {
            assert_eq!(create(name).unwrap_err(), ClientError::Name);
        }
        assert_eq!(ServiceClient::new(&node, "a", Policy::default()).unwrap_err(), ClientError::NoRegistry);
        let mut held: Vec<_> = (0..1_024).map(|number| create(&format!("db{number}")).unwrap()).collect();
        assert_eq!(create("more").unwrap_err(), ClientError::TooMany(1_024));
        create("db7").unwrap();
        held.remove(7);
        create("more").unwrap();
        let metrics = node.metrics().render();
        assert_eq!((metrics.contains("\"db7\""), metrics.contains("\"more\"")), (false, true));
    });
}
