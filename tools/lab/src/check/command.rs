//! The options of `synod check`, its output and its exit codes.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use synod::protocols::sim::check::{Model, Start};

use super::consistency::{Consistency, judge_store};
use super::findings::{Findings, Limits};
use super::history::HistoryFile;
use super::verdict::HistoryVerdict;
use super::{models, report};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};
use crate::text;

/// The exit code for a start that the model cannot have (`EX_USAGE`).
const USAGE: u8 = 64;
/// The exit code for a file that cannot be read, and a report that cannot be written (`EX_IOERR`).
const FILES: u8 = 74;

/// Checks whether a recorded history is linearizable, or has a weaker guarantee.
///
/// Each line of the file is a JSON object as Jepsen writes it, with process, type (invoke, ok, fail, info), f, key and value.
///
/// Exits with 1 if the history lacks the guarantee, 2 if that is unknown, 64 for wrong arguments, 65 for a bad line, 74 for a
/// file that cannot be read or written.
#[derive(Args, Debug)]
pub(crate) struct CheckCommand {
    /// History, in JSON lines; `-` reads it from standard input.
    file: PathBuf,
    /// Type of the object. The list shows its operations.
    #[arg(long, value_enum, required_unless_present = "consistency")]
    model: Option<ModelName>,
    /// Check reads and writes of a store for this guarantee instead. Each value has to be written once.
    #[arg(long, value_enum, conflicts_with_all = ["model", "init", "report", "timeout", "memory"])]
    consistency: Option<Consistency>,
    /// Value at the start, as JSON; nil for the usual one of the model.
    #[arg(long, value_name = "VALUE|nil", allow_hyphen_values = true)]
    init: Option<String>,
    /// Seconds after which the answer is "unknown". With 0, the command answers only what needs no search.
    #[arg(long, value_name = "SECONDS", default_value_t = 60.0, value_parser = seconds, allow_hyphen_values = true)]
    timeout: f64,
    /// Memory for the search, in MiB. The answer is "unknown" when it is full.
    #[arg(long, value_name = "MIB", default_value_t = 2_048)]
    memory: u64,
    /// Draw the history over time in this HTML file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ModelName {
    /// read, write.
    Register,
    /// read, write, cas.
    CasRegister,
    /// get, put, append on strings.
    Kv,
    /// add, read.
    Counter,
    /// add, read.
    Set,
    /// enqueue, dequeue.
    Queue,
    /// acquire, release.
    Mutex,
    /// txn.
    MultiRegister,
}

impl From<ModelName> for Model {
    fn from(name: ModelName) -> Self {
        match name {
            ModelName::Register => Self::Register,
            ModelName::CasRegister => Self::CasRegister,
            ModelName::Kv => Self::Kv,
            ModelName::Counter => Self::Counter,
            ModelName::Set => Self::Set,
            ModelName::Queue => Self::Queue,
            ModelName::Mutex => Self::Mutex,
            ModelName::MultiRegister => Self::MultiRegister,
        }
    }
}

impl CheckCommand {
    /// Does it.
    ///
    /// # Errors
    /// When the history is not linearizable, when that is unknown, and when there is no history; the codes differ.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        if let Some(consistency) = self.consistency {
            return self.conclude(form, &judge_store(&self.file, consistency, &[])?, Ok(()));
        }
        let model = Model::from(self.model.expect("one of the two options is required"));
        let start = models::start(model, self.init.as_deref())
            .map_err(|reason| Failure::new(reason).with_code(USAGE))?;
        if let Some(report) = self.report.as_ref().filter(|report| is_same(report, &self.file)) {
            let sentence = format!("--report {}: that is the history itself", report.display());
            return Err(Failure::new(sentence).with_code(USAGE));
        }
        let record = HistoryFile::read(&self.file, model)?;
        let limits = Limits { seconds: self.timeout, mebibytes: self.memory };
        let findings = Findings::of(model, &start, record, limits)?;
        let reported = self.report.as_ref().map_or(Ok(()), |report| self.report(report, &findings));
        self.conclude(form, &findings, reported)
    }

    fn conclude(
        &self,
        form: Form,
        findings: &dyn HistoryVerdict,
        reported: Result<(), Failure>,
    ) -> Result<(), Failure> {
        match form {
            Form::People => print(findings.text())?,
            Form::Programs => print_json(&findings.json())?,
        }
        // The verdict may have taken an hour: it is told before anything that went wrong with the report.
        reported?;
        let code = findings.code();
        if code == 0 {
            return Ok(());
        }
        Err(Failure::new(format!("{}: {}", text::name(&self.file), findings.sentence())).with_code(code))
    }

    fn report(&self, file: &Path, findings: &Findings) -> Result<(), Failure> {
        let (keys, sentence) = (&findings.record.keys, findings.sentence());
        let title = text::name(&self.file);
        let html = report::html(&title, findings.model, &sentence, keys, &findings.verdicts);
        fs::write(file, html).map_err(|error| Failure::at(file, "write it", error).with_code(FILES))
    }
}

/// Checks a file that holds a history of an object with its usual start.
///
/// # Errors
/// When it cannot be read, or is no history of the model.
pub(crate) fn judge(file: &Path, model: Model, limits: Limits) -> Result<Findings, Failure> {
    Findings::of(model, &Start::Usual, HistoryFile::read(file, model)?, limits)
}

/// Whether two paths lead to one file, by whatever names and links.
fn is_same(one: &Path, other: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    identity(one).is_some_and(|file| identity(other) == Some(file))
}

fn seconds(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(seconds) if (0.0..=1e9).contains(&seconds) => Ok(seconds),
        _ => Err(format!("{text:?} is no number of seconds between 0 and 1e9")),
    }
}
