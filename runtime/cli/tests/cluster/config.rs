//! `synod config` on real processes: releases, tokens, and a backup that is restored.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use synod_app::App;
use synod_testkit::{Process, child_arguments, test_as_child};

use super::{BINARY, Cluster, NAMES, until};

fn write_files(cluster: &Cluster) {
    let windows: Vec<u8> =
        "\u{feff}# sale\r\ndiscount = 20\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, bytes) in [
        ("10.toml", &b"# sale\ndiscount = 10\n"[..]),
        ("20.toml", &windows),
        ("30.json", "{\"discount\": 30, \"note\": \"\u{9b}2J\"}".as_bytes()),
        ("bad.json", b"{\n\"discount\": 10,\n}"),
    ] {
        fs::write(cluster.root.path().join(name), bytes).unwrap();
    }
}

fn wait_for_members(cluster: &Cluster) {
    for place in 0..3 {
        let up = || Some(cluster.request(place, "GET", "/nodes", "")?.1.matches("\"state\":\"up\"").count());
        until("all are members", || up().filter(|up| *up == 3));
    }
}

#[test]
#[ignore = "slow"]
fn a_document_is_released_compared_watched_and_restored_from_a_backup() {
    let mut cluster = Cluster::start("");
    write_files(&cluster);
    wait_for_members(&cluster);
    let address = cluster.address(2).to_string();
    let mut watch =
        Process::spawn(Command::new(BINARY).args(["config", "watch", "prices", "--addr", &address]));
    let watched = &mut watch.stdout;
    assert_eq!(watched.next().unwrap(), "# there is no document prices");
    cluster.check(
        0,
        &[
            ("config get prices", false, "there is no document prices"),
            ("config put prices bad.json", false, "bad.json:3: trailing comma"),
            ("config put Prices 10.toml", false, "is no name of a document"),
            ("config put prices 10.toml --if-version 0 -m first", true, "version 1 is released to all nodes"),
            ("config put prices 10.toml", true, "version 1 is already released"),
            ("config put prices 20.toml --if-version 0", false, "its version is 1, not 0"),
            ("config put prices 20.toml --zone west", false, "no member is in the zone"),
            (
                "config put prices 20.toml --node node-2",
                true,
                "version 2 is released to node-2, which reaches node-2",
            ),
            (
                "config diff prices",
                true,
                "--- version 1 +++ version 2 @@ -1,2 +1,2 @@ # sale -discount = 10 +discount = 20",
            ),
            ("config get prices", true, "discount = 10"),
            ("config list", true, "version 2 to node-2"),
            ("config status prices", true, "node-1 - 1 - unused - node-2 - 2 - unused"),
            ("config rollback prices", false, "complete or abort"),
            ("config release prices --share 100", true, "which reaches node-1, node-2, node-3"),
            ("config release prices --complete", true, "version 2 is released to all nodes"),
            (
                "config put prices 30.json --share 1",
                true,
                "version 3 is released to 1 % of the nodes, which reaches node-",
            ),
            ("config diff prices 1 3", true, "\\u{9b}2J"),
            ("config release prices --abort", true, "version 2 is released to all nodes"),
            ("config diff prices --file 10.toml", true, "+++ 10.toml"),
            ("config rollback prices", true, "version 4 is released to all nodes"),
            ("config history prices", true, "withdrawn"),
            ("backup all.backup --all", true, ""),
        ],
    );
    // A watch may skip a version that is replaced soon.
    assert!(watched.any(|line| line == "# version 4, released to all nodes"));
    cluster.check(
        0,
        &[
            ("config delete prices", true, "prices is deleted"),
            ("config delete prices", false, "there is no document prices"),
        ],
    );
    assert_eq!(watched.take(3).last().unwrap(), "# there is no document prices");
    drop(watch);
    for query in ["shares=10", "zones=", "share=", "share=1&share=2", "format=yaml"] {
        let answer = cluster.request(1, "PUT", &format!("/config/prices?{query}"), "a = 1").unwrap();
        assert!(answer.0 == 400 && answer.1.contains("not_executed"), "{query}: {answer:?}");
    }

    (0..3).for_each(|place| cluster.kill(place));
    NAMES.iter().for_each(|name| fs::remove_dir_all(cluster.root.path().join(name)).unwrap());
    let (done, said) =
        cluster.run("restore all.backup --config node-1.toml --config node-2.toml --config node-3.toml");
    assert!(done, "{said}");
    (0..3).for_each(|place| cluster.begin(place));
    wait_for_members(&cluster);
    cluster.check(
        1,
        &[
            ("config get prices --json", true, r##""text":"# sale\ndiscount = 10\n""##),
            ("config get prices --version 2", true, "discount = 20"),
            ("config history prices", true, "replaced first"),
            ("config put prices 30.json", true, "version 5 is released"),
        ],
    );
}

#[test]
#[ignore = "slow"]
fn a_token_reads_and_writes_only_the_documents_below_its_prefixes() {
    let mut cluster = Cluster::start("");
    write_files(&cluster);
    wait_for_members(&cluster);
    cluster.kill(0);
    for (name, rights) in
        [("ada", "--read config/a --write config/a"), ("ops", "--read config/ --write config/")]
    {
        let line = format!("token create --name {name} {rights} --file tokens.toml");
        let made = Command::new(BINARY).args(line.split(' ')).current_dir(cluster.root.path()).output();
        fs::write(cluster.root.path().join(name), made.unwrap().stdout).unwrap();
    }
    let file = cluster.root.path().join("node-1.toml");
    fs::write(&file, fs::read_to_string(&file).unwrap() + "[http]\ntokens = 'tokens.toml'\n").unwrap();
    cluster.begin(0);
    until("node-1 is ready", || cluster.request(0, "GET", "/readyz", "").filter(|it| it.0 == 200));
    cluster.check(
        0,
        &[
            ("config put a 10.toml --token-file ada", true, "version 1"),
            ("config put b 10.toml --token-file ops", true, "version 1"),
            ("config put b 20.toml --token-file ops", true, "version 2"),
            ("config history a --token-file ops", true, "ada released to all nodes"),
            ("config get a --token-file ada", true, "discount = 10"),
            ("config get a", false, "this needs a token"),
            ("config put synod-proxy 10.toml --token-file ops", false, "administer"),
        ],
    );
    for line in [
        "config get b",
        "config history b",
        "config status b",
        "config watch b",
        "config diff b",
        "config put b 10.toml",
        "config rollback b",
        "config release b --share 5",
        "config release b --complete",
        "config release b --abort",
        "config delete b",
        "kv get synod/names/synod-config/documents/b",
        "kv range synod/names/synod-config/history/",
    ] {
        cluster.check(0, &[(&format!("{line} --token-file ada"), false, "ada")]);
    }
    let listed = cluster.run(&format!("config list --json --token-file ada --addr {}", cluster.address(0))).1;
    assert!(listed.contains(r#""name":"a""#) && !listed.contains(r#""name":"b""#), "{listed}");
}

#[test]
#[ignore = "another test runs it as a process"]
fn reader() {
    let Some(arguments) = child_arguments() else { return };
    crate::child_node::run(App::new("test").config::<BTreeMap<String, u32>>("prices"), &arguments);
}

#[test]
#[ignore = "slow"]
fn the_log_does_not_quote_a_refused_document() {
    let mut cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "founded");
    cluster.kill(1);
    fs::write(cluster.root.path().join("prices.toml"), "discount = 'secret'").unwrap();
    cluster.check(0, &[("config put prices prices.toml", true, "version 1")]);
    let config = cluster.root.path().join("node-2.toml");
    let mut command = test_as_child("cluster::config::reader", &[config.to_str().unwrap()]);
    let mut reader = Process::spawn(command.envs(crate::RAFT_TIMING));
    let line = reader.stderr.line_with("refusing a version");
    assert!(!line.contains("secret"), "{line}");
    until("its status has the reason", || cluster.run_at(0, "config status prices").1.find("secret"));
}
