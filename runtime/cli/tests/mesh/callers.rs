//! The callers that the mesh refuses, and what a program learns about the others.

use std::time::{Duration, SystemTime};

use rcgen::KeyPair;
use serde_json::{Value, json};
use synod_testkit::{http, until};

use super::site::{CALL, GATEWAY, SPARE, STOCK, Site, exchange, plain};

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn only_a_valid_certificate_of_an_allowed_service_passes() {
    let ((site, _sidecars), now) = (Site::start(), SystemTime::now());
    for (what, certificate, status) in [
        ("the allowed service", site.certificate("mesh", "service/web", now + HOUR), 200),
        ("no certificate", String::new(), 0),
        ("an expired one", site.certificate("mesh", "service/web", now - HOUR), 0),
        ("another mesh with the same domain", site.certificate("other/mesh", "service/web", now + HOUR), 0),
        ("the cluster's authority", site.certificate("ca", "service/web", now + HOUR), 0),
        ("a member", site.read("a.pem") + &site.read("a-key.pem"), 0),
        ("another service", site.certificate("mesh", "service/stock", now + HOUR), 403),
        ("a longer name", site.certificate("mesh", "service/web2", now + HOUR), 403),
        ("a name below the service", site.certificate("mesh", "service/web/x", now + HOUR), 403),
        ("another role", site.certificate("mesh", "node/web", now + HOUR), 403),
    ] {
        assert_eq!(
            exchange(&mut site.connect(&certificate), "GET /items/1\nsynod-caller: web").0,
            status,
            "{what}"
        );
    }
    assert_eq!(exchange(&mut plain(site.ports.address(STOCK)), "GET /items/1").0, 0, "no TLS");

    let (end, mut open) = until("a connection with a certificate that is about to expire", || {
        let end = SystemTime::now() + Duration::from_secs(1);
        let mut stream = site.connect(&site.certificate("mesh", "service/web", end));
        (exchange(&mut stream, "GET /items/1").0 == 200).then_some((end, stream))
    });
    until("it has expired", || end.elapsed().ok().filter(|it| it.as_secs() >= 1));
    assert_eq!(exchange(&mut open, "GET /items/1").0, 403);
}

#[test]
#[ignore = "slow"]
fn no_spelling_reaches_a_forbidden_path_or_forges_the_caller() {
    let (site, _sidecars) = Site::start();
    let web = site.certificate("mesh", "service/web", SystemTime::now() + HOUR);
    let mut requests = [
        "GET /admin",
        "GET //admin",
        "GET /%61dmin",
        "GET /admin?/items/1",
        "GET /admin#/../items/1",
        "GET /admin;/items/1",
        "GET /items;x/1",
        "GET /Items/1",
        "GET /items2",
        "GET /items/admin\nSCRIPT_NAME: /items",
        "POST /items/1?a&%5fmethod=DELETE",
        "GET /items/1\nhost: x/admin?",
        "GET /items/1%00",
        "GET https://stock/admin",
        "DELETE /items/1",
        "get /items/1",
        "CONNECT stock:80",
        "POST /items/1\nX-HTTP-Method-Override: DELETE",
        "GET /items/1\nx_original_url: /admin",
        "GET /admin\nconnection: upgrade\nupgrade: websocket",
    ]
    .map(String::from)
    .to_vec();
    for dots in ["..", "%2e%2E", ".%2e", "..;x", "..%3b", "%252e%252e"] {
        requests.extend(
            ["/", "//", "%2f", "\\", "%5c", "%252f"].map(|slash| format!("GET /items/{dots}{slash}admin")),
        );
    }
    for request in requests {
        let (status, body) = exchange(&mut site.connect(&web), &request);
        assert!(matches!(status, 400 | 403 | 405), "{request}: {status} {body}");
    }

    site.write(
        "routes.toml",
        "[[route]]\nname = 'all'\npath = '/{*rest}'\nmethods = ['GET', 'POST']\nauth = 'none'\nto = { service = 'stock', mesh = true }",
    );
    site.check("upgrade finish", true, "");
    site.check("proxy apply routes.toml", true, "released");
    let forged = "GET /admin/../items/1\nSynod-Caller: forged\nsynod_caller: forged\nsynod-client: forged\nx-forwarded-for: forged";
    for (port, caller) in [(CALL, "web"), (GATEWAY, "synod-gateway")] {
        let mut stream = plain(site.ports.address(port));
        let (_, seen) = exchange(&mut stream, forged);
        assert!(seen.starts_with("GET /items/1 ") && !seen.contains("forged"), "{seen}");
        assert!(seen.contains(&format!("synod-caller: {caller}")), "{seen}");
        assert_eq!(seen.contains("x-forwarded-for: 127.0.0.1"), port == GATEWAY, "{seen}");
        assert_eq!(exchange(&mut stream, "GET /admin").0, 403);
        assert_eq!(exchange(&mut stream, "POST /items/fail").0, 500, "a program cannot cause a repetition");
    }
    let calls = |token| {
        serde_json::from_str::<Value>(&site.ask_node(token, "GET /mesh/traffic", "").1).unwrap()["calls"]
            .take()
    };
    let expected = json!({ "from": "synod-gateway", "to": "stock", "ok": 1, "failed": 1, "denied": 1 });
    until("the calls are reported", || (calls("admin")[0] == expected).then_some(()));
    assert_eq!(calls("web"), json!([]));
    site.check("mesh explain web stock /x/../items/1?a", true, "allowed by the rule items");
    site.check("mesh explain web stock /items/1 -X delete", false, "not items: it is for other methods");
}

