//! `synod check --consistency`: the verdict on the history of a store. The checkers are in `synod_protocols`.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use clap::ValueEnum;
use serde_json::{Value as Json, json};
use synod::protocols::sim::check::{Call, Model, Returned, Start, Value, Verdict, check_keys};
use synod::protocols::sim::{Ending, Operation};
use synod::protocols::store::invariants::{
    Anomaly, Guarantee, Resolution, Rule, StoreAccess, StoreHistory, check,
};

use super::history::{FILES, fault};
use super::store_history::StoreFile;
use super::verdict::HistoryVerdict;
use crate::failure::Failure;
use crate::text;

/// Maximum memory of the search for a linearization of one key. It is no time, so that a seed always has the same verdict.
const SEARCH_BYTES_MAX: u64 = 64 << 20;

/// A guarantee that is weaker than linearizability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Consistency {
    /// A read sees every write that completed before it began, or a later one.
    Regular,
    /// Causal order and the four session guarantees. A process is a session.
    Causal,
    /// The reads with `"final":true` agree, and no acknowledged write is lost.
    Eventual,
}

/// The result of the checks of one file.
pub(crate) struct StoreFindings {
    file: StoreFile,
    /// The guarantee that is broken, or else the first one.
    consistency: Consistency,
    anomaly: Option<Anomaly>,
    /// The keys that `eventual` cannot judge.
    without_final_read: usize,
}

impl Consistency {
    /// Checks a history.
    pub(crate) fn check(self, resolution: Resolution, history: &StoreHistory) -> Result<(), Anomaly> {
        let guarantee = match self {
            Self::Regular => Guarantee::Regular,
            Self::Causal => Guarantee::Causal,
            Self::Eventual => Guarantee::Eventual,
        };
        check(guarantee, resolution, history)
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().expect("every guarantee has a name").get_name())
    }
}

/// Checks a file for one guarantee, and then for further ones.
///
/// # Errors
/// When it cannot be read, is no history, or writes a value twice.
pub(crate) fn judge_store(
    path: &Path,
    first: Consistency,
    further: &[Consistency],
) -> Result<StoreFindings, Failure> {
    let bytes = text::read(path).map_err(|failure| failure.with_code(FILES))?;
    let file = StoreFile::parse(&bytes).map_err(|(line, reason)| fault(path, line, &reason))?;
    let (all, operations) = ([&[first], further].concat(), file.history.operations());
    let broken = all.iter().find_map(|it| Some((*it, it.check(file.resolution, &file.history).err()?)));
    if let Some((_, Anomaly { rule: Rule::UniqueValues, operations: both, .. })) = &broken {
        let [earlier, later] = [both[0], both[1]].map(|at| operations[at].invoked.0);
        let reason =
            format!("line {earlier} writes the same value to this key, and this check needs each value once");
        return Err(fault(path, later, &reason));
    }
    let without_final_read =
        if all.contains(&Consistency::Eventual) { unread_keys(&file.history) } else { 0 };
    let (consistency, anomaly) = broken.map_or((first, None), |(it, anomaly)| (it, Some(anomaly)));
    Ok(StoreFindings { without_final_read, file, consistency, anomaly })
}

/// The number of keys without a final read that began after their last acknowledged write.
fn unread_keys(history: &StoreHistory) -> usize {
    let operations = history.operations();
    let mut last_writes: BTreeMap<_, _> = operations.iter().map(|it| (it.action.key(), None)).collect();
    let answered = || operations.iter().filter(|it| matches!(it.ending, Ending::Ok(_)));
    for write in answered().filter(|it| !it.action.is_read()) {
        last_writes.entry(write.action.key()).and_modify(|last| *last = Some(write.ended).max(*last));
    }
    for read in answered().filter(|it| matches!(it.action, StoreAccess::FinalRead { .. })) {
        if last_writes.get(&read.action.key()).is_some_and(|last| *last < Some(read.invoked)) {
            last_writes.remove(&read.action.key());
        }
    }
    last_writes.len()
}

