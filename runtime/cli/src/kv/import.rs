//! `synod kv import`

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use synod_http::internal::{Condition, Step, StepResult, Transacted, Transaction};

use super::options::{encoded, refused};
use super::pool;
use super::rows::{Row, RowFile};
use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// How long a row is tried, unless the options say otherwise: long enough for a leader's death and another one's.
const ROW_TIMEOUT: Duration = Duration::from_secs(60);
/// How many failed rows are named to people.
const NAMED: usize = 20;
/// Maximum number of rows in one step. The nodes remember the answer to so many, which a retry may need.
const BLOCK_ROWS: usize = 256;
/// Maximum number of bytes in one step, unless it is a single row.
const BLOCK_BYTES: usize = 256 << 10;

/// Writes each row of a file to the map. The first field is the key, the whole row is the value.
///
/// You can repeat an import: it skips rows that the map already has. The command retries each row for --timeout seconds. If no
/// node answers for so long, it ends.
#[derive(Args, Debug)]
pub(crate) struct Import {
    #[command(flatten)]
    rows: RowFile,
    /// Maximum number of requests at a time.
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: u16,
}

/// What became of one row.
#[derive(Clone, Debug, PartialEq, Eq)]
enum RowOutcome {
    /// Written, and acknowledged by the cluster.
    Acknowledged,
    /// The map had it already.
    Unchanged,
    /// Not acknowledged.
    Failed(FailedRow),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct FailedRow {
    line: usize,
    key: String,
    reason: String,
}

/// What became of all rows.
#[derive(Debug, Default, Serialize)]
struct Report {
    rows: usize,
    acknowledged: usize,
    unchanged: usize,
    failed: usize,
    seconds: f64,
    failures: Vec<FailedRow>,
}

impl Import {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let rows = self.rows.read()?;
        let client = Client::new(connection)?;
        let time_limit = TimeLimit(connection.timeout.unwrap_or(ROW_TIMEOUT));
        let begun = Instant::now();
        let importer = Importer { client, time_limit, gone: AtomicBool::new(false) };
        let jobs = usize::from(self.jobs);
        let fates = pool::each(&blocks(&rows), jobs, "importing", |rows| importer.import(rows)).concat();
        let report = Report::of(fates, begun.elapsed());
        match form {
            Form::People => print(report.text())?,
            Form::Programs => print_json(&report)?,
        }
        if report.failed == 0 {
            return Ok(());
        }
        let (failed, file) = (report.failed, self.rows.name());
        Err(Failure::new(format!("{failed} of {} rows of {file} were not acknowledged", report.rows)))
    }
}

/// The rows in blocks that are each written in one step.
fn blocks(rows: &[Row]) -> Vec<&[Row]> {
    let (mut blocks, mut rest) = (Vec::new(), rows);
    while !rest.is_empty() {
        let mut bytes = 0;
        let fitting = rest.iter().take(BLOCK_ROWS).take_while(|row| {
            // The key is sent to be compared, written and read.
            bytes += 3 * row.key.len() + row.value.len();
            bytes <= BLOCK_BYTES
        });
        let (block, others) = rest.split_at(fitting.count().max(1));
        blocks.push(block);
        rest = others;
    }
    blocks
}

/// Writes blocks of rows. Shared by threads.
struct Importer {
    client: Client,
    time_limit: TimeLimit,
    /// Whether nobody answered for as long as a row is tried: then the rest is not tried either.
    gone: AtomicBool,
}

impl Importer {
    /// What becomes of each of the rows.
    fn import(&self, rows: &[Row]) -> Vec<RowOutcome> {
        let failed = |reason: &str| rows.iter().map(|row| RowOutcome::failed(row, reason)).collect();
        if self.gone.load(Ordering::Relaxed) {
            return failed(&format!("not tried: nobody answered for {:?}", self.time_limit.0));
        }
        let imported = match rows {
            [row] => self.import_one(row).map(|fate| Some(vec![fate])),
            _ => self.import_together(rows),
        };
        match imported {
            Ok(Some(fates)) => fates,
            // Nothing of the step was done. Smaller ones may be, and tell which row is at fault.
            Ok(None) => {
                let (first, second) = rows.split_at(rows.len() / 2);
                [self.import(first), self.import(second)].concat()
            }
            Err(silence) => {
                self.gone.store(true, Ordering::Relaxed);
                failed(&silence)
            }
        }
    }

    /// Writes rows in one step, or, if some of their keys are there, reads them and writes those that differ; `None` when that was refused.
    fn import_together(&self, rows: &[Row]) -> Result<Option<Vec<RowOutcome>>, String> {
        let absent =
            |row: &Row| Condition { key: row.key.clone(), absent: Some(true), ..Condition::default() };
        let begin = Transaction {
            compare: rows.iter().map(absent).collect(),
            then: rows.iter().map(put).collect(),
            otherwise: rows.iter().map(|row| Step::Get { key: row.key.clone() }).collect(),
        };
        let Some(begun) = self.transact(&begin)? else { return Ok(None) };
        if begun.succeeded {
            return Ok(Some(vec![RowOutcome::Acknowledged; rows.len()]));
        }
        let is_there = |(row, result): (&Row, &StepResult)| matches!(result, StepResult::Get(Some(found)) if found.value == encoded(&row.value));
        let there: Vec<bool> = rows.iter().zip(&begun.results).map(is_there).collect();
        let then: Vec<Step> =
            rows.iter().zip(&there).filter(|(_, there)| !**there).map(|(row, _)| put(row)).collect();
        if !then.is_empty() && self.transact(&Transaction { then, ..Transaction::default() })?.is_none() {
            return Ok(None);
        }
        let fate = |there| if there { RowOutcome::Unchanged } else { RowOutcome::Acknowledged };
        Ok(Some(there.into_iter().map(fate).collect()))
    }

