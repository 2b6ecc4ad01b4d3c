//! Tests of effects that wait for a write, for a snapshot, and for ever.

use bytes::Bytes;

use crate::interpreter::{Interpreter, Questions};
use crate::log::SnapshotMeta;
use crate::protocol::{Effect, Input, LogWork, Outbox, Protocol, Recovered};
use crate::raft::{Command, Config, Raft, Record, Reply};
use crate::types::{LogIndex, LogTime, NodeId, RequestId, Term, Timestamp, Token, WriteId};

fn interpreter() -> Interpreter<Raft> {
    let config = Config::sim(NodeId(1), [NodeId(1)].into());
    Interpreter::new(Raft::restore(config.into(), 1, Recovered::default()))
}

fn meta(index: u64) -> SnapshotMeta {
    SnapshotMeta { index: LogIndex(index), term: Term(1), time: LogTime(0), configuration: Bytes::new() }
}

fn persist(id: u64) -> Effect<Raft> {
    Effect::Persist { id: WriteId(id), records: Vec::<Record>::new().into() }
}

fn install(id: u64, from: u64) -> Effect<Raft> {
    Effect::Log(LogWork::InstallSnapshot { id: WriteId(id), from: NodeId(from), meta: meta(id) })
}

fn reply(token: u64, after: u64) -> Effect<Raft> {
    Effect::Reply {
        token: Token(token),
        reply: Reply::ReadReady { index: LogIndex(1) },
        after: WriteId(after),
    }
}

/// What is carried out now, in short.
fn released(interpreter: &mut Interpreter<Raft>) -> Vec<String> {
    std::iter::from_fn(|| interpreter.release()).map(|effect| name(&effect)).collect()
}

fn name(effect: &Effect<Raft>) -> String {
    let words = format!("{effect:?}");
    let words = words.strip_prefix("Log(").unwrap_or(&words);
    let end = words.find(|letter: char| !letter.is_alphabetic()).unwrap_or(words.len());
    let number = effect.write().unwrap_or(effect.after());
    format!("{} {}", &words[..end], number.0)
}

#[test]
fn words_wait_for_their_write_and_nothing_else_does() {
    let mut interpreter = interpreter();
    assert!(interpreter.admit(reply(1, 0)).is_some(), "there is nothing to wait for");
    assert!(interpreter.admit(persist(1)).is_some());
    assert!(interpreter.admit(reply(2, 1)).is_none());
    assert!(interpreter.admit(persist(2)).is_some(), "the disk keeps the order of writes");
    assert!(interpreter.admit(reply(3, 2)).is_none());
    interpreter.persisted(WriteId(1));
    assert_eq!(released(&mut interpreter), ["Reply 1"]);
    interpreter.persisted(WriteId(2));
    assert_eq!(released(&mut interpreter), ["Reply 2"]);
    assert!(interpreter.admit(reply(4, 2)).is_some());
}

#[test]
fn what_changes_log_or_state_waits_until_a_snapshot_is_in_place() {
    let mut interpreter = interpreter();
    assert!(interpreter.admit(persist(1)).is_some());
    let waiting: [Effect<Raft>; 7] = [
        install(2, 2),
        persist(3),
        Effect::Truncate { id: WriteId(4), from: LogIndex(6) },
        Effect::Compact { id: WriteId(5), upto: LogIndex(5) },
        Effect::Log(LogWork::Apply { entries: Vec::new().into() }),
        Effect::Log(LogWork::TakeSnapshot { meta: meta(5) }),
        install(6, 3),
    ];
    for effect in waiting {
        assert!(interpreter.admit(effect.clone()).is_none(), "{effect:?}");
    }
    let load = Effect::Log(LogWork::Load {
        request: RequestId(1),
        from: LogIndex(6),
        to: LogIndex(6),
        max_bytes: 1,
    });
    for effect in [load, Effect::Log(LogWork::DropSnapshot { from: NodeId(2) }), reply(1, 0)] {
        assert!(interpreter.admit(effect.clone()).is_some(), "{effect:?}");
    }
    assert_eq!(released(&mut interpreter), Vec::<String>::new(), "an earlier write is not durable");
    interpreter.persisted(WriteId(1));
    assert_eq!(released(&mut interpreter), ["InstallSnapshot 2"]);
    assert_eq!(interpreter.installing(), Some(WriteId(2)));
    assert!(interpreter.has_snapshot_of(NodeId(2)) && interpreter.has_snapshot_of(NodeId(3)));
    interpreter.persisted(WriteId(2));
    assert_eq!(released(&mut interpreter), Vec::<String>::new(), "its state is not the application's yet");
    interpreter.installed();
    let next = ["Persist 3", "Truncate 4", "Compact 5", "Apply 0", "TakeSnapshot 0"];
    assert_eq!(released(&mut interpreter), next, "up to the next installation");
    interpreter.persisted(WriteId(5));
    assert_eq!(released(&mut interpreter), ["InstallSnapshot 6"]);
    assert!(interpreter.admit(persist(7)).is_none());
    interpreter.installed();
    assert_eq!(released(&mut interpreter), ["Persist 7"]);
    assert!(interpreter.admit(persist(8)).is_some() && !interpreter.has_snapshot_of(NodeId(3)));
}

#[test]
fn after_a_failed_write_nothing_is_written_or_promised() {
    let mut interpreter = interpreter();
    assert!(interpreter.admit(persist(1)).is_some());
    assert!(interpreter.admit(reply(1, 1)).is_none());
    assert!(interpreter.fail() && !interpreter.fail(), "told once");
    interpreter.persisted(WriteId(1));
    assert_eq!(released(&mut interpreter), Vec::<String>::new());
    assert!(interpreter.admit(persist(2)).is_none() && interpreter.admit(install(3, 2)).is_none());
    assert!(interpreter.admit(reply(2, 3)).is_none());
    assert!(interpreter.admit(reply(3, 0)).is_some(), "a refusal promises nothing");
    assert!(released(&mut interpreter).is_empty());
}

#[test]
fn a_question_has_one_answer() {
    let mut questions = Questions::default();
    let (first, second) = (questions.ask('a'), questions.ask('b'));
    assert_eq!(questions.answer(second), Some('b'));
    assert_eq!(questions.answer(second), None);
    questions.open(Token(9), 'c');
    assert_eq!(questions.ask('d'), Token(10), "no token is used twice");
    assert_eq!(questions.answer(first), Some('a'));
    questions.clear();
    assert!(questions.is_empty());
}

#[test]
fn machines_that_share_an_outbox_have_numbers_of_their_own() {
    let (mut one, mut other, mut outbox) = (interpreter(), interpreter(), Outbox::default());
    for it in [&mut one, &mut other] {
        let token = it.questions.ask(());
        it.handle(Timestamp(1), Input::Command { token, command: Command::Campaign }, &mut outbox);
        let writes: Vec<_> = outbox.drain().filter_map(|effect| effect.write()).collect();
        assert_eq!(writes.first(), Some(&WriteId(1)));
        assert_eq!(writes.last(), Some(&it.last_write()));
    }
}