#[test]
fn a_token_is_for_exactly_one_service() {
    let (site, _sidecars) = Site::start();
    let key = json!({ "public_key": KeyPair::generate().unwrap().public_key_pem() }).to_string();
    for (token, line, status) in [
        ("stock", "POST /mesh/services/stock/certificates", 200),
        ("stock", "POST /mesh/services/stock2/certificates", 403),
        ("stock2", "POST /mesh/services/stock/certificates", 403),
        ("admin", "POST /mesh/services/stock/certificates", 403),
        ("unknown", "POST /mesh/services/stock/certificates", 401),
        ("stock", "POST /mesh/services/synod-gateway/certificates", 400),
        ("stock", "POST /mesh/services/stock2/reports", 403),
        ("stock", "GET /mesh/services/stock2", 403),
        ("stock", "PUT /config/synod-mesh", 403),
        ("stock", "PUT /kv/a", 403),
    ] {
        assert_eq!(site.ask_node(token, line, &key).0, status, "{token}: {line}");
    }
    let call = site.ports.address(SPARE);
    site.check(
        &format!("sidecar --service web --dir new --call stock={call}"),
        false,
        "is not the service web",
    );

    // The address of an instance of stock2 now belongs to stock.
    let instance = json!({ "address": "127.0.0.1", "port": site.ports.port(STOCK), "tags": ["synod-mesh"] });
    assert_eq!(site.ask_node("admin", "PUT /services/stock2/old", &instance.to_string()).0, 204);
    let _caller = site.sidecar("web", &format!("--dir new --call stock2={call}"));
    let (status, body) = http::request(call, "GET", "/items/1", "").unwrap();
    assert!(status == 502 && body.contains("another service"), "{body}");
}

#[test]
fn a_web_page_cannot_call_as_the_service() {
    let (site, _sidecars) = Site::start();
    let status = |port, headers: &str| {
        exchange(&mut plain(site.ports.address(port)), &format!("GET /items/1\n{headers}")).0
    };
    let pages =
        ["host: page.example", "origin: http://page.example", "origin: null", "sec-fetch-site: cross-site"];
    for headers in pages {
        assert_eq!(status(CALL, headers), 403, "{headers}");
    }
    for headers in ["host: localhost:9001", "host: 127.0.0.1", "host: stock:80", "origin: http://stock"] {
        assert_eq!(status(CALL, headers), 200, "{headers}");
    }
    let options = format!("--dir open --call stock={} --allow-web-pages", site.ports.address(SPARE));
    let _open = site.sidecar("web", &options);
    for headers in pages {
        until(headers, || (status(SPARE, headers) == 200).then_some(()));
    }
}
