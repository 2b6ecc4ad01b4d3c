//! Mistakes in rules, options and settings.

use synod_testkit::run;

use super::site::{RULES, Site};

#[test]
fn a_mistake_is_refused_with_its_place_and_cause() {
    let site = Site::without_node();
    for (right, wrong, words) in [
        ("paths", "path", ":7: unknown field `path`"),
        ("['GET', 'POST']", "[]", ":2: methods is empty"),
        ("'GET'", "'get'", "no known method"),
        ("{*rest}", "*", "\"/items/*\": \"*\" is no segment"),
        ("'web'", "'web*'", "no name of a service"),
        ("['*']", "'*'", "expected a list"),
        ("elsewhere", "items", ":8: an earlier rule"),
        ("[[allow]]", "[[deny]]", "unknown field `deny`"),
    ] {
        site.write("bad.toml", &RULES.replace(right, wrong));
        site.check("mesh check bad.toml", false, words);
    }
    for (options, words) in [
        ("--call stock=0.0.0.0:9001", "loopback"),
        ("--call stock", "SERVICE=PORT"),
        ("--call stock=9001 --sticky chat", "no --call names"),
        ("--listen 0.0.0.0:7000 --app 8000", "--advertise"),
        ("--listen 127.0.0.1:7000 --app 7000", "the sidecar itself listens"),
        ("--listen 127.0.0.1:7000 --app 8000 --health ready", "is no check"),
    ] {
        site.check(&format!("sidecar --service web --dir web {options}"), false, words);
    }
    site.check("mesh init --dir . --domain shop", false, "it exists");
    site.write("both.pem", &(site.read("mesh.pem") + &site.read("mesh-key.pem")));
    for (settings, words) in [
        ("mesh.authority=ca.pem --set mesh.key=ca-key.pem", "no root of a mesh"),
        ("mesh.authority=both.pem", "has a private key"),
        ("mesh.key=other/mesh-key.pem", "belongs to no root"),
        ("mesh.lifetime_ms=60", "has to be 5000"),
    ] {
        let (done, said) =
            run(&mut site.command("", &format!("node --config node.toml --set {settings}"))).outcome();
        assert!(!done && said.contains(words), "{settings}: {said}");
    }
}
