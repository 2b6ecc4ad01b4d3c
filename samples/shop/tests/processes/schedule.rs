//! The section `[backup]`.

use std::fs;
use std::process::Stdio;

use synod_testkit::until;

use crate::Shop;
use crate::site::Site;

const LAST: &str = "synod_backup_last_success_timestamp_seconds";

fn metric(shop: &Shop, name: &str) -> u64 {
    let text = shop.text("/metrics").unwrap();
    text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap()
}

#[test]
#[ignore = "slow"]
fn a_node_keeps_its_last_backups_and_reports_failures() {
    let site = Site::new();
    let config = fs::read_to_string(site.path("east.toml")).unwrap();
    fs::write(site.path("east.toml"), config + "[backup]\ndirectory = 'kept'\nkeep = 2\n").unwrap();
    site.refuses("--config east.toml --set backup.keep=0", "backup.keep: has to be at least 1");
    fs::write(site.path("kept"), "a file is in the way").unwrap();
    let shop = site.start("east", &["backup.interval_ms=1000"]);
    let status = || shop.request("http", 0, "GET /status").1;
    until("the failure shows", || status().to_string().contains("the scheduled backup failed").then_some(()));
    assert!(metric(&shop, "synod_backup_failures_total") > 0 && metric(&shop, LAST) == 0);

    let own = format!("east.{}.", status()["identity"].as_str().unwrap());
    let others = [
        "east.0000000000000000.20200101T000000Z.backup".to_owned(),
        format!("{own}20200101T000000Z.backup.saved"),
        own.replace("east", "west") + "20200101T000000Z.backup.abcdef.part",
    ];
    let stale =
        [format!("{own}20200101T000000Z.backup"), format!("{own}20200101T000000Z.backup.abcdef.part")];
    fs::create_dir(site.path("next")).unwrap();
    others.iter().chain(&stale).for_each(|name| fs::write(site.path("next").join(name), "").unwrap());
    fs::remove_file(site.path("kept")).unwrap();
    // The node may have created the directory, and even used it.
    until("it is in place", || {
        fs::rename(site.path("next"), site.path("kept")).ok().or_else(|| {
            let _ = fs::remove_dir_all(site.path("kept"));
            None
        })
    });
    until("old files are gone", || (!site.names("kept").iter().any(|it| stale.contains(it))).then_some(()));
    let second = metric(&shop, LAST);
    until("another backup follows", || (metric(&shop, LAST) > second).then_some(()));
    until("the problem ends", || (!status().to_string().contains("scheduled backup")).then_some(()));
    drop(shop);

    let names = site.names("kept");
    assert!(others.iter().all(|name| names.contains(name)), "{names:?}");
    let whole: Vec<_> = names.iter().filter(|it| it.starts_with(&own) && it.ends_with(".backup")).collect();
    // The process may have ended between a backup and the deletion of the oldest.
    assert!((2..=3).contains(&whole.len()), "{names:?}");
    let newest = format!("kept/{}", whole.last().unwrap());
    let taken = site.json(&format!("backup {newest} --check --all"))["taken_ms"].as_u64().unwrap() / 1000;
    let shop = site.start("east", &["backup.log_interval_ms=0"]);
    let last = until("the metric is back", || Some(metric(&shop, LAST)).filter(|last| *last > 0));
    assert!((second + 1..=taken).contains(&last), "{second} {last} {taken}");
    assert!(
        site.names("kept").iter().all(|name| name.starts_with(".schedule")
            || name.starts_with(".cluster")
            || names.contains(name)),
        "no backup is due"
    );
    drop(shop);
    fs::remove_dir_all(site.path("east")).unwrap();
    site.json(&format!("restore {newest} --config east.toml"));
}

#[test]
#[ignore = "slow"]
fn a_restart_continues_from_the_last_complete_backup_although_the_others_have_no_marker() {
    let site = Site::new();
    let shop = site.start("east", &[]);
    let identity = shop.request("http", 0, "GET /status").1["identity"].as_str().unwrap().to_owned();
    let file = |second: u8| format!("kept/east.{identity}.19700101T00000{second}Z.backup");
    fs::create_dir(site.path("kept")).unwrap();
    let backup = format!("backup --all --addr {}", shop.addresses());
    assert_eq!(site.json(&format!("{backup} {}", file(1)))["complete"], true);
    assert_eq!(site.json(&format!("{backup} {} --skip entities", file(2)))["complete"], false);
    fs::write(site.path(&file(3)), "damaged").unwrap();
    drop(shop);

    // No new backup succeeds, because there is no such part.
    let shop = site.start("east", &["backup.directory=kept", "backup.skip=['nothing']"]);
    assert_eq!(until("the metric is set", || Some(metric(&shop, LAST)).filter(|last| *last > 0)), 1);
    assert_eq!([1, 2, 3].map(|it| site.path(&(file(it) + ".incomplete")).exists()), [false, true, true]);
    let status = shop.request("http", 0, "GET /status").1;
    assert_eq!(status["services"]["continuous_backup"]["log_interval_ms"], 10_000, "it is the default");
    let is_old = |status: &String| status.contains("no complete backup since 1970-01-01T00:00:01Z");
    until("its age is a problem", || shop.text("/status").filter(is_old));
}

