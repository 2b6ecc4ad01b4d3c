//! The run card: the injected faults, the operations of clients meanwhile, and the verdict.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::crash::Crash;
use super::fault::Fault;
use super::recorder::{OperationCounts, Recorder, RecoveryTimerId};
use super::workload::Assessment;
use crate::check::HistoryVerdict;
use crate::duration::readable;
use crate::table::{Align, Table};

/// What came of an injection.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum InjectionOutcome {
    /// It struck; recovery is counted from the mark.
    Installed {
        /// When.
        mark: RecoveryTimerId,
        /// What the node made of it.
        finding: Option<String>,
    },
    /// It was done and struck nothing.
    Idle(String),
    /// It could not be done here.
    Skipped(String),
    /// It struck, and the node that had to notice did not.
    Unnoticed(String),
}

/// An injection and what came of it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct InjectionRecord {
    pub(super) fault: Fault,
    pub(super) words: String,
    pub(super) outcome: InjectionOutcome,
}

/// All that is told in the end.
pub(super) struct RunCard {
    pub(super) seed: u64,
    pub(super) nodes: usize,
    pub(super) clients: u64,
    pub(super) keys: usize,
    pub(super) tally: OperationCounts,
    pub(super) assessment: Assessment,
    pub(super) course: ClusterOutcome,
    pub(super) findings: Box<dyn HistoryVerdict>,
}

/// What the processes did.
pub(super) struct ClusterOutcome {
    pub(super) rows: Vec<FaultRow>,
    /// The nodes that ended by themselves.
    pub(super) crashes: Vec<Crash>,
    /// How long it took after the last fault until all nodes were well, if they were.
    pub(super) settled: Option<Duration>,
    /// The nodes that did not answer the last reads, and why.
    pub(super) silent: Vec<String>,
    pub(super) seconds: f64,
}

/// What is told of one kind.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct FaultRow {
    fault: Fault,
    requested: usize,
    installed: usize,
    /// From the fault to the next answer, the shortest first.
    recoveries: Vec<Duration>,
    /// Why injections were skipped, struck nothing, or went unnoticed, and what was found; each once.
    remarks: Vec<String>,
    skipped: usize,
    unnoticed: usize,
}

impl InjectionOutcome {
    /// It struck, and the node made this of it.
    pub(super) fn found(mark: Option<RecoveryTimerId>, finding: String) -> Self {
        match mark {
            Some(mark) => Self::Installed { mark, finding: Some(finding) },
            None => Self::Idle(finding),
        }
    }
}

impl InjectionRecord {
    /// From when recovery is counted.
    pub(super) fn mark(&self) -> Option<RecoveryTimerId> {
        match self.outcome {
            InjectionOutcome::Installed { mark, .. } => Some(mark),
            InjectionOutcome::Idle(_) | InjectionOutcome::Skipped(_) | InjectionOutcome::Unnoticed(_) => None,
        }
    }
}

impl FaultRow {
    /// The row of a kind.
    pub(super) fn of(fault: Fault, entries: &[InjectionRecord], recorder: &Recorder) -> Self {
        let mut row = Self {
            fault,
            requested: 0,
            installed: 0,
            recoveries: Vec::new(),
            remarks: Vec::new(),
            skipped: 0,
            unnoticed: 0,
        };
        for entry in entries.iter().filter(|entry| entry.fault == fault) {
            row.requested += 1;
            match &entry.outcome {
                InjectionOutcome::Installed { mark, finding } => {
                    row.installed += 1;
                    row.recoveries.extend(recorder.recovered(*mark));
                    finding.iter().for_each(|finding| row.remark("found", finding));
                }
                InjectionOutcome::Idle(why) => row.remark("struck nothing", why),
                InjectionOutcome::Skipped(why) => {
                    row.skipped += 1;
                    row.remark("skipped", why);
                }
                InjectionOutcome::Unnoticed(why) => {
                    row.installed += 1;
                    row.unnoticed += 1;
                    row.remark("NOT NOTICED", why);
                }
            }
        }
        row.recoveries.sort_unstable();
        row
    }

    fn remark(&mut self, kind: &str, why: &str) {
        let remark = format!("{kind}: {why}");
        if !self.remarks.contains(&remark) {
            self.remarks.push(remark);
        }
    }
}

impl RunCard {
    /// What speaks against the cluster, whatever its clients saw.
    pub(super) fn complaints(&self) -> Vec<String> {
        let ClusterOutcome { rows, crashes, settled, silent, .. } = &self.course;
        let mut complaints: Vec<String> = crashes.iter().map(Crash::to_string).collect();
        if rows.iter().any(|row| row.unnoticed > 0) {
            complaints.push("damage went unnoticed".to_owned());
        }
        if self.findings.is_silent() {
            complaints.push("no operation was answered".to_owned());
        }
        if settled.is_none() {
            complaints.push("not all nodes were well after the last fault".to_owned());
        }
        complaints.extend(silent.iter().chain(&self.assessment.violations).cloned());
        complaints
    }

