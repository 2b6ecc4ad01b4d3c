//! Which route a request gets, what its instance sees, and CORS.

use std::collections::BTreeSet;

use synod_discovery::config::ConfigCentre;
use synod_proxy::{ROUTES_DOCUMENT, set_default_routes};
use synod_testkit::eventually;

use super::gateway::{completed, run, run_with};

/// A route to `api` that puts its name into the path.
fn route(name: &str, conditions: &str) -> String {
    format!("[[route]]\nname = '{name}'\nrewrite = '/{name}'\nto.service = 'api'\n{conditions}\n")
}

#[test]
fn the_first_route_whose_host_path_method_and_headers_match_serves_a_request() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let routes = [
            route("host", "path = '/a'\nhosts = ['shop.example', '*.shop.example']"),
            route("beta", "path = '/a'\nheaders.x-beta = '1'"),
            route("read", "path = '/a'\nmethods = ['GET']"),
            route("colon", "path = '/b:c/{id}'"),
            route("rest", "path = '/api/{*rest}'"),
        ];
        gateway.apply(&routes.concat()).await;
        for (line, header, expected) in [
            ("GET /a", "host: Shop.Example:8000", "/host"),
            ("GET /a", "host: x.y.shop.example.", "/host"),
            ("GET /a", "host: myshop.example", "/read"),
            ("POST /a", "x-beta: 1", "/beta"),
            ("GET /x/../a?q=%2F", "x-beta: 2", "/read?q=%2F"),
            ("GET /b%3Ac/1", "a: b", "/colon"),
            ("GET /api", "a: b", "/rest"),
            ("GET //api/x/y/", "a: b", "/rest"),
            ("GET /api;v=1/x", "a: b", "/rest"),
            ("GET /api/;x/y", "a: b", "400 bad_path not_executed"),
            ("GET /apix", "a: b", "404 no_route not_executed"),
            ("GET /a/", "a: b", "404 no_route not_executed"),
            ("GET /b:c/", "a: b", "404 no_route not_executed"),
            ("PUT /a", "a: b", "405 no_route not_executed"),
        ] {
            let answer = gateway.send(line, &[header]).await;
            assert_eq!(answer.json["uri"].as_str().unwrap_or(&answer.error()), expected, "{line} {header}");
        }
        assert_eq!(gateway.send("PUT /a", &[]).await.header("allow"), Some("GET, HEAD"));
        assert_eq!(gateway.metric(r#"synod_proxy_requests_total{route="host",status="2xx"}"#), Some(2));
        assert_eq!(gateway.metric(r#"synod_proxy_duration_seconds_count{route="rest"}"#), Some(4));
        assert_eq!(gateway.metric(r#"synod_proxy_errors_total{route="(none)",cause="no_route"}"#), Some(5));
        gateway.apply(&routes[0]).await;
        assert_eq!(gateway.metric(r#"synod_proxy_requests_total{route="host",status="2xx"}"#), Some(2));
        assert!(!gateway.node.metrics().render().contains("route=\"rest\""));
    });
}

#[test]
fn default_routes_hold_until_a_document_exists_and_a_bad_one_changes_nothing() {
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        let uri = async || gateway.send("GET /", &[]).await.json["uri"].clone();
        eventually("no route matches", async || {
            gateway.send("GET /", &[]).await.error() == "404 no_route not_executed"
        })
        .await;
        set_default_routes(&gateway.node, &completed(&route("default", "path = '/'"))).unwrap();
        eventually("the default route applies", async || uri().await == "/default").await;
        gateway.apply(&route("stored", "path = '/'")).await;
        let refused = gateway.store(&route("bad", "methods = ['GET']\nauth = 'none'\npath = 'x'")).await;
        assert_eq!(refused.unwrap_err().to_string(), "line 7: a path begins with /");
        assert!(gateway.store("{}").await.unwrap_err().to_string().contains("TOML"));
        assert_eq!(uri().await, "/stored");
        ConfigCentre::of(&gateway.node).unwrap().delete(ROUTES_DOCUMENT, None).await.unwrap();
        eventually("the default route applies", async || uri().await == "/default").await;
    });
}

#[test]
fn default_routes_do_not_hold_while_a_document_may_exist_or_cannot_be_read() {
    const REFUSAL: &str = "503 routes_not_loaded not_executed";
    run_with("workers = 1", &["a", "b"], async |gateway| {
        set_default_routes(&gateway.node, &completed(&route("default", "path = '/'"))).unwrap();
        assert_eq!(gateway.send("GET /", &[]).await.error(), REFUSAL);
    });
    run(async |gateway| {
        let _origin = gateway.origin("api", "one").await;
        set_default_routes(&gateway.node, &completed(&route("default", "path = '/'"))).unwrap();
        eventually("the node is ready", async || gateway.node.readiness().await.is_ok()).await;
        // As a node of a later version would store it.
        let later = route("stored", "path = '/'\nmethods = ['GET']\nauth = 'passkey'");
        gateway.store_unchecked(&format!("strict = true\n{later}")).await;
        eventually("the gateway refuses", async || gateway.send("GET /", &[]).await.error() == REFUSAL).await;
        assert!(gateway.node.readiness().await.is_err());
        assert!(format!("{:?}", gateway.node.problems().await).contains("cannot read the routes"));
        gateway.apply(&route("stored", "path = '/'")).await;
        assert_eq!(gateway.send("GET /", &[]).await.json["uri"], "/stored");
    });
}

#[test]
fn values_of_a_request_stay_data_in_paths_and_headers() {
    run(async |gateway| {
        let origin = gateway.origin("api", "one").await;
        let routes = format!(
            "[[route]]\nname = 'query'\npath = '/q'\nrewrite = '/files/{{query.name}}/raw'\nto.service = 'api'\n\
             [[route]]\nname = 'dots'\npath = '/d/{{*x}}'\nrewrite = '/files/..{{x}}'\nto.service = 'api'\n\
             [[route]]\nname = 'path'\npath = '/p/{{id}}/{{*rest}}'\nrewrite = '/v2/{{id}}/x/{{rest}}'\n\
             to.addresses = ['{}']\n\
             request_headers = {{ set.x-id = '{{{{{{id}}}}}}', remove = ['cookie'] }}\n\
             response_headers = {{ set.x-id = '{{id}}', remove = ['server'] }}\n",
            origin.address
        );
        gateway.apply(&routes).await;
        for (path, expected) in [
            ("/p/a%2Fb%3Fc/d/e?f=g", "/v2/a%2Fb%3Fc/x/d/e?f=g"),
            ("/p/%7Brest%7D", "/v2/%7Brest%7D/x/"),
            ("/p/%252e%252e", "/v2/%252e%252e/x/"),
            ("/q?name=a/b%3F%23+c", "/files/a%2Fb%3F%23%20c/raw?name=a/b%3F%23+c"),
            ("/q?name=..", "400 bad_path not_executed"),
            ("/q?name=../x", "400 bad_path not_executed"),
            ("/q?name=", "400 bad_path not_executed"),
            ("/d", "400 bad_path not_executed"),
            ("/q", "400 bad_value not_executed"),
            ("/q?name=a&n%61me=b", "400 bad_value not_executed"),
            ("/q?name=%FF", "400 bad_value not_executed"),
            ("/p/a%0D%0Ax-admin:1", "400 bad_value not_executed"),
            ("/p/admin%20", "400 bad_value not_executed"),
            ("/p/%FF", "400 bad_value not_executed"),
        ] {
            let answer = gateway.send(&format!("GET {path}"), &[]).await;
            assert_eq!(answer.json["uri"].as_str().unwrap_or(&answer.error()), expected, "{path}");
        }
        let answer = gateway.send("GET /p/a%20b", &["cookie: c", "x-id: forged"]).await;
        assert_eq!(
            (answer.json["headers"]["x-id"].as_str(), answer.json["headers"].get("cookie")),
            (Some("{a b}"), None)
        );
        assert_eq!((answer.header("x-id"), answer.header("server")), (Some("a b"), None));
    });
}

#[test]
#[ignore = "slow"]
fn weights_split_requests_and_a_key_stays_on_the_canary_as_it_grows() {
    run(async |gateway| {
        let _origins = (gateway.origin("api", "old").await, gateway.origin("api", "new").await);
        let mut before = BTreeSet::new();
        for (weight, expected) in [(0, 0..=0), (20, 20..=60), (50, 75..=125)] {
            let targets = format!(
                "[{{ service = 'api', tags = ['old'], weight = {} }}, {{ service = 'api', tags = ['new'], weight = {weight} }}]",
                100 - weight
            );
            gateway
                .apply(&format!(
                    "[[route]]\nname = 'a'\npath = '/'\nkey = '{{header.x-user}}'\nto = {targets}"
                ))
                .await;
            let mut on_canary = BTreeSet::new();
            for user in 0..200 {
                let answer = gateway.send("GET /", &[&format!("x-user: {user}")]).await;
                on_canary.extend((answer.json["origin"] == "new").then_some(user));
            }
            assert!(expected.contains(&on_canary.len()) && on_canary.is_superset(&before), "{on_canary:?}");
            before = on_canary;
        }
        let mut seen = BTreeSet::new();
        while seen.len() < 2 {
            seen.insert(gateway.send("GET /", &[]).await.json["origin"].as_str().unwrap().to_owned());
        }
    });
}

#[test]
fn cors_answers_preflights_without_a_token_and_marks_only_allowed_origins() {
    const ALLOWED: &str = "access-control-allow-origin";
    run(async |gateway| {
        let origin = gateway.origin("api", "one").await;
        let set = "response_headers.set = { a-user = '{client}', x-frame-options = 'deny' }";
        let cors = "cors = { origins = ['https://A.example:443'], credentials = true, expose = ['x-total'] }";
        gateway
            .apply(&route("a", &format!("path = '/'\nmethods = ['PUT']\nauth = 'token'\n{cors}\n{set}")))
            .await;
        let (ours, theirs) = ("origin: https://a.example", "origin: https://a.example.other.example");
        let (put, asked) =
            ("access-control-request-method: PUT", "access-control-request-headers: authorization");
        let preflight = gateway.send("OPTIONS /", &[ours, put, asked]).await;
        assert_eq!((preflight.status, preflight.header(ALLOWED)), (204, Some("https://a.example")));
        assert_eq!(preflight.header("access-control-allow-methods"), Some("PUT"));
        assert_eq!(preflight.header("access-control-allow-headers"), Some("authorization"));
        assert_eq!(
            gateway.send("OPTIONS /", &[theirs, put]).await.error(),
            "403 origin_refused not_executed"
        );
        assert_eq!(
            gateway.send("OPTIONS /", &[ours, "access-control-request-method: POST"]).await.status,
            405
        );
        assert_eq!(gateway.send("PUT /", &[ours, put]).await.status, 401);
        assert_eq!(origin.requests(), 0);

        let refused = gateway.send("PUT /", &[ours]).await;
        assert_eq!((refused.status, refused.header(ALLOWED)), (401, Some("https://a.example")));
        for early in [&preflight, &refused] {
            assert_eq!((early.header("x-frame-options"), early.header("a-user")), (Some("deny"), None));
        }
        let answer = gateway.send("PUT /", &[ours, "authorization: Bearer ann"]).await;
        assert_eq!(answer.header("access-control-allow-credentials"), Some("true"));
        assert_eq!(answer.header("access-control-expose-headers"), Some("x-total"));
        let other = gateway.send("PUT /", &[theirs, "authorization: Bearer ann"]).await;
        assert_eq!((other.status, other.header(ALLOWED), other.header("vary")), (200, None, Some("Origin")));
    });
}

#[test]
fn a_preflight_gets_the_route_of_the_headers_that_it_announces() {
    run(async |gateway| {
        let conditions = [
            ("a", "headers.x-partner = '*'"),
            ("b", "headers.x-team = 'b'"),
            ("c", "headers.x-team = 'c'"),
            ("d", ""),
        ];
        let routes = conditions
            .map(|(name, it)| route(name, &format!("path = '/'\n{it}\ncors.origins = ['https://{name}']")));
        gateway.apply(&routes.concat()).await;
        for (origin, announced, status) in [
            ("d", "content-type", 204),
            ("a", "content-type", 403),
            ("a", "x-a, X-Partner", 204),
            ("d", "x-partner", 403),
            ("c", "x-team", 204),
        ] {
            let (origin, announced) =
                (format!("origin: https://{origin}"), format!("access-control-request-headers: {announced}"));
            let answer =
                gateway.send("OPTIONS /", &[&origin, &announced, "access-control-request-method: PUT"]).await;
            assert_eq!(answer.status, status, "{origin}, {announced}");
        }
    });
}
