//! What is malformed or not supported gets a refusal that names it.

use super::served::Served;

#[actix_web::test]
async fn a_bad_registration_names_its_field_and_changes_nothing() {
    let served = Served::start().await;
    for (fields, words) in [
        (r#""Port": 65536"#, "field Port: "),
        (r#""Port": "80""#, "field Port: "),
        (r#""Tags": "a""#, "field Tags: "),
        (r#""Bo\ngus": 1"#, r"field Bo\ngus: it is not supported"),
        (r#""Kind": "connect-proxy""#, "field Kind: it is not supported"),
        (r#""Connect": {"SidecarService": {}}"#, "field Connect: it is not supported"),
        (r#""Namespace": "team""#, "field Namespace: "),
        (r#""Weights": {"Passing": 65536}"#, "weight"),
        (r#""Check": {"Args": ["true"], "Interval": "1s"}"#, "Check.Args: such checks are not supported"),
        (r#""Checks": [{"TTL": "1s"}, {"udp": "a:1"}]"#, "Checks[1].UDP: such checks are not supported"),
        (r#""Check": {"TTL": "1s", "Interval": "1s"}"#, "either a TTL"),
        (r#""Check": {"Name": "no kind"}"#, "either a TTL"),
        (r#""Check": {"TTL": "1s", "Status": "fine"}"#, "field Check.Status: "),
        (r#""Check": {"TTL": "1s", "Method": "POST"}"#, "field Check.Method: "),
        (r#""Check": {"TTL": "1s", "Header": {"A": ["b"]}}"#, "field Check.Header: it is not supported"),
        (r#""Check": {"TTL": -1}"#, "Check.TTL: it is no duration"),
        (r#""Port": "#, "line 1 column"),
    ] {
        let line = format!(r#"PUT agent/service/register {{"Name": "web", {fields}}}"#);
        served.ask(&line).await.assert_refused(400, words);
    }
    for ttl in ["10", "s", "-1s", "1d", "1..2s", "1e3s", "1s ", "1sé", "9999999999h"] {
        let line = format!(r#"PUT agent/service/register {{"Name": "web", "Check": {{"TTL": "{ttl}"}}}}"#);
        served.ask(&line).await.assert_refused(400, "is no duration such as");
    }
    assert!(served.registry.instances("web").instances.is_empty());
    served.stop().await;
}

#[actix_web::test]
async fn a_bad_or_unsupported_request_gets_the_reason() {
    let served = Served::start().await;
    for (line, status, words) in [
        ("PUT agent/service/register", 400, "the body: "),
        ("PUT agent/service/register []", 400, "the body: "),
        ("PUT agent/service/register {}", 400, "Name: it is missing"),
        ("PUT agent/service/maintenance/web", 400, "enable: it is missing"),
        ("PUT agent/service/maintenance/web?enable=true", 404, "no instance"),
        ("PUT agent/check/pass/none", 404, "no check"),
        ("PUT agent/check/update/none {}", 400, "Status: it is missing"),
        ("GET agent/check/pass/none", 405, "PUT"),
        ("GET agent/services?filter=Port==80", 400, "parameter filter"),
        ("GET catalog/services?node-meta=a:b", 400, "parameter node-meta"),
        ("GET catalog/services?dc=dc2", 400, "parameter dc"),
        ("GET catalog/services?consistent", 400, "parameter consistent"),
        ("GET catalog/services?index=-1", 400, "parameter index"),
        ("GET catalog/services?wait=5", 400, "parameter wait"),
        ("GET health/service/web?passing=yes", 400, "parameter passing"),
        ("GET health/service/a%2Fb", 400, "bad service"),
        ("GET health/state/fine", 400, "bad state"),
        ("GET kv/a/b?recurse", 501, "/v1/kv/a/b is not supported"),
        ("DELETE kv/a", 501, "not supported"),
        ("PUT session/create {}", 501, "not supported"),
        ("POST connect/intentions {}", 501, "not supported"),
        ("PUT agent/check/register {}", 501, "not supported"),
    ] {
        served.ask(line).await.assert_refused(status, words);
    }
    served.stop().await;
}