    /// What a transaction did, `None` when it was refused; an error when no node answered in time.
    fn transact(&self, transaction: &Transaction) -> Result<Option<Transacted>, String> {
        let body = serde_json::to_vec(transaction).map_err(|error| error.to_string())?;
        let post = Request::post(Path::new("/txn"), self.client.idempotency_key());
        let answer = self.client.call(&Request { body, ..post }, self.time_limit);
        let answer = answer.map_err(|silence| silence.to_string())?;
        Ok(serde_json::from_slice(&answer.body).ok().filter(|_| answer.status == 200))
    }

    /// What becomes of a row that is written alone; an error when no node answered in time.
    fn import_one(&self, row: &Row) -> Result<RowOutcome, String> {
        let path = Path::of_key(&row.key);
        let call = |request: Request| {
            self.client.call(&request, self.time_limit).map_err(|silence| silence.to_string())
        };
        let present = call(Request::read(path.clone()))?;
        match present.status {
            200 if present.body == row.value => return Ok(RowOutcome::Unchanged),
            200 | 404 => {}
            _ => return Ok(RowOutcome::failed(row, &refused(&row.key, &present).to_string())),
        }
        let answer = call(Request::put(path, self.client.idempotency_key(), row.value.clone()))?;
        Ok(match answer.status {
            200 | 201 => RowOutcome::Acknowledged,
            _ => RowOutcome::failed(row, &refused(&row.key, &answer).to_string()),
        })
    }
}

fn put(row: &Row) -> Step {
    Step::Put { key: row.key.clone(), value: encoded(&row.value), lease: None }
}

impl RowOutcome {
    fn failed(row: &Row, reason: &str) -> Self {
        Self::Failed(FailedRow { line: row.line, key: row.key.clone(), reason: reason.to_owned() })
    }
}

impl Report {
    fn of(fates: Vec<RowOutcome>, took: Duration) -> Self {
        let mut report = Self { rows: fates.len(), seconds: took.as_secs_f64(), ..Self::default() };
        for fate in fates {
            match fate {
                RowOutcome::Acknowledged => report.acknowledged += 1,
                RowOutcome::Unchanged => report.unchanged += 1,
                RowOutcome::Failed(row) => report.failures.push(row),
            }
        }
        report.failures.sort_by_key(|row| row.line);
        report.failed = report.failures.len();
        report
    }

    fn text(&self) -> String {
        let Self { rows, acknowledged, unchanged, failed, seconds, .. } = self;
        let rate = *rows as f64 / seconds.max(1e-9);
        let mut text = format!(
            "{acknowledged} acknowledged, {unchanged} unchanged, {failed} failed of {rows} rows in {seconds:.1} s ({rate:.0} rows/s)\n"
        );
        for row in self.failures.iter().take(NAMED) {
            text.push_str(&format!("line {}, key {:?}: {}\n", row.line, row.key, row.reason));
        }
        if self.failures.len() > NAMED {
            text.push_str(&format!("and {} more\n", self.failures.len() - NAMED));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_bounded_in_rows_and_bytes_and_leave_nothing_out() {
        let row = |line: usize, size| Row { line, key: "k".into(), value: vec![b'x'; size] };
        let mut rows: Vec<Row> = (0..600).map(|line| row(line, 10)).collect();
        rows.extend([
            row(600, BLOCK_BYTES / 2),
            row(601, BLOCK_BYTES / 2),
            row(602, 2 * BLOCK_BYTES),
            row(603, 1),
        ]);
        let blocks = blocks(&rows);
        assert_eq!(blocks.iter().map(|block| block.len()).collect::<Vec<_>>(), [256, 256, 89, 1, 1, 1]);
        assert_eq!(blocks.concat(), rows);
    }

    #[test]
    fn a_report_counts_and_names_in_the_order_of_the_file() {
        let failed =
            |line| RowOutcome::Failed(FailedRow { line, key: format!("k{line}"), reason: "gone".into() });
        let fates = vec![
            RowOutcome::Acknowledged,
            failed(9),
            RowOutcome::Unchanged,
            failed(3),
            RowOutcome::Acknowledged,
        ];
        let report = Report::of(fates, Duration::from_secs(2));
        let text = report.text();
        assert_eq!(
            text.lines().next().unwrap(),
            "2 acknowledged, 1 unchanged, 2 failed of 5 rows in 2.0 s (2 rows/s)"
        );
        assert_eq!(text.lines().nth(1).unwrap(), "line 3, key \"k3\": gone");
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!((&json["acknowledged"], &json["failures"][1]["line"]), (&2.into(), &9.into()));
    }
}
