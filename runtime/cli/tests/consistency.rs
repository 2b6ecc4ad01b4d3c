//! The tools for stores: `synod check --consistency`, the workload `store`, the labs and the benchmark.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};

fn synod(directory: &Path, line: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(line.split(' ')).current_dir(directory).env("TMPDIR", directory).output().unwrap()
}

/// The exit code, and the JSON that a command prints.
fn answer(directory: &Path, line: &str) -> (i32, Value) {
    let output = synod(directory, &format!("--json {line}"));
    let json = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    (output.status.code().unwrap(), json)
}

/// Writes the file `h`, in which operations follow each other, as an editor on Windows saves it.
fn save(directory: &Path, operations: &[Value]) {
    let lines = operations.iter().flat_map(|operation| {
        ["invoke", "ok"].map(|kind| {
            let mut line = operation.clone();
            line["type"] = kind.into();
            format!("{line}\r\n")
        })
    });
    fs::write(directory.join("h"), format!("\u{feff}{}", lines.collect::<String>())).unwrap();
}

fn event(process: u64, f: &str, key: &str, value: Value) -> Value {
    json!({ "process": process, "f": f, "key": key, "value": value })
}

#[test]
fn a_check_names_the_guarantee_that_is_broken_and_its_lines() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let photo = event(0, "write", "photo", "cat\u{1b}".into());
    let album = [event(0, "write", "album", 1.into()), event(1, "read", "album", 1.into())];
    save(at, &[&[photo.clone()][..], &album, &[event(1, "read", "photo", Value::Null)]].concat());
    let (code, verdict) = answer(at, "check h --consistency causal");
    assert_eq!(
        (code, &verdict["verdict"], &verdict["rule"]),
        (1, &"not causal".into(), &"monotonic writes".into())
    );
    assert_eq!([0, 1].map(|it| &verdict["part"][it]["line"]), [1, 7]);
    let text = String::from_utf8(synod(at, "check h --consistency causal").stdout).unwrap();
    assert!(
        text.contains("line 7: process 1 reads null from key \"photo\"") && !text.contains('\u{1b}'),
        "{text}"
    );
    assert_eq!(answer(at, "check h --consistency eventual").0, 2, "there is no final read");

    save(at, &[photo, event(1, "read", "photo", Value::Null)]);
    assert_eq!(answer(at, "check h --consistency causal").0, 0);
    assert_eq!(answer(at, "check h --consistency regular").1["verdict"], "not regular");

    let mut last = event(2, "read", "k", json!([2]));
    last["final"] = true.into();
    let mut writes = [event(0, "write", "k", 1.into()), event(1, "write", "k", 2.into()), last];
    save(at, &writes);
    assert_eq!(answer(at, "check h --consistency eventual").1["rule"], "no lost writes");
    writes[1]["replaces"] = json!([1]);
    save(at, &writes);
    assert_eq!(answer(at, "check h --consistency eventual").0, 0);
    save(at, &[&writes[..], &[event(0, "write", "k", 3.into())]].concat());
    assert_eq!(answer(at, "check h --consistency eventual").0, 2, "the final read is not the last");
}

#[test]
fn a_history_that_cannot_be_judged_is_refused_with_its_line() {
    let directory = tempfile::tempdir().unwrap();
    let write = event(0, "write", "k", 1.into());
    for (second, complaint) in [
        (write.clone(), "h:3: line 1 writes the same value"),
        (event(0, "cas", "k", json!([1, 2])), "h:3: f \"cas\" is neither"),
        (event(0, "write", "k", json!([2])), "h:3: a written value cannot be a list"),
    ] {
        save(directory.path(), &[write.clone(), second]);
        let output = synod(directory.path(), "check h --consistency regular");
        assert_eq!(output.status.code(), Some(65), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(complaint), "{output:?}");
    }
    assert_eq!(synod(directory.path(), "check h --consistency causal --model kv").status.code(), Some(64));
}

#[test]
#[ignore = "slow"]
fn in_some_seed_each_level_breaks_what_it_does_not_promise() {
    let directory = tempfile::tempdir().unwrap();
    for (level, guarantees) in [
        ("quorum", &["linearizable"][..]),
        ("causal", &["linearizable", "regular"]),
        ("eventual", &["linearizable", "regular", "causal"]),
    ] {
        let breaks_all = |seed| {
            let line = format!("sim store --level {level} --conflicts last-writer-wins --seeds {seed}");
            let (code, report) = answer(directory.path(), &line);
            assert_eq!(code, 0, "{report}");
            guarantees.iter().all(|it| report["reached"][format!("{level}: not {it}")].is_u64())
        };
        assert!((0..200).any(breaks_all), "{level} is stronger than it promises");
    }
}

#[test]
#[ignore = "slow"]
fn a_causal_store_on_real_processes_passes_its_checks() {
    let directory = tempfile::tempdir().unwrap();
    let line = "chaos --workload store --level causal --conflicts siblings --nodes 3 --clients 3 --for 4 --faults cut --seed 5";
    let (code, card) = answer(directory.path(), &format!("{line} --history h"));
    assert_eq!(
        (code, &card["verdict"], &card["check"]["conflicts"]),
        (0, &"causal".into(), &"siblings".into()),
        "{card}"
    );
    assert_eq!(answer(directory.path(), "check h --consistency eventual").0, 0);
}

#[test]
#[ignore = "slow"]
fn only_the_weaker_levels_answer_the_minority() {
    let (code, finding) = answer(tempfile::tempdir().unwrap().path(), "lab cap --trials 1");
    assert_eq!(code, 0, "{finding}");
    let [strong, causal] = [0, 2].map(|line| &finding["lines"][line]);
    assert_eq!((&strong["minority_percent"], &causal["minority_percent"]), (&0.0.into(), &100.0.into()));
    assert_eq!(causal["violations"], json!({ "linearizable": 1, "regular": 1, "causal": 0, "eventual": 0 }));
}

/// So few trials miss the tolerance of the percentiles.
#[test]
#[ignore = "slow"]
fn only_quorums_that_do_not_overlap_read_stale_values() {
    let (_, finding) = answer(tempfile::tempdir().unwrap().path(), "lab quorum --trials 150");
    let stale = |line: usize| finding["lines"][line]["stale"].as_f64().unwrap();
    assert!((0.05..0.2).contains(&stale(6)) && stale(9) == 0.0, "{finding}");
    assert!((finding["availability"][3]["write"].as_f64().unwrap() - 0.999_702).abs() < 1e-9, "{finding}");
    assert_eq!(
        (&finding["history"]["regular"], &finding["history"]["linearizable"]),
        (&true.into(), &false.into())
    );
}

#[test]
#[ignore = "slow"]
fn the_benchmark_has_every_figure() {
    let directory = tempfile::tempdir().unwrap();
    let output = synod(directory.path(), "--json bench store --clients 2 --seconds 0.05 --kills 1 --keys 50");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    for name in
        ["map_put", "store_causal_get", "store_quorum_kill_pause", "store_50_repair_100", "store_50_refill"]
    {
        assert!(text.contains(&format!("\"{name}\"")), "{name} is missing: {text}");
    }
}
