//! Sidecars while rules, roots, programs and the cluster change.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, SystemTime};

use serde_json::json;
use synod_testkit::{Signal, http, run, until};

use super::site::{CALL, RULES, SPARE, Site, exchange, plain};

#[test]
fn a_change_of_rules_ends_only_the_streams_that_it_forbids() {
    let (site, [mut stock, _web]) = Site::start();
    let open = |path: &str, status| {
        let mut stream = plain(site.ports.address(CALL));
        assert_eq!(
            exchange(&mut stream, &format!("GET {path}\nconnection: upgrade\nupgrade: websocket")).0,
            status
        );
        stream
    };
    let echoes = |mut it: &TcpStream| it.write_all(b"x").and_then(|()| it.read_exact(&mut [0])).is_ok();
    let (kept, socket, mut stream) =
        (open("/items/a/socket", 101), open("/items/socket", 101), open("/items/stream", 200));
    assert!(echoes(&socket));
    site.apply(&RULES.replace("/items/", "/items/a/"));
    stock.stderr.line_with("version 2 of the rules");
    assert!(echoes(&kept) && !echoes(&socket));
    assert_ne!(stream.read_to_end(&mut Vec::new()).map_err(|it| it.kind()), Err(ErrorKind::WouldBlock));
    assert_eq!(site.ask_node("admin", "DELETE /config/synod-mesh", "").0, 200);
    stock.stderr.line_with("version 0 of the rules");
    assert!(!echoes(&kept));
}

#[test]
#[ignore = "slow"]
fn sidecars_go_on_without_the_cluster_until_their_certificates_end() {
    let (mut site, mut sidecars) = Site::start();
    let call = site.ports.address(CALL);
    let status = |path| http::request(call, "GET", path, "").unwrap().0;
    site.apply(&RULES.replace("{*rest}", "1"));
    sidecars[0].stderr.line_with("version 2 of the rules");
    site.node = None;
    assert_eq!([status("/items/1"), status("/items/2")], [200, 403]);
    drop(sidecars);
    // The last view may be of a moment in which the registry had no heartbeats.
    site.write("web/sidecar.json", &site.read("web/sidecar.json").replace("\"passing\"", "\"critical\""));
    let sidecars = site.start_sidecars();
    assert_eq!([status("/items/1"), status("/items/2")], [200, 403]);

    drop(sidecars);
    site.start_node("--set mesh.lifetime_ms=5000");
    site.write("web/sidecar.json", "damaged");
    site.write("stock/sidecar.json", &site.read("stock/sidecar.json").replace("PRIVATE KEY", ""));
    let mut sidecars = site.start_sidecars();
    let mut socket =
        site.connect(&site.certificate("mesh", "service/web", SystemTime::now() + Duration::from_secs(3600)));
    assert_eq!(exchange(&mut socket, "GET /items/1?/socket\nconnection: upgrade\nupgrade: websocket").0, 101);
    site.node = None;
    let metrics = site.ports.address(SPARE);
    sidecars[1].signal(Signal::TERM);
    sidecars[1].wait();
    sidecars[1] = site.sidecar("web", &format!("--dir web --call stock={call} --metrics {metrics}"));
    until("the certificate has ended", || {
        http::request(metrics, "GET", "/readyz", "").filter(|it| it.1.contains("expired"))
    });
    assert_eq!(status("/items/1"), 503);
    assert!(http::get(metrics, "/metrics").unwrap().contains("synod_mesh_connected 0"));
    assert_ne!(socket.read_to_end(&mut Vec::new()).map_err(|it| it.kind()), Err(ErrorKind::WouldBlock));
    site.start_node("");
    until("both have new certificates", || http::get(call, "/items/1"));
}

#[test]
fn two_roots_overlap_and_a_removed_one_loses_its_connections() {
    let (site, [mut stock, mut web]) = Site::start();
    let end = SystemTime::now() + Duration::from_secs(3600);
    let [old, new] = ["mesh", "other/mesh"].map(|root| site.certificate(root, "service/web", end));
    site.write("mesh.pem", &(site.read("mesh.pem") + &site.read("other/mesh.pem")));
    stock.stderr.line_with("changed roots");
    let mut open = [site.connect(&old), site.connect(&new)];
    let mut statuses = || open.each_mut().map(|it| exchange(it, "GET /items/1").0);
    assert_eq!(statuses(), [200, 200]);
    site.write("mesh-key.pem", &site.read("other/mesh-key.pem"));
    site.write("mesh.pem", &site.read("other/mesh.pem"));
    stock.stderr.line_with("renewed the certificate");
    web.stderr.line_with("renewed the certificate");
    assert_eq!(statuses(), [403, 200]);
    assert!(http::get(site.ports.address(CALL), "/items/1").is_some());
}

#[test]
fn a_request_that_reached_no_program_goes_to_another_instance() {
    let (site, _sidecars) = Site::start();
    let [listen, absent, call] = [0, 1, 2].map(|it| site.ports.address(SPARE + it));
    let mut second = site.sidecar("stock", &format!("--dir second --listen {listen} --app {absent}"));
    let critical = || site.ask_node("admin", "GET /services/stock?available=false", "").1;
    until("its check has failed", || critical().contains("refused").then_some(()));
    // As callers see it between a program's end and its next checks.
    let instance =
        json!({ "address": "127.0.0.1", "port": listen.port(), "tags": ["synod-mesh"], "zone": "near" });
    assert_eq!(site.ask_node("admin", "PUT /services/stock/late", &instance.to_string()).0, 204);
    let _caller = site.sidecar("web", &format!("--dir new --zone near --call stock={call}"));
    for _ in 0..5 {
        let (status, body) =
            exchange(&mut plain(call), "POST /items/1\ntransfer-encoding: chunked\n\n1\nx\n0");
        assert_eq!(status, 200, "{body}");
    }
    second.signal(Signal::TERM);
    assert!(second.wait().success() && !critical().contains("refused"));
}

#[test]
#[ignore = "slow"]
fn a_service_whose_token_is_revoked_is_shut_out_although_its_certificate_lasts() {
    let (site, _sidecars) = Site::start();
    let status = || http::request(site.ports.address(CALL), "GET", "/items/1", "").unwrap().0;
    let tokens = site.read("tokens.toml");
    for rules in [RULES.replace("'POST'", "'PUT'"), RULES.replace("'web', 'synod-gateway'", "'*'")] {
        site.apply(&rules);
        run(&mut site.command("", "token revoke --name web --file tokens.toml")).success();
        until("web is denied", || (status() == 403).then_some(()));
        site.check("mesh explain web stock /items/1", false, "the caller has no token");
        site.write("tokens.toml", &tokens);
        until("web is allowed", || (status() == 200).then_some(()));
    }
}
