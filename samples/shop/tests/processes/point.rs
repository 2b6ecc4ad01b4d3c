//! `backup --at` and `restore --at`, on a continuous backup.

use std::fs;
use std::process::Stdio;
use std::time::{SystemTime, UNIX_EPOCH};

use synod_app::prelude::serde_json::{self, Value};
use synod_testkit::until;

use crate::Shop;
use crate::site::Site;

const SETTINGS: [&str; 2] = ["backup.directory=kept", "backup.log_interval_ms=1000"];

/// Waits for a point that has all earlier writes, and returns its time as the list prints it.
fn await_point(site: &Site, shop: &Shop) -> String {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let list = |line: &str| String::from_utf8(site.run(line, Stdio::null()).stdout).unwrap();
    let point_after = |time_ms: u64| {
        until("a new point is listed", || {
            // An idle cluster takes no point.
            shop.ok("POST /payment/create_user");
            let last: Value =
                serde_json::from_str(list("backup kept --list --json").lines().last()?).unwrap();
            last["to_ms"].as_u64().filter(|it| *it > time_ms)
        })
    };
    // The list has the end of each cut, so the first one may have begun too early.
    point_after(point_after(now_ms));
    list("backup kept --list").lines().last().unwrap().split_whitespace().nth(1).unwrap().to_owned()
}

/// Expects a failure with this cause, which writes nothing.
fn fails(site: &Site, line: &str, cause: &str) {
    let (before, output) = (site.written(), site.run(line, Stdio::null()));
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && said.lines().last().unwrap().contains(cause), "{line}: {said}");
    assert_eq!((site.written(), output.stdout), (before, Vec::new()), "{line}");
}

/// The paths of the segments, from the oldest on.
fn segments(site: &Site) -> Vec<String> {
    let mut names = site.names("kept/segments");
    names.retain(|name| name.ends_with(".segment"));
    names.sort_by_key(|name| name.split('.').nth(2).unwrap().parse::<u64>().unwrap());
    names.iter().map(|name| format!("kept/segments/{name}")).collect()
}

#[test]
#[ignore = "slow"]
fn a_mistake_is_undone_and_a_later_erasure_holds() {
    let site = Site::new();
    let shop = site.start("east", &SETTINGS);
    await_point(&site, &shop);
    shop.ok("POST /stock/batch_init/3/10/1");
    let before = await_point(&site, &shop);
    shop.ok("POST /stock/subtract/0/10");
    shop.ok("POST /stock/subtract/1/10");
    assert_eq!(shop.request("http", 0, "DELETE /admin/entities/entity?kind=stock&id=2").0, 200);
    await_point(&site, &shop);

    let folded = site.json(&format!("backup kept --at {before} before"));
    assert_eq!(folded, site.json("backup before --check"));
    site.refuses(&format!("backup kept --at {before} before"), "it is there already");
    site.refuses("backup kept --at 2020-01-01T00:00Z early", "its first point is");
    site.refuses("backup before --at latest other", "not one file");
    site.refuses("backup kept --check", "it is a folder");
    let patch = |id| format!("patch stock {id} --backup before --addr {}", shop.addresses());
    site.json(&format!("{} --write {}", patch(0), site.json(&patch(0))["version"].as_str().unwrap()));
    site.refuses(&patch(2), "no such id");
    await_point(&site, &shop);
    drop(shop);

    site.refuses("restore kept --newest --config east.toml", "east");
    for (point, pieces) in [("--newest", [10, 0]), (&*format!("--at {before}"), [10, 10])] {
        fs::remove_dir_all(site.path("east")).unwrap();
        site.json(&format!("restore kept {point} --config east.toml"));
        let shop = site.start("east", &[]);
        assert_eq!([0, 1].map(|id| shop.ok(&format!("GET /stock/find/{id}"))["stock"].clone()), pieces);
        shop.refuses("GET /stock/find/2", "no such item");
    }
}

#[test]
#[ignore = "slow"]
fn a_damaged_or_missing_segment_is_never_a_silent_gap() {
    let site = Site::new();
    let shop = site.start("east", &SETTINGS);
    let early = await_point(&site, &shop);
    await_point(&site, &shop);
    drop(shop);
    fs::remove_dir_all(site.path("east")).unwrap();
    let id = |file| site.json(&format!("backup kept --at latest {file}"))["id"].clone();
    assert_eq!(id("one"), id("another"), "each machine has to restore the same backup");
    site.refuses("restore kept --at 1sago --partly --config east.toml", "another point on each machine");

    let victim = site.path(&segments(&site).into_iter().nth_back(1).unwrap());
    let (name, mut bytes) = (victim.file_name().unwrap().to_str().unwrap(), fs::read(&victim).unwrap());
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&victim, bytes).unwrap();
    fails(&site, "backup kept --at latest out --accept-loss", name);
    fails(&site, "restore kept --newest --config east.toml", name);
    fails(&site, &format!("backup kept --at {early} out"), "erased after the point may come back");
    site.json(&format!("backup kept --at {early} accepted --accept-loss"));

    fs::remove_file(&victim).unwrap();
    fails(&site, &format!("backup kept --at {early} out"), "is missing; without it");
    fails(&site, "backup kept --at latest out", "is missing");
    fails(&site, "restore kept --newest --config east.toml", "is missing");
    let said = |line: &str| String::from_utf8(site.run(line, Stdio::null()).stderr).unwrap();
    let warning = said("backup kept --list");
    let advice = warning.split_once("or give ").unwrap().1.split_once(" and lose").unwrap().0;
    site.json(&format!("backup kept {advice} advised"));

    fs::remove_dir_all(site.path("kept/segments")).unwrap();
    assert!(said("restore kept --newest --config east.toml").contains("kept has no segments"));
}

