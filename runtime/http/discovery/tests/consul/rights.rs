//! Tokens in `X-Consul-Token`, and the rights `services/NAME` and `administer`.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::json;
use synod_discovery::registry::{Check, Instance};
use synod_http::Config;

use super::served::Served;

const CLIENTS: [(&str, &str); 4] = [
    ("stranger", "read = ['services/db']\nwrite = ['services/db']"),
    ("reader", "read = ['services/web']"),
    ("writer", "write = ['services/web']"),
    ("admin", "write = ['services/web']\nadminister = true"),
];

async fn with_web() -> Served {
    let served = Served::with(Config::loopback(0), &CLIENTS).await;
    let check = Check::ttl(Duration::from_secs(3600)).id("web-alive");
    served.add(Instance::new("web", "web-1").at("10.0.0.1", 80).check(check)).await;
    served
}

#[actix_web::test]
async fn each_route_needs_the_right_to_its_service() {
    let (served, target) = (with_web().await, TcpListener::bind("127.0.0.1:0").unwrap());
    let check = json!({ "TCP": target.local_addr().unwrap(), "Interval": "1h" });
    let active = format!("PUT agent/service/register {}", json!({ "Name": "web", "Checks": [check] }));
    let (read, write) = ([403, 200, 403, 403], [403, 403, 200, 200]);
    for (line, statuses) in [
        ("GET agent/service/web-1", read),
        ("GET catalog/service/web", read),
        ("GET health/service/web", read),
        ("GET health/checks/web", read),
        ("GET /http_sd?service=web", read),
        ("GET status/leader", [200; 4]),
        ("PUT agent/check/pass/web-alive", write),
        (r#"PUT agent/check/update/web-alive {"Status": "warning"}"#, write),
        ("PUT agent/service/maintenance/web-1?enable=true", write),
        (r#"PUT agent/service/register {"Name": "web", "Check": {"TTL": "1h"}}"#, write),
        (&active, [403, 403, 403, 200]),
        ("PUT agent/service/deregister/web-1", write),
    ] {
        let clients = CLIENTS.map(|(name, _)| name).into_iter().zip(statuses);
        for (client, status) in [("", 401), ("unknown-secret", 401)].into_iter().chain(clients) {
            let answer = served.send(client, line).await.unwrap();
            assert_eq!(answer.status, status, "{line} by {client:?}: {answer:?}");
            let body = answer.body.to_string();
            let names_service = status == 403 && line.contains("web-") && body.contains("web");
            assert!(!body.contains("unknown-secret") && !names_service, "{line}: {body}");
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn lists_leave_out_what_the_client_may_not_read() {
    let served = with_web().await;
    for path in ["agent/services", "agent/checks", "catalog/services", "health/state/any", "/http_sd"] {
        for (client, sees) in [("reader", true), ("stranger", false), ("admin", false)] {
            let answer = served.send(client, &format!("GET {path}")).await.unwrap();
            assert_eq!(
                (answer.status, answer.body.to_string().contains("web")),
                (200, sees),
                "{path} {client}"
            );
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_client_cannot_take_the_ids_of_another_service() {
    let served = with_web().await;
    for body in [
        json!({ "Name": "db", "ID": "web-1" }),
        json!({ "Name": "db", "Check": { "CheckID": "web-alive", "TTL": "1h" } }),
    ] {
        let answer = served.send("stranger", &format!("PUT agent/service/register {body}")).await.unwrap();
        answer.assert_refused(409, "web-");
    }
    assert_eq!(served.registry.instance_by_check("web-alive").unwrap().service, "web");
    served.stop().await;
}