#[test]
#[ignore = "slow"]
fn a_restore_takes_the_newest_complete_backup_of_a_folder() {
    let site = Site::new();
    let restore = "restore --newest kept --config east.toml";
    site.refuses("backup kept --list", "kept: cannot read it");
    site.refuses("--config east.toml --set backup.directory=s3:/kept", "has to begin with s3://");
    fs::create_dir(site.path("kept")).unwrap();
    site.refuses("backup kept --list", "kept: it has no backups");
    site.refuses(restore, "no complete backup");
    fs::remove_dir_all(site.path("east")).unwrap();
    let shop = site.start("east", &[]);
    for rest in
        ["z.1.20200101T000000Z.backup --all", "c --all", "b --all", "a --all --skip entities", "map --map"]
    {
        site.json(&format!("backup kept/{rest} --addr {}", shop.addresses()));
    }
    drop(shop);
    for name in ["d.backup.abcdef.part", "a.1.29990101T000000Z.backup"] {
        fs::copy(site.path("kept/b"), site.path("kept").join(name)).unwrap();
    }
    fs::copy(site.path("kept/a"), site.path("kept/a.1.29980101T000000Z.backup")).unwrap();
    for name in ["notes", "a.1.29990101T000000Z.backup.incomplete", "a.1.29990102T000000Z.backup"] {
        fs::write(site.path("kept").join(name), "").unwrap();
    }
    let list = String::from_utf8(site.run("backup kept --list", Stdio::null()).stdout).unwrap();
    let states: Vec<_> = list.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
    assert_eq!(
        states.join(" "),
        "state map complete unchecked unchecked unchecked complete incomplete complete"
    );
    fs::remove_dir_all(site.path("east")).unwrap();
    assert_eq!(site.json(restore)["file"], "kept/b");
    fs::remove_dir_all(site.path("east")).unwrap();
    let (skipping, misdated) = (format!("{restore} --skip entities"), "kept/a.1.29980101T000000Z.backup");
    let refusal = String::from_utf8(site.run(&skipping, Stdio::null()).stderr).unwrap();
    assert!(refusal.contains(&format!("{misdated}: it is dated 2998")), "{refusal}");
    fs::remove_file(site.path(misdated)).unwrap();
    assert_eq!(site.json(&skipping)["file"], "kept/a");
}

#[test]
#[ignore = "slow"]
fn relative_folders_of_earlier_releases_get_backups() {
    let site = Site::new();
    fs::create_dir_all(site.path("nas:/kept")).unwrap();
    for folder in ["kept", "nas:/kept"] {
        let directory = format!("backup.directory={folder}");
        let shop =
            site.start("east", &[directory.as_str(), "backup.interval_ms=1000", "backup.s3.access_key_id=a"]);
        until("a backup is written", || site.names(folder).into_iter().find(|it| it.ends_with(".backup")));
        let status = shop.request("http", 0, "GET /status").1.to_string();
        assert_eq!(status.contains("resembles a URL"), folder != "kept", "{status}");
    }
}

#[test]
#[ignore = "slow"]
fn segments_go_with_their_bases_also_after_the_setting_is_removed() {
    let site = Site::new();
    let settings =
        ["backup.directory=kept", "backup.interval_ms=3000", "backup.keep=1", "backup.log_interval_ms=1000"];
    let shop = site.start("east", &settings);
    let segments = || {
        let mut names = site.names("kept/segments");
        names.retain(|name| name.ends_with(".segment"));
        names
    };
    let first = until("a segment is stored", || segments().into_iter().next());
    until("it is pruned", || {
        shop.ok("POST /payment/create_user");
        (!segments().contains(&first)).then_some(())
    });
    let status = shop.request("http", 0, "GET /status").1;
    assert_eq!(status["services"]["continuous_backup"]["is_writer"], true, "{status}");
    assert_eq!(metric(&shop, "synod_backup_holes_total"), 0);
    drop(shop);
    site.json("backup kept --at latest folded");

    let _shop = site.start("east", &settings[..3]);
    until("no segment is left", || segments().is_empty().then_some(()));
}
