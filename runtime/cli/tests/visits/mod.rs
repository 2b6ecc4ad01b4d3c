//! A whole feature in one folder. It shows that a route, a setting, a row, a status and a workload need no list elsewhere.

mod feature;
mod workload;

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use clap::Parser;
use serde_json::Value;
use synod_app::App;
use synod_app::cli::processes::{Place, choose_quic, prepare};
use synod_app::process::{NodeOptions, run_node};
use synod_tools::Workloads;

use self::feature::Visits;

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: NodeOptions,
}

#[test]
#[ignore = "another test runs it as a process"]
fn node() {
    let Some(config) = std::env::var_os("TEST_NODE_FILE") else { return };
    let Arguments { options } = Arguments::parse_from(["node", "--exit-with-stdin"]);
    assert!(run_node(App::new("test").feature::<Visits>(), config.into(), options).is_ok());
}

#[test]
fn its_route_writes_its_row_by_its_setting_and_its_status_shows_that() {
    let (root, any) = (tempfile::tempdir().unwrap(), SocketAddr::from(([127, 0, 0, 1], 0)));
    let places = Place::all(root.path(), &[any], &choose_quic(1).unwrap());
    prepare(root.path(), &places).unwrap();
    write!(File::options().append(true).open(places[0].config()).unwrap(), "[visits]\nweight = 3").unwrap();
    let mut node = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "visits::node", "--ignored"])
        .env("TEST_NODE_FILE", places[0].config())
        .env("SYNOD_LOG", "info")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut log = BufReader::new(node.stderr.take().unwrap()).lines().map(Result::unwrap);
    let address = log.find_map(|line| Some(line.split_once("serving HTTP address=")?.1.to_owned())).unwrap();

    let text = |mut answer: ureq::http::Response<ureq::Body>| answer.body_mut().read_to_string().unwrap();
    let agent = ureq::Agent::from(ureq::Agent::config_builder().proxy(None).build());
    let visit = || text(agent.post(format!("http://{address}/visits")).send_empty().unwrap());
    assert_eq!([visit(), visit()], ["3", "6"]);
    let status = text(agent.get(format!("http://{address}/status")).call().unwrap());
    assert_eq!(serde_json::from_str::<Value>(&status).unwrap()["services"]["visits"]["total"], 6, "{status}");
    assert!(node.wait().unwrap().success());
}

#[test]
fn its_workload_runs_by_name() {
    let workloads = Workloads::builtin().with(workload::workload());
    assert_eq!(workloads.simulate("visits", &["--seeds", "0..2", "--twice"]).unwrap().seeds, 2);
}

#[test]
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