    /// The card for people.
    pub(super) fn text(&self) -> String {
        let Self { seed, nodes, clients, keys, tally, assessment, course, .. } = self;
        let ClusterOutcome { rows, crashes, settled, silent, seconds } = course;
        let mut text = format!(
            "run card: seed {seed}, {nodes} nodes, {clients} clients on {keys} keys, {seconds:.0} s\n\
             operations: {} ok, {} failed, {} unknown; longest time without an answer {}\n\n",
            tally.ok,
            tally.fail,
            tally.info,
            readable(tally.silence)
        );
        let mut table = Table::new(&[
            ("fault", Align::Left),
            ("requested", Align::Right),
            ("installed", Align::Right),
            ("skipped", Align::Right),
            ("next answer after, p50", Align::Right),
            ("max", Align::Right),
        ]);
        for row in rows {
            table.row(vec![
                row.fault.to_string(),
                row.requested.to_string(),
                row.installed.to_string(),
                row.skipped.to_string(),
                median(&row.recoveries).map_or("-".to_owned(), readable),
                row.recoveries.last().copied().map_or("-".to_owned(), readable),
            ]);
        }
        text.push_str(&table.render());
        for row in rows {
            for remark in &row.remarks {
                text.push_str(&format!("{}: {remark}\n", row.fault));
            }
        }
        for crash in crashes {
            text.push_str(&format!("CRASHED: {crash}\n"));
        }
        text.push_str(&match settled {
            Some(took) => format!("\nall nodes well {} after the last fault\n", readable(*took)),
            None => "\nnot all nodes were well after the last fault\n".to_owned(),
        });
        text.push_str(&assessment.text);
        for complaint in silent.iter().chain(&assessment.violations) {
            text.push_str(&format!("{complaint}\n"));
        }
        text.push_str(&format!("verdict: {}", self.findings.text()));
        text
    }

    /// The card for programs.
    pub(super) fn json(&self) -> Json {
        let seconds = |duration: Duration| duration.as_secs_f64();
        let ClusterOutcome { rows, crashes, settled, silent, seconds: lasted } = &self.course;
        let rows: Vec<Json> = rows
            .iter()
            .map(|row| {
                json!({
                    "fault": row.fault.name(), "requested": row.requested, "installed": row.installed,
                    "skipped": row.skipped, "unnoticed": row.unnoticed, "remarks": row.remarks,
                    "recovery_p50_s": median(&row.recoveries).map(seconds),
                    "recovery_max_s": row.recoveries.last().copied().map(seconds),
                })
            })
            .collect();
        // Released versions print `moves` and `version_faults` for every workload.
        let mut json = json!({
            "seed": self.seed, "nodes": self.nodes, "clients": self.clients, "keys": self.keys,
            "seconds": lasted,
            "operations": { "ok": self.tally.ok, "fail": self.tally.fail, "info": self.tally.info },
            "longest_silence_s": seconds(self.tally.silence), "settled_s": settled.map(seconds),
            "faults": rows, "crashes": crashes.iter().map(Crash::to_string).collect::<Vec<_>>(),
            "silent": silent, "moves": null, "version_faults": [],
            "verdict": self.findings.word(), "check": self.findings.json(),
        });
        for (name, value) in &self.assessment.json {
            json[name] = value.clone();
        }
        json
    }
}

fn median(sorted: &[Duration]) -> Option<Duration> {
    sorted.get(sorted.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::operation::{KeyOperation, Reply};

    #[test]
    fn a_row_counts_what_struck_and_says_what_did_not() {
        let directory = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(&directory.path().join("h")).unwrap();
        let mark = recorder.mark();
        let asked = recorder.ask(0, "x", KeyOperation::Read);
        recorder.end(asked, &Reply::Value(None), None);
        let entry = |outcome| InjectionRecord { fault: Fault::Corrupt, words: String::new(), outcome };
        let entries = [
            entry(InjectionOutcome::found(Some(mark), "refused".into())),
            entry(InjectionOutcome::Skipped("too short".into())),
            entry(InjectionOutcome::Skipped("too short".into())),
            entry(InjectionOutcome::Unnoticed("silence".into())),
        ];
        let row = FaultRow::of(Fault::Corrupt, &entries, &recorder);
        assert_eq!((row.requested, row.installed, row.skipped, row.unnoticed), (4, 2, 2, 1));
        assert_eq!(row.recoveries.len(), 1);
        assert_eq!(row.remarks, ["found: refused", "skipped: too short", "NOT NOTICED: silence"]);
        assert_eq!(FaultRow::of(Fault::Kill, &entries, &recorder).requested, 0);
    }
}