/// Whether a history without siblings is that of one register for each key. `None` if the search is too large.
pub(crate) fn is_linearizable(history: &StoreHistory) -> Option<bool> {
    let value = |value: Option<&u64>| value.map_or(Value::Nil, |value| Value::Integer(value.cast_signed()));
    let mut keys = BTreeMap::<u64, Vec<_>>::new();
    for Operation { client, action, invoked, ending, ended } in history.operations() {
        let call = match action {
            StoreAccess::Write { value: written, .. } => Call::Write(value(Some(written))),
            StoreAccess::Delete { .. } => Call::Write(Value::Nil),
            _ => Call::Read,
        };
        let ending = match ending {
            Ending::Ok(values) if action.is_read() => Ending::Ok(Returned::Value(value(values.first()))),
            Ending::Ok(_) => Ending::Ok(Returned::Done),
            Ending::Fail => Ending::Fail,
            Ending::Info => Ending::Info,
        };
        let operation = Operation { client: *client, action: call, invoked: *invoked, ending, ended: *ended };
        keys.entry(action.key()).or_default().push(operation);
    }
    let verdicts =
        check_keys(Model::Register, &Start::Usual, &keys, |_, it| it.bytes < SEARCH_BYTES_MAX).ok()?;
    if verdicts.values().any(|verdict| matches!(verdict, Verdict::NotLinearizable(_))) {
        return Some(false);
    }
    verdicts.values().all(|verdict| *verdict != Verdict::Unknown).then_some(true)
}

impl StoreFindings {
    /// The first line and the words of each operation of the violation.
    fn witnesses(&self) -> impl Iterator<Item = (u64, String)> {
        let positions = self.anomaly.iter().flat_map(|anomaly| &anomaly.operations);
        positions.map(|at| (self.file.history.operations()[*at].invoked.0, self.file.describe(*at)))
    }

    fn conflicts(&self) -> &'static str {
        if self.file.resolution == Resolution::Siblings { "siblings" } else { "last-writer-wins" }
    }
}

impl HistoryVerdict for StoreFindings {
    fn code(&self) -> u8 {
        match (&self.anomaly, self.without_final_read) {
            (Some(_), _) => 1,
            (None, 0) => 0,
            (None, _) => 2,
        }
    }

    fn word(&self) -> String {
        match self.code() {
            0 => self.consistency.to_string(),
            1 => format!("not {}", self.consistency),
            _ => "unknown".to_owned(),
        }
    }

    fn sentence(&self) -> String {
        match (&self.anomaly, self.witnesses().last()) {
            (Some(anomaly), Some((line, _))) => {
                format!("{}: line {line} breaks \"{}\"", self.word(), anomaly.rule)
            }
            _ if self.without_final_read > 0 => {
                format!(
                    "unknown: no read with \"final\":true after the last write, for {} of the keys",
                    self.without_final_read
                )
            }
            _ => self.word(),
        }
    }

    fn text(&self) -> String {
        let mut text = format!(
            "{}\n{} operations, judged as {}\n",
            self.sentence(),
            self.operations(),
            self.conflicts()
        );
        text.extend(self.witnesses().map(|(line, words)| format!("  line {line}: {words}\n")));
        if self.is_silent() {
            text.push_str("no operation was answered\n");
        }
        text
    }

    fn json(&self) -> Json {
        let part: Vec<Json> =
            self.witnesses().map(|(line, words)| json!({ "line": line, "operation": words })).collect();
        json!({
            "verdict": self.word(),
            "consistency": self.consistency.to_string(),
            "conflicts": self.conflicts(),
            "operations": self.operations(),
            "undecided": self.without_final_read,
            "rule": self.anomaly.as_ref().map(|anomaly| anomaly.rule.to_string()),
            "part": part,
        })
    }

    fn operations(&self) -> usize {
        self.file.events.len()
    }

    fn is_silent(&self) -> bool {
        !self.file.history.operations().iter().any(|operation| matches!(operation.ending, Ending::Ok(_)))
    }
}
