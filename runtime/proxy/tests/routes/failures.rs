//! Retries, timeouts and breakers, and a change of routes and a killed instance under load.

use std::cell::Cell;
use std::sync::Arc;

use futures_util::future::join_all;
use synod::node::TrialCopy;
use synod_testkit::eventually;
use tokio::io::AsyncWriteExt;

use super::gateway::{run, run_with};
use super::origin::{Answer, begin, request};

fn route(name: &str, rules: &str) -> String {
    let to = if rules.contains("to = ") { "" } else { "to.service = 'api'" };
    format!("[[route]]\nname = '{name}'\npath = '/{name}'\n{to}\n{rules}\n")
}

#[test]
#[ignore = "slow"]
fn no_repeatable_request_fails_while_an_instance_is_killed_and_routes_change() {
    run(async |gateway| {
        let (one, two) = (gateway.origin("api", "one").await, gateway.origin("api", "two").await);
        let three = gateway.origin("api", "three").await;
        let version = |number: usize| {
            let to = [
                "to = { service = 'api' }",
                "to = [{ service = 'api' }, { service = 'api', tags = ['two'] }]",
            ];
            route("a", &format!("{}\nbalancer = 'round_robin'\nrewrite = '/{number}'", to[number % 2]))
        };
        gateway.apply(&version(0)).await;
        let (done, newest, is_over) = (Cell::new(0), Cell::new(0), Cell::new(false));
        let client = async |method: &str| {
            while !is_over.get() {
                let in_force = newest.get();
                let answer = request(gateway.address, &format!("{method} /a"), &[], "body").await;
                assert_eq!((answer.status, &answer.json["length"]), (200, &4.into()), "{answer:?}");
                assert!(answer.json["uri"].as_str().unwrap()[1..].parse::<usize>().unwrap() >= in_force);
                done.set(done.get() + 1);
            }
        };
        let faults = async {
            for number in 1..=10 {
                let before = done.get();
                eventually("more requests are answered", async || done.get() >= before + 60).await;
                if number == 4 {
                    // If it goes to this instance, it is inside when that dies.
                    let held = gateway.send("GET /a", &["x-one: hang"]);
                    let kill = async {
                        let before = one.requests();
                        eventually("the instance gets requests", async || one.requests() > before + 8).await;
                        one.kill();
                    };
                    assert_eq!(tokio::join!(held, kill).0.status, 200);
                }
                gateway.apply(&version(number)).await;
                newest.set(number);
            }
            is_over.set(true);
        };
        tokio::join!(join_all(["GET", "PUT", "DELETE", "GET", "PUT", "GET"].map(&client)), faults);
        assert!(two.requests() > 0 && three.requests() > 0);
        assert!(gateway.metric(r#"synod_call_retries_total{callee="api",decision="made"}"#) > Some(0));
    });
}

#[test]
fn a_request_is_repeated_only_if_that_is_safe() {
    run(async |gateway| {
        let origin = gateway.origin("api", "one").await;
        gateway.apply(&(route("a", "breaker = false") + &route("b", "repeatable = true\nretries = 1"))).await;
        let large = "x".repeat(100_000);
        for (line, header, body, error, attempts) in [
            ("POST /a", "x-one: close", "", "502 connection_lost unknown", 1),
            ("GET /a", "x-one: close", "", "502 connection_lost unknown", 3),
            ("POST /b", "x-one: close", "", "502 connection_lost unknown", 2),
            ("POST /a", "x-one: 503", "", "503 - -", 1),
            ("GET /a", "x-one: 503", "", "503 - -", 3),
            ("GET /a", "x-one: 500", "", "500 - -", 1),
            ("PUT /a", "x-one: 503", &large, "503 - -", 1),
        ] {
            let before = origin.requests();
            let answer = request(gateway.address, line, &[header], body).await;
            assert_eq!(
                (answer.error().as_str(), origin.requests() - before),
                (error, attempts),
                "{line} {header}"
            );
        }
    });
}

#[test]
fn a_refusal_of_the_second_attempt_does_not_deny_the_first() {
    run(async |gateway| {
        let origins = [gateway.origin("api", "one").await, gateway.origin("api", "two").await];
        gateway.apply(&route("a", "retries = 1\nbreaker = false\nbalancer = 'round_robin'")).await;
        let refused = gateway.send("PUT /a", &["x-one: refuse", "x-two: refuse"]).await;
        assert_eq!(refused.error(), "503 busy not_executed");
        assert_eq!(origins.each_ref().map(|origin| origin.requests()), [1, 1]);
        // In one of the two requests, the instance that refuses is the second.
        let mut errors = Vec::new();
        for headers in [["x-one: close", "x-two: refuse"], ["x-one: refuse", "x-two: close"]] {
            errors.push(gateway.send("PUT /a", &headers).await.error());
        }
        assert!(errors.iter().all(|error| error.ends_with("unknown")), "{errors:?}");
        assert!(errors.iter().any(|error| error == "503 busy unknown"), "{errors:?}");
    });
}

#[test]
fn errors_say_what_happened_and_a_dead_canary_gets_no_request() {
    run(async |gateway| {
        let (origin, dead) = (gateway.origin("api", "one").await, gateway.origin("dead", "two").await);
        dead.kill();
        eventually("the port is closed", async || {
            tokio::net::TcpStream::connect(dead.address).await.is_err()
        })
        .await;
        let routes = [
            route("nobody", "to = { service = 'nobody' }"),
            route(
                "dead",
                "to = { service = 'dead' }\nretries = 0\nbreaker = { failures = 2, open_for = '1h' }",
            ),
            route("slow", "timeout = '200ms'"),
            route("full", "max_concurrent = 1"),
            route(
                "canary",
                "retries = 0\nto = [{ service = 'dead', weight = 99 }, { service = 'nobody' }, { service = 'api' }]",
            ),
        ];
        gateway.apply(&routes.concat()).await;
        let held = begin(gateway.address, "POST /full", &["x-one: hang"], 0).await;
        eventually("the request arrives", async || origin.requests() == 1).await;
        for (line, error) in [
            ("POST /full", "503 max_concurrent not_executed"),
            ("POST /nobody", "503 no_instance not_executed"),
            ("POST /dead", "502 connect_failed not_executed"),
            ("POST /dead", "502 connect_failed not_executed"),
            ("POST /dead", "503 breaker_open not_executed"),
            ("POST /slow", "504 timeout unknown"),
        ] {
            assert_eq!(gateway.send(line, &["x-one: hang"]).await.error(), error, "{line}");
        }
        drop(held);
        let left = r#"synod_proxy_errors_total{route="full",cause="client_left"}"#;
        eventually("the error is counted", async || gateway.metric(left) == Some(1)).await;
        assert_eq!(gateway.send("POST /full", &[]).await.status, 200);

        gateway.apply(&format!("# changed\n{}", routes.concat())).await;
        let open = gateway.send("GET /dead", &[]).await;
        assert!(open.json["cause"] == "breaker_open" && open.header("retry-after").is_some(), "{open:?}");
        for _ in 0..30 {
            assert_eq!(gateway.post("/canary", &[], "order").await.json["origin"], "one");
        }
        assert_eq!(gateway.send("POST /canary", &["x-one: 500"]).await.status, 500);
        let counted = |target: &str, class: &str| {
            let labels = format!(r#"route="canary",target="service {target}",status="{class}""#);
            gateway.metric(&format!("synod_proxy_target_requests_total{{{labels}}}"))
        };
        assert_eq!(
            [counted("api", "2xx"), counted("api", "5xx"), counted("dead", "2xx")],
            [30, 1, 0].map(Some)
        );
        let fixed = format!("to = [{{ service = 'api' }}, {{ addresses = ['{}'] }}]", origin.address);
        gateway.apply(&route("canary", &fixed)).await;
        assert!(gateway.node.metrics().render().contains(r#"target="addresses 2""#));
        gateway
            .apply(&route("canary", r#"to = [{ service = 'api' }, { service = 'api', tags = ['"'] }]"#))
            .await;
        assert_eq!(
            [counted("api", "2xx"), counted("api [_]", "2xx"), counted("dead", "2xx")],
            [Some(30), Some(0), None]
        );
    });
}

#[test]
fn a_slow_or_broken_upload_counts_against_no_instance() {
    run(async |gateway| {
        let origin = gateway.origin("api", "one").await;
        gateway
            .apply(
                &(route("a", "timeout = '1s'\nbreaker.failures = 1") + &route("clock", "timeout = '1200ms'")),
            )
            .await;
        let mut slow = begin(gateway.address, "POST /a", &[], 100_000).await;
        slow.write_all(b"x").await.unwrap();
        eventually("the upload arrives", async || origin.requests() == 1).await;
        assert_eq!(gateway.send("POST /clock", &["x-one: hang"]).await.status, 504);
        slow.write_all(&[b'x'; 99_999]).await.unwrap();
        assert_eq!(Answer::read(slow).await.json["length"], 100_000);

        let mut broken = tokio::net::TcpStream::connect(gateway.address).await.unwrap();
        broken
            .write_all(b"POST /a HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n")
            .await
            .unwrap();
        eventually("the upload arrives", async || origin.requests() == 3).await;
        broken.write_all(b"no chunk\r\n").await.unwrap();
        assert_eq!(Answer::read(broken).await.status, 400);
        assert_eq!(gateway.send("POST /a", &[]).await.status, 200);
    });
}

#[test]
fn a_stalled_upload_opens_no_breaker() {
    run_with("workers = 1\nbody_timeout_ms = 300", &["a"], async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        gateway.apply(&route("a", "breaker = { failures = 1, open_for = '1h' }")).await;
        let mut stalled = begin(gateway.address, "POST /a", &[], 100_000).await;
        stalled.write_all(b"x").await.unwrap();
        assert_eq!(Answer::read(stalled).await.error(), "408 slow_body unknown");
        assert_eq!(gateway.send("POST /a", &[]).await.status, 200);
    });
}

#[test]
fn a_pooled_connection_that_breaks_repeats_only_what_the_route_allows() {
    run_with("workers = 1", &["a"], async |gateway| {
        let origin = gateway.origin("api", "one").await;
        gateway.apply(&(route("a", "repeatable = false") + &route("b", "retries = 0"))).await;
        for line in ["GET /a", "GET /b"] {
            assert_eq!(gateway.send(line, &[]).await.status, 200);
            let before = origin.requests();
            assert_eq!(gateway.send(line, &["x-one: close"]).await.error(), "502 connection_lost unknown");
            assert_eq!(origin.requests() - before, 1, "{line}");
        }
    });
}

#[test]
fn a_failing_page_closes_no_other_route_and_by_default_not_its_own() {
    run(async |gateway| {
        let (_origin, strict) =
            (gateway.origin("api", "one").await, "breaker = { failures = 2, open_for = '1h' }");
        gateway.apply(&[route("a", strict), route("b", strict), route("c", "")].concat()).await;
        for line in ["POST /a", "POST /c"].repeat(30) {
            assert_eq!(gateway.send(line, &["x-one: 503"]).await.status, 503);
        }
        for (line, status) in [("GET /a", 503), ("GET /b", 200), ("GET /c", 200)] {
            assert_eq!(gateway.send(line, &[]).await.status, status, "{line}");
        }
    });
}

#[test]
fn an_instance_that_answers_500_is_ejected_and_a_busy_one_keeps_its_key() {
    run(async |gateway| {
        let (one, two) = (gateway.origin("api", "one").await, gateway.origin("api", "two").await);
        gateway.apply(&(route("a", "balancer = 'round_robin'") + &route("b", "key = '{address}'"))).await;
        let _held =
            join_all((0..10).map(|_| begin(gateway.address, "GET /b", &["x-one: hang", "x-two: hang"], 0)))
                .await;
        eventually("the requests arrive", async || one.requests() + two.requests() == 10).await;
        assert_eq!(one.requests().min(two.requests()), 0);
        for _ in 0..12 {
            gateway.send("GET /a", &["x-one: 500"]).await;
        }
        assert_eq!(gateway.metric(r#"synod_call_ejected_instances{callee="api"}"#), Some(1));
    });
}

#[test]
fn a_copy_for_trying_calls_no_fixed_address() {
    run(async |gateway| {
        let origin = gateway.origin("api", "one").await;
        gateway.node.add_service(Arc::<TrialCopy>::default());
        let fixed = format!("to = {{ addresses = ['{}'] }}", origin.address);
        gateway.apply(&(route("fixed", &fixed) + &route("own", ""))).await;
        for _ in 0..2 {
            assert_eq!(gateway.post("/fixed", &[], "order").await.json["cause"], "trial_copy");
        }
        assert_eq!(origin.requests(), 0);
        assert_eq!(gateway.post("/own", &[], "order").await.json["origin"], "one");
    });
}
