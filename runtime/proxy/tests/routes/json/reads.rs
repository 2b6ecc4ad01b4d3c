//! A read changes nothing, and stores no answer.

use super::program::{LOOSE, STRICT, TARGETS, serve, target_of};

#[test]
fn a_token_that_may_only_read_never_writes() {
    serve(LOOSE, async |gateway| {
        let (reader, writer) = ("authorization: Bearer reader", "authorization: Bearer ann");
        for target in TARGETS {
            let route = |method| {
                format!(
                    "route = [{{ name = 'private', path = '/', auth = 'token', to = {{ {} }} }}]",
                    target_of(target, method)
                )
            };
            gateway.apply(&route("Bump")).await;
            for line in ["POST /", "GET /", "HEAD /", "OPTIONS /", "TRACE /"] {
                for headers in [&[reader][..], &[reader, "idempotency-key: k"]] {
                    assert_eq!(gateway.send(line, headers).await.status, 403, "{target} {line}");
                }
            }
            assert_eq!(gateway.send("GET /", &[writer]).await.json, 1, "{target}");
            gateway.apply(&route("Peek")).await;
            assert_eq!(gateway.send("GET /", &[reader]).await.json, 1, "{target}");
        }
    });
}

#[test]
fn no_safe_method_of_a_strict_route_writes() {
    serve(STRICT, async |gateway| {
        for target in TARGETS {
            let refused = gateway.send(&format!("GET /{target}/Bump"), &[]).await;
            assert_eq!(refused.error(), "502 not_read_only not_executed");
            assert_eq!(gateway.post(&format!("/{target}/Bump"), &[], "").await.json, 1);
            assert_eq!(gateway.send(&format!("GET /{target}/Count"), &[]).await.json, 1);
        }
    });
}

#[test]
fn a_key_keeps_no_answer_of_a_read() {
    serve(LOOSE, async |gateway| {
        for (line, is_kept) in [
            ("GET /shelf/Peek", false),
            ("POST /shelf/Count", false),
            ("GET /shelf/Bump", true),
            ("POST /shelf/Peek", true),
        ] {
            let key = format!("idempotency-key: {line}");
            let first = gateway.send(line, &[&key]).await.json;
            assert!(first.is_number() && gateway.post("/shelf/Bump", &[], "").await.status == 200);
            assert_eq!(gateway.send(line, &[&key]).await.json == first, is_kept, "{line}");
        }
    });
}

#[test]
fn a_followed_link_writes_no_defaults() {
    serve(LOOSE, async |gateway| {
        for target in TARGETS {
            assert_eq!(gateway.send(&format!("GET /{target}/Reset"), &[]).await.status, 400, "{target}");
            assert_eq!(gateway.post(&format!("/{target}/Reset"), &[], "").await.json, 1);
        }
    });
}
