//! `synod proxy` on real processes, and the access log of a node that serves the gateway.

use std::fs;

use synod_testkit::http;

use super::{Cluster, until};

#[test]
#[ignore = "slow"]
fn routes_are_checked_applied_explained_and_rolled_back() {
    let mut cluster =
        Cluster::start_with("", &["--set", "proxy.listen=127.0.0.1:0", "--set", "proxy.workers=1"]);
    let routes = |path| {
        format!(
            "[[route]]\r\nname = 'carts'\r\npath = '/carts/{{id}}'\r\nmethods = ['POST']\r\nto.service = 'carts'\r\n\
             [[route]]\r\nname = 'ops'\r\npath = '{path}'\r\nrewrite = '/{{x}}'\r\nmethods = ['GET']\r\naccess_log = true\r\n\
             to.addresses = ['{}']\r\n[defaults]\r\nauth = 'none'\r\nrate_limit = false\r\nmax_body_bytes = 9\r\naccess_log = true\r\n",
            cluster.address(1)
        )
    };
    let windows: Vec<u8> =
        format!("\u{feff}{}", routes("/v1/{x}")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, bytes) in
        [("1.toml", windows), ("2.toml", routes("/v2/{x}").into()), ("bad.toml", routes("/*").into())]
    {
        fs::write(cluster.root.path().join(name), bytes).unwrap();
    }
    let in_force = |version: u64| {
        until("the routes are in force", || {
            cluster.status(0).filter(|it| it["services"]["proxy"]["version"] == version)
        })
    };
    until("the node is ready", || {
        cluster.request(0, "GET", "/readyz", "").filter(|(status, _)| *status == 200)
    });
    let script = [
        ("proxy routes", true, "no routes"),
        ("proxy check bad.toml", false, "bad.toml:8: \"*\" is no segment"),
        ("proxy apply bad.toml", false, "bad.toml:8:"),
        ("config put synod-proxy bad.toml", false, "line 8:"),
        ("proxy check 1.toml", true, "1.toml: 2 routes, no mistake"),
        ("proxy apply 1.toml -m first", true, "version 1 with 2 routes is released"),
        ("proxy apply 2.toml --if-version 7", false, "its version is 1, not 7"),
        ("proxy apply 2.toml", true, "version 2"),
        ("proxy routes", true, "2 routes, version 2"),
        ("config rollback synod-proxy", true, "version 3"),
    ];
    cluster.check(0, &script);
    let status = in_force(3);
    let script = [
        ("proxy routes", true, "carts POST * /carts/{id} * none - service carts"),
        ("proxy explain /carts/7", false, "not carts: the method is not POST"),
        ("proxy explain /carts/7 -X post", true, "no instance would get it: no instance is registered"),
        (
            "proxy explain http://a.example/x/../v1/healthz",
            true,
            "it gets the path \"/healthz\" next instance: 127.0.0.1:",
        ),
        ("proxy routes", true, "carts takes a body of at most 9 bytes"),
        ("proxy explain /v1/a", true, "it takes a body of at most 9 bytes"),
        ("proxy explain /v1/%zz", false, "without two hex digits"),
    ];
    cluster.check(0, &script);

    until("the target is ready", || cluster.request(1, "GET", "/healthz", ""));
    let gateway = status["services"]["proxy_port"]["address"].as_str().unwrap().parse().unwrap();
    let (status, _) = http::request(gateway, "GET", "/v1/healthz?key=secret", "").unwrap();
    let line = cluster.process(0).stderr.line_with("route=ops");
    assert!(
        line.contains(&format!("path=\"/v1/healthz\" status={status}")) && !line.contains("secret"),
        "{line}"
    );
    for (path, status) in [("/nowhere", 404), ("/v1/a%2Fb", 400)] {
        http::request(gateway, "GET", path, "").unwrap();
        cluster.process(0).stderr.line_with(&format!("path={path:?} status={status}"));
    }
}

#[test]
fn apply_says_that_no_node_serves_the_routes() {
    let cluster = Cluster::start_with("", &[]);
    fs::write(cluster.root.path().join("none.toml"), "# No routes.").unwrap();
    until("all nodes answer", || {
        let (done, said) = cluster.run(&format!("proxy apply none.toml --addr {}", cluster.address(0)));
        (done && said.contains("no node serves the routes: set proxy.listen")).then_some(())
    });
}