#[test]
#[ignore = "slow"]
fn the_newest_is_a_full_backup_if_that_is_later_than_the_last_point() {
    let site = Site::new();
    let shop = site.start("east", &SETTINGS);
    await_point(&site, &shop);
    drop(shop);
    let shop = site.start("east", &[]);
    site.json(&format!("backup kept/later --all --addr {}", shop.addresses()));
    drop(shop);
    fs::remove_dir_all(site.path("east")).unwrap();
    assert_eq!(site.json("restore kept --newest --config east.toml")["file"], "kept/later");
}

#[test]
#[ignore = "slow"]
fn the_newest_is_refused_if_a_wrong_clock_hides_the_order() {
    const NEWEST: &str = "restore kept --newest --config east.toml";
    let site = Site::new();
    let shop = site.start("east", &SETTINGS);
    await_point(&site, &shop);
    drop(shop);
    let shop = site.start("east", &[]);
    site.json(&format!("backup kept/later --addr {}", shop.addresses()));
    drop(shop);
    fs::remove_dir_all(site.path("east")).unwrap();
    // The time is the third field in the names of backups and of segments.
    let dated = |name: &str, time: &str| site.path(&name.replacen(name.split('.').nth(2).unwrap(), time, 1));

    let base = format!("kept/{}", site.names("kept").into_iter().find(|it| it.ends_with(".backup")).unwrap());
    let future_backup = dated(&base, "22000101T000000Z");
    fs::copy(site.path(&base), &future_backup).unwrap();
    fails(&site, NEWEST, "it is dated 2200-01-01T00:00:00");
    fs::remove_file(future_backup).unwrap();

    let last = segments(&site).pop().unwrap();
    fs::rename(site.path(&last), dated(&last, "7258118400000")).unwrap();
    fails(&site, NEWEST, "kept/later: it may be newer than the last point");
    site.json("restore kept --at latest --config east.toml");
}

#[test]
#[ignore = "slow"]
fn a_new_process_replaces_a_full_backup_that_is_cut_off() {
    let site = Site::new();
    let bases = || site.names("kept").into_iter().filter(|it| it.ends_with(".backup")).collect::<Vec<_>>();
    let shop = site.start("east", &SETTINGS);
    shop.ok("POST /stock/batch_init/1/10/1");
    await_point(&site, &shop);
    drop(shop);
    let cut = bases().pop().unwrap();
    let file = fs::File::options().write(true).open(site.path("kept").join(&cut)).unwrap();
    file.set_len(file.metadata().unwrap().len() - 1).unwrap();

    let shop = site.start("east", &SETTINGS);
    let status = || shop.request("http", 0, "GET /status").1.to_string();
    until("the status names the file", || status().contains(&format!("{cut} is cut off")).then_some(()));
    until("all is saved", || status().contains(r#""unsaved_age_ms":0"#).then_some(()));
    drop(shop);
    fs::remove_dir_all(site.path("east")).unwrap();
    site.json("restore kept --newest --config east.toml");
    assert_eq!(site.start("east", &[]).ok("GET /stock/find/0")["stock"], 10);
}

#[test]
#[ignore = "slow"]
fn a_cluster_that_began_empty_in_the_same_place_is_reported_and_restored_only_by_its_identity() {
    let (site, mut identities) = (Site::new(), Vec::new());
    for pieces in [10, 7] {
        let shop = site.start("east", &SETTINGS);
        let status = || shop.request("http", 0, "GET /status").1;
        shop.ok(&format!("POST /stock/batch_init/1/{pieces}/1"));
        await_point(&site, &shop);
        assert_eq!(status().to_string().contains("another cluster has saved"), !identities.is_empty());
        identities.push(status()["identity"].as_str().unwrap().to_owned());
        drop(shop);
        fs::remove_dir_all(site.path("east")).unwrap();
    }
    fails(&site, "restore kept --newest --config east.toml", "with --identity");
    fails(&site, "backup kept --at latest out --identity 7", &identities[1]);
    site.json(&format!("restore kept --newest --identity {} --config east.toml", identities[0]));
    assert_eq!(site.start("east", &[]).ok("GET /stock/find/0")["stock"], 10);
}

#[test]
#[ignore = "slow"]
fn an_earlier_full_backup_stands_in_for_a_damaged_one() {
    let site = Site::new();
    let bases = || site.names("kept").into_iter().filter(|it| it.ends_with(".backup")).collect::<Vec<_>>();
    let shop = site.start("east", &[SETTINGS[0], SETTINGS[1], "backup.interval_ms=1000", "backup.keep=1000"]);
    await_point(&site, &shop);
    let first = bases().len();
    until("another full backup follows", || (bases().len() > first).then_some(()));
    drop(shop);
    let shop = site.start("east", &SETTINGS);
    shop.ok("POST /stock/batch_init/1/10/1");
    await_point(&site, &shop);
    drop(shop);

    let intact = site.json("backup kept --at latest intact");
    fs::write(site.path("kept").join(bases().last().unwrap()), "damaged").unwrap();
    fs::remove_dir_all(site.path("east")).unwrap();
    assert_eq!(site.json("restore kept --newest --config east.toml")["taken_ms"], intact["taken_ms"]);
    assert_eq!(site.start("east", &[]).ok("GET /stock/find/0")["stock"], 10);
}
