//! Transfers of leadership and changes of members against real sockets.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use clap::Parser;
use synod_http::internal::Roster;

use super::MemberCommand;
use crate::fake_node::{FakeNode, FakeReply, FakeRequest};
use crate::output::Form;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    command: MemberCommand,
}

fn run(arguments: &[&str]) -> Result<(), String> {
    let line = Line::try_parse_from([&["member"], arguments].concat()).map_err(|error| error.to_string())?;
    line.command.run(Form::Programs).map_err(|failure| failure.to_string())
}

fn refusing(status: u16, error: &'static str, outcome: &'static str) -> FakeNode {
    FakeNode::start(move |_: &FakeRequest| {
        let body = format!("{{\"error\":\"{error}\",\"outcome\":\"{outcome}\"}}");
        FakeReply::Answer(status, Vec::new(), body.into_bytes())
    })
}

#[test]
fn leadership_is_asked_for_by_name_or_for_anybody() {
    let node =
        FakeNode::start(|_: &FakeRequest| FakeReply::Answer(200, Vec::new(), br#"{"leader":"b"}"#.to_vec()));
    run(&["--addr", &node.address, "transfer", "b"]).unwrap();
    run(&["--addr", &node.address, "transfer"]).unwrap();
    let lines: Vec<_> = node.asked().into_iter().map(|asked| asked.line).collect();
    assert!(lines[0].starts_with("PUT /leader?") && lines[0].contains("to=b"), "{}", lines[0]);
    assert!(lines[1].starts_with("PUT /leader?") && !lines[1].contains("to="), "{}", lines[1]);
}

#[test]
fn who_cannot_lead_is_said_once_and_in_one_sentence() {
    let sentence = "d is a learner: only a voter can lead";
    let node = refusing(400, sentence, "not_executed");
    let refusal = run(&["--addr", &node.address, "transfer", "d"]).unwrap_err();
    assert!(refusal.ends_with(sentence) && refusal.lines().count() == 1, "{refusal}");
    assert_eq!(node.asked().len(), 1);
}

#[test]
fn a_transfer_is_asked_for_again_only_if_it_surely_did_nothing() {
    let doubtful = refusing(503, "leadership moves", "unknown");
    assert!(run(&["--addr", &doubtful.address, "transfer", "b"]).unwrap_err().contains("leadership moves"));
    assert_eq!(doubtful.asked().len(), 1);
    let passing = refusing(503, "no leader is known", "not_executed");
    let refusal = run(&["--addr", &passing.address, "--timeout", "0.9", "transfer", "b"]).unwrap_err();
    assert!(refusal.contains("no leader is known"), "{refusal}");
    assert!(passing.asked().len() > 1);
}

#[test]
fn a_change_that_was_overtaken_is_reckoned_anew() {
    let asked_for_c = AtomicBool::new(false);
    let node = FakeNode::start(move |asked: &FakeRequest| {
        let body = String::from_utf8_lossy(&asked.body);
        let (status, answer) = if asked.line.starts_with("GET") && !asked_for_c.swap(true, Ordering::Relaxed)
        {
            (200, r#"{"index":7,"members":{"voters":["a","b"]},"leaving":[],"goal":null}"#)
        } else if asked.line.starts_with("GET") {
            let going = r#"{"index":8,"members":{"voters":["a","b"],"learners":["c"]},"leaving":[],
                "goal":{"voters":["a","b","c"]}}"#;
            (200, going)
        } else if body.contains(r#""since":8"#) {
            (200, r#"{"index":12}"#)
        } else {
            (409, r#"{"error":"another change of members is under way","outcome":"not_executed"}"#)
        };
        FakeReply::Answer(status, Vec::new(), answer.into())
    });
    run(&["--addr", &node.address, "--timeout", "5", "add", "d"]).unwrap();
    let asked = node.asked();
    let changes: Vec<_> = asked.iter().filter(|asked| asked.line.starts_with("PUT")).collect();
    let wanted = |asked: &FakeRequest| serde_json::from_slice::<Roster>(&asked.body).unwrap().voters;
    assert_eq!(changes.len(), 2);
    assert_eq!((wanted(changes[0]), wanted(changes[1])), (names("abd"), names("abcd")));
}

/// Replaces b, whose disk is 2, at a node that answers the changes like this, the last answer again and again. Once it was asked for a change, it
/// tells of the same members since 12, b with this disk, and knows what stands at `commit` to be committed.
fn replace(answers: &'static [(u16, &'static str)], disk: u64, commit: u64) -> Result<(), String> {
    let changes = AtomicUsize::new(0);
    let node = FakeNode::start(move |asked: &FakeRequest| {
        let is_asked = changes.load(Ordering::Relaxed) > 0;
        let (index, disk, commit) = if is_asked { (12, disk, commit) } else { (7, 2, 9) };
        let (code, answer) = match asked.line.split([' ', '?']).take(2).collect::<Vec<_>>()[..] {
            ["GET", "/status"] => (200, status("leader", commit)),
            ["GET", "/kv"] => (200, "[]".to_owned()),
            ["GET", _] => {
                let members = r#""members":{"voters":["a","b"]},"leaving":[],"goal":null"#;
                (200, format!(r#"{{"index":{index},{members},"disks":{{"a":"1","b":"{disk}"}}}}"#))
            }
            _ => {
                let change = changes.fetch_add(1, Ordering::Relaxed);
                let (code, answer) = answers[change.min(answers.len() - 1)];
                (code, answer.to_owned())
            }
        };
        FakeReply::Answer(code, vec![("Synod-Index", "9".to_owned())], answer.into())
    });
    run(&["--addr", &node.address, "--timeout", "2", "replace", "b"])
}

const LATE: (u16, &str) = (503, r#"{"error":"not done in time","outcome":"unknown"}"#);
const NOTHING_TO_REPLACE: (u16, &str) =
    (400, r#"{"error":"b has no other disk that is known","outcome":"not_executed"}"#);
/// As a node says it that has asked its leader twice.
const NOTHING_LEFT_TO_REPLACE: (u16, &str) =
    (400, r#"{"error":"b has no other disk that is known","outcome":"unknown"}"#);

#[test]
fn a_replacement_that_was_in_doubt_and_is_done_is_no_failure() {
    replace(&[LATE, NOTHING_TO_REPLACE], 3, 12).unwrap();
    replace(&[NOTHING_LEFT_TO_REPLACE], 3, 12).unwrap();
    assert!(replace(&[NOTHING_TO_REPLACE], 3, 12).unwrap_err().contains("no other disk"));
}

#[test]
fn a_replacement_is_not_done_because_somebody_else_has_changed_the_members() {
    let refusal = replace(&[LATE, NOTHING_TO_REPLACE], 2, 12).unwrap_err();
    assert!(refusal.contains("no other disk"), "{refusal}");
}

#[test]
fn a_replacement_that_may_never_be_committed_is_not_done() {
    let refusal = replace(&[LATE, NOTHING_TO_REPLACE], 3, 11).unwrap_err();
    assert!(refusal.contains("no other disk"), "{refusal}");
}

/// What a node says about itself.
fn status(role: &str, commit: u64) -> String {
    format!(
        r#"{{"node":"n","cluster":"test","pid":1,"role":"{role}","leader":"b","term":1,"commit_index":{commit},
            "applied_index":{commit},"members":[],"uptime_ms":1,"links":[]}}"#
    )
}

/// A node that tells how it stands, and takes every change, which is done at 11 then, unless it is told to refuse them.
fn standing(role: &'static str, commit: u64, members: &'static str, change: (u16, &'static str)) -> FakeNode {
    FakeNode::start(move |asked: &FakeRequest| {
        let status = status(role, commit);
        let (code, answer) = match asked.line.split([' ', '?']).take(2).collect::<Vec<_>>()[..] {
            ["GET", "/status"] => (200, status.as_str()),
            ["GET", _] => (200, members),
            _ => change,
        };
        FakeReply::Answer(code, Vec::new(), answer.into())
    })
}

const MISSED: &str =
    r#"{"index":10,"members":{"voters":["b","c"]},"leaving":["a","b","c"],"goal":{"voters":["b","c"]}}"#;
const PRESENT: &str = r#"{"index":11,"members":{"voters":["b","c"]},"leaving":[],"goal":null}"#;
const OVERTAKEN: (u16, &str) =
    (409, r#"{"error":"another change of members is under way","outcome":"not_executed"}"#);
const DONE: (u16, &str) = (200, r#"{"index":11}"#);

#[test]
fn a_removed_node_is_passed_over_for_one_that_is_a_member() {
    let removed = standing("outsider", 9, MISSED, OVERTAKEN);
    let member = standing("follower", 11, PRESENT, DONE);
    let addresses = format!("{},{}", removed.address, member.address);
    run(&["--addr", &addresses, "--timeout", "0.9", "add", "a", "--learner"]).unwrap();
    run(&["--addr", &addresses, "list"]).unwrap();
    let asked: Vec<_> = removed.asked().into_iter().map(|asked| asked.line).collect();
    assert!(asked.iter().all(|line| line.starts_with("GET /status")), "{asked:?}");
}

#[test]
fn a_founder_on_a_new_disk_is_replaced_among_the_present_members() {
    let member = standing("follower", 11, PRESENT, DONE);
    let link =
        format!(r#""links":[{{"peer":"b","connected":true,"queued_bytes":0,"http":"{}"}}]"#, member.address);
    let status = status("follower", 0).replace(r#""links":[]"#, &link);
    let emptied = FakeNode::start(move |asked: &FakeRequest| {
        let (code, answer) = match asked.line.split([' ', '?']).take(2).collect::<Vec<_>>()[..] {
            ["GET", "/status"] => (200, status.as_str()),
            ["GET", _] => (200, r#"{"index":0,"members":{"voters":["a","b","c"]},"leaving":[],"goal":null}"#),
            _ if String::from_utf8_lossy(&asked.body).contains(r#""since":11"#) => DONE,
            _ => OVERTAKEN,
        };
        FakeReply::Answer(code, Vec::new(), answer.into())
    });
    for addresses in [emptied.address.clone(), format!("{},{}", emptied.address, member.address)] {
        run(&["--addr", &addresses, "--timeout", "5", "replace", "c"]).unwrap();
    }
}

#[test]
fn who_the_members_are_after_a_change_is_told_by_a_node_that_has_heard_of_it() {
    let behind = standing("follower", 10, MISSED, DONE);
    let member = standing("follower", 11, PRESENT, DONE);
    let addresses = format!("{},{}", behind.address, member.address);
    let line = Line::try_parse_from(["member", "--addr", &addresses, "remove", "a"]).unwrap();
    line.command.run(Form::People).unwrap();
    let told = member.asked().last().map(|asked| asked.line.clone());
    assert!(told.is_some_and(|line| line.starts_with("GET /members")));
}

#[test]
fn a_name_given_twice_is_refused_before_anybody_is_asked() {
    let node = standing("leader", 11, PRESENT, DONE);
    for members in [
        &["--voters", "a,a"][..],
        &["--voters", "a,b", "--witnesses", "c,c"],
        &["--voters", "a,b", "--learners", "c,d,c"],
        &["--voters", "a,b", "--learners", "b"],
    ] {
        let refusal = run(&[&["--addr", &node.address, "set"], members].concat()).unwrap_err();
        assert!(refusal.contains("twice"), "{refusal}");
    }
    assert_eq!(node.asked().len(), 0);
}

#[test]
fn a_node_is_told_to_take_no_longer_than_the_command_may() {
    let node = refusing(503, "no leader is known", "not_executed");
    run(&["--addr", &node.address, "--timeout", "0.5", "transfer"]).unwrap_err();
    for asked in node.asked() {
        let (_, after) = asked.line.split_once("timeout_ms=").unwrap();
        let time_limit: String = after.chars().take_while(char::is_ascii_digit).collect();
        assert!(time_limit.parse::<u64>().unwrap() <= 500, "{}", asked.line);
    }
}

fn names(letters: &str) -> Vec<String> {
    letters.chars().map(String::from).collect()
}
