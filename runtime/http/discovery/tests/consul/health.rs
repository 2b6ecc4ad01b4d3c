//! Heartbeats and maintenance, and the answers that depend on health.

use serde_json::json;

use super::served::{Served, each};

#[actix_web::test]
async fn only_an_instance_whose_checks_all_pass_is_passing() {
    let served = Served::start().await;
    served.ok(r#"PUT agent/service/register {"Name": "web", "Port": 80, "Check": {"TTL": "1h"}}"#).await;
    assert_eq!(each(&served.ok("GET health/state/critical").await, "/CheckID"), ["service:web"]);
    for (line, statuses, output) in [
        ("PUT agent/check/pass/service:web?note=all+good", &["passing"][..], "all good"),
        ("PUT agent/check/warn/service%3Aweb", &["warning"], ""),
        ("PUT agent/check/fail/service:web?note=full", &["critical"], "full"),
        (r#"PUT agent/check/update/service:web {"status": "passing", "output": "up"}"#, &["passing"], "up"),
        ("PUT agent/service/maintenance/web?enable=true&reason=move", &["passing", "critical"], "up"),
        ("PUT agent/service/maintenance/web?enable=False", &["passing"], "up"),
    ] {
        served.ok(line).await;
        let checks = served.ok("GET health/checks/web").await;
        assert_eq!(each(&checks, "/Status"), statuses, "{line}");
        assert_eq!(checks[0]["Output"], output, "{line}");
        assert_eq!(served.ok("GET health/state/any").await, checks);
        assert_eq!(served.ok("GET agent/checks").await["service:web"], checks[0]);
        let all = served.ok("GET health/service/web?passing=false").await;
        assert_eq!(each(&all[0]["Checks"], "/Status")[1..], *statuses, "{line}");
        let wanted = if statuses == ["passing"] { all } else { json!([]) };
        assert_eq!(served.ok("GET health/service/web?passing").await, wanted, "{line}");
    }
    served.stop().await;
}

#[actix_web::test]
async fn a_node_that_has_not_read_the_registry_gives_no_empty_list() {
    let served = Served::without_majority().await;
    let lines = [
        "GET catalog/services",
        "GET health/service/web",
        "GET /http_sd",
        "PUT agent/service/deregister/web",
    ];
    for answer in lines.map(|line| served.send("", line)) {
        answer.await.unwrap().assert_refused(503, "has not read the registry");
    }
    assert_eq!(served.ok("GET status/leader").await, "");
    served.stop().await;
}
