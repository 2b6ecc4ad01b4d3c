//! A read changes nothing, and stores no answer.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use synod::internal::actors::actor::{CallEffect, CallRules};
use synod::internal::entities::GatewayAccess;
use synod::internal::wire::JsonForm;
use synod::services::entities::NodeEntities;

use super::program::{TARGETS, serve, target_of};

#[test]
fn a_token_that_may_only_read_never_writes() {
    serve(async |gateway| {
        let (reader, writer) = ("authorization: Bearer reader", "authorization: Bearer ann");
        for target in TARGETS {
            let route = |method| {
                format!(
                    "route = [{{ name = 'private', path = '/', auth = 'token', to = {{ {} }} }}]",
                    target_of(target, method)
                )
            };
            gateway.force(&route("Bump")).await;
            for line in ["POST /", "GET /", "HEAD /", "OPTIONS /", "TRACE /"] {
                for headers in [&[reader][..], &[reader, "idempotency-key: k"]] {
                    assert_eq!(gateway.send(line, headers).await.status, 403, "{target} {line}");
                }
            }
            assert_eq!(gateway.send("POST /", &[writer]).await.json, 1, "{target}");
            gateway.force(&route("Peek")).await;
            assert_eq!(gateway.send("GET /", &[reader]).await.json, 1, "{target}");
        }
    });
}

#[test]
fn no_safe_method_of_a_route_writes() {
    serve(async |gateway| {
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
    serve(async |gateway| {
        for (line, is_kept) in
            [("GET /shelf/Peek", false), ("POST /shelf/Count", false), ("POST /shelf/Peek", true)]
        {
            let key = format!("idempotency-key: {line}");
            let first = gateway.send(line, &[&key]).await.json;
            assert!(first.is_number() && gateway.post("/shelf/Bump", &[], "").await.status == 200);
            assert_eq!(gateway.send(line, &[&key]).await.json == first, is_kept, "{line}");
        }
    });
}

/// A lax route of a gateway of release 0.4.0 lets a `GET` write.
#[test]
fn a_followed_link_writes_no_defaults() {
    serve(async |gateway| {
        let pool = gateway.node.reach_pools().of_kind("shelf").await.unwrap();
        let no_body = Bytes::from_static(b"\xc0");
        let call = pin!(pool.call_with(
            GatewayAccess::Member,
            ("shelf", "1"),
            "shelf.Reset",
            no_body,
            Duration::from_secs(60)
        ));
        let (answer, refusal) = CallRules::of_route(JsonForm::Loose, CallEffect::Read).around(call).await;
        assert!(answer.is_err() && refusal.is_some(), "{answer:?}");
        assert_eq!(gateway.post("/shelf/Reset", &[], "").await.json, 1);
    });
}
