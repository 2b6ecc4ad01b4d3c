//! A whole feature in one folder. It shows that a route, a setting, a row, a status and a workload need no list elsewhere.

mod feature;
mod workload;

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use serde_json::Value;
use synod_app::App;
use synod_commands::processes::{Place, prepare};
use synod_testkit::{Ports, Process, child_arguments, http, test_as_child};
use synod_tools::Workloads;

use self::feature::Visits;

#[test]
#[ignore = "another test runs it as a process"]
fn node() {
    let Some(arguments) = child_arguments() else { return };
    let app = App::new("test").feature::<Visits>();
    crate::child_node::run(app, &arguments);
}

#[test]
fn its_route_writes_its_row_by_its_setting_and_its_status_shows_that() {
    let (root, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let address = ports.address(0);
    let places = Place::all(root.path(), &[address], &[ports.port(1)]);
    prepare(root.path(), &places).unwrap();
    write!(File::options().append(true).open(places[0].config()).unwrap(), "[visits]\nweight = 3").unwrap();
    let mut command = test_as_child("visits::node", &[places[0].config().to_str().unwrap()]);
    let mut node = Process::spawn(command.env("SYNOD_LOG", "info"));
    node.stderr.line_with("serving HTTP");

    let visit = || http::request(address, "POST", "/visits?timeout_ms=60000", "").unwrap();
    assert_eq!([visit(), visit()], [(200, "3".to_owned()), (200, "6".to_owned())]);
    let status = http::get(address, "/status").unwrap();
    assert_eq!(serde_json::from_str::<Value>(&status).unwrap()["services"]["visits"]["total"], 6, "{status}");
    assert!(node.stop().success());
}

#[test]
#[ignore = "slow"]
fn its_workload_runs_by_name() {
    let workloads = Workloads::builtin().with(workload::workload());
    assert_eq!(workloads.simulate("visits", &["--seeds", "0..2", "--twice"]).unwrap().seeds, 2);
}

#[test]
#[ignore = "slow"]
fn at_most_four_files_outside_its_folder_name_it() {
    let own = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/visits");
    let mut folders = vec![own.ancestors().nth(4).unwrap().to_owned()];
    let mut naming: Vec<PathBuf> = Vec::new();
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let names_it = |text: String| {
                ["mod visits", "Visits", "\"visits", "/visits", "visits::"].iter().any(|it| text.contains(it))
            };
            if path.is_dir() && path != own && !path.ends_with("target") && !path.ends_with(".git") {
                folders.push(path);
            } else if path.extension().is_some_and(|it| it == "rs" || it == "toml")
                && fs::read_to_string(&path).is_ok_and(names_it)
            {
                naming.push(path);
            }
        }
    }
    assert!((1..=4).contains(&naming.len()), "{naming:?}");
}
