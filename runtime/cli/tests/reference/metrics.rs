//! Generates the page of metrics from the calls that register them.
//!
//! It reads the sources, because a node shows most metrics only once their feature is in use.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::sync::LazyLock;

use synod_testkit::{Ports, Process, http, run, until};

use super::repository::{assert_generated, captures, files, read, sources_with};

const HEAD: &str = "# Metrics

`GET /metrics` shows a metric once the node uses its feature. [Monitor a cluster](../operations/monitor.md) has alerts and labels.

| metric | type | help |
|---|---|---|
";

/// The type and help text of each metric, by the name that Prometheus stores.
static METRICS: LazyLock<BTreeMap<String, (String, String)>> =
    LazyLock::new(|| sources_with("\"synod_").iter().flat_map(|it| registered(it)).collect());

#[test]
fn the_page_has_the_metrics_of_the_code() {
    let rows: String =
        METRICS.iter().map(|(name, (kind, help))| format!("| `{name}` | {kind} | {help} |\n")).collect();
    assert_generated("docs/reference/metrics.md", &format!("{HEAD}{rows}"));
}

#[test]
fn a_node_describes_its_metrics_as_the_page_does() {
    let (folder, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
    let synod = |arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.args(arguments.split(' ')).current_dir(folder.path());
        command
    };
    run(&mut synod("ca init --dir ca --cluster shop")).success();
    run(&mut synod("ca issue --dir ca --name a --out a")).success();
    let address = ports.address(0);
    let file = format!(
        "cluster = 'shop'\nnode = 'a'\ndirectory = 'data'\nlisten = {{ quic = '127.0.0.1:0', http = '{address}' }}\n\
         tls = {{ authority = 'ca/ca.pem', certificate = 'a/a.pem', key = 'a/a-key.pem' }}"
    );
    fs::write(folder.path().join("node.toml"), file).unwrap();
    let _node = Process::spawn(&mut synod("node --config node.toml --exit-with-stdin"));
    until("the node is ready", || http::get(address, "/readyz"));
    let text = http::get(address, "/metrics").unwrap();
    let served = captures(r"# HELP (\w+) (.*?)\.?\n# TYPE \w+ (\w+)", &text);
    assert!(served.len() > 50, "{text}");
    for [name, help, kind] in served {
        assert_eq!(METRICS.get(name), Some(&(kind.to_owned(), help.to_owned())), "{name}");
    }
}

#[test]
fn alerts_panels_and_pages_for_operators_name_only_metrics_that_exist() {
    for path in [files("deploy", ".yml"), files("deploy", ".json"), files("docs/operations", ".md")].concat()
    {
        // With a colon behind it, the name is that of a crate.
        for [name] in captures(r"\b(synod_\w+?)(?:_bucket|_count|_sum)?[^\w:]", &read(&path)) {
            assert!(METRICS.contains_key(name), "{path} names {name}");
        }
    }
}

fn registered(source: &str) -> Vec<(String, (String, String))> {
    let mut found = Vec::new();
    let mut add = |name: &str, kind: &str, help: &str| {
        let kind = kind.to_lowercase();
        let suffix = if kind == "counter" { "_total" } else { "" };
        found.push((format!("{name}{suffix}"), (kind, help.trim_matches('"').to_owned())));
    };
    for [call, method, name, mut help] in captures(r#"((\w*)\(\s*"(synod_\w+)",\s*("[^"]+"|help))"#, source) {
        let (before, after) = source.split_once(call).unwrap();
        if help == "help" {
            [help] = *captures(r#"let help =\s*"([^"]+)""#, before).last().expect(name);
        }
        // A descriptor, or a row of a table, gets its type further down.
        let [kind] =
            match method.trim_start_matches("batched_").trim_start_matches("float_").trim_end_matches('s') {
                kind @ ("counter" | "gauge" | "histogram") => [kind],
                _ => *captures(r"MetricType::(\w+)|\.(gauge|counter)s\(name", after).first().expect(name),
            };
        add(name, kind, help);
    }
    for [kind, prefix] in captures(r#"\.(\w+)s\(&format!\("(synod_\w+)\{name\}"#, source) {
        for [name, help] in captures(r#"family\(\s*"(\w+)",\s*"([^"]+)""#, source) {
            add(&format!("{prefix}{name}"), kind, help);
        }
    }
    found
}
