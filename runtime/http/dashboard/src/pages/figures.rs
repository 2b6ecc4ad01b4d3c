//! Adds up the figures of all members by name, and keeps the rows that a client may see.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};
use synod::protocols::small_code::SortCold;
use synod::protocols::vec_map::VecMap;

use super::request::PageRequest;
use crate::recording::counts::NamedFigures;
use crate::recording::subjects::Subject;
use crate::reports::messages::{FigureReport, Question};

/// Maximum number of rows of a subject on a page.
const ROWS_MAX: usize = 200;
/// The number of rows of a subject from all members together, and the least that a member may send.
const REPORTED_ROWS: (usize, usize) = (8_000, 40);

pub(super) struct ClusterFigures<'a> {
    request: &'a PageRequest<'a>,
    reports: VecMap<String, FigureReport>,
    /// The rows that were left out for lack of a right, and for the limit.
    pub(super) hidden: usize,
    pub(super) omitted: usize,
}

impl<'a> ClusterFigures<'a> {
    pub(super) async fn ask(request: &'a PageRequest<'a>, subjects: &[Subject]) -> Self {
        let question =
            Question::Figures { subjects: subjects.to_vec(), rows_max: request.share(REPORTED_ROWS) };
        Self { request, reports: request.ask(question).await, hidden: 0, omitted: 0 }
    }

    /// The sums of a subject, the busiest first.
    pub(super) fn rows(&mut self, subject: Subject) -> Vec<(String, NamedFigures)> {
        let mut sums = BTreeMap::<String, NamedFigures>::new();
        for (name, figures) in self.reports.values().filter_map(|report| report.get(&subject)).flatten() {
            sums.entry(name.clone()).or_default().add(figures);
        }
        // Names in parentheses count the requests for unknown kinds and routes.
        sums.retain(|name, sum| !name.starts_with('(') || sum.total.requests > 0);
        let (mut rows, hidden): (Vec<_>, Vec<_>) =
            sums.into_iter().partition(|(name, _)| self.request.may_see(subject.right(name).as_deref()));
        self.hidden += hidden.len();
        self.omitted += rows.len().saturating_sub(ROWS_MAX);
        rows.sort_by_cached_key(|(_, sum)| Reverse(sum.rank()));
        rows.truncate(ROWS_MAX);
        rows.sort_cold_by_key(|(_, sum)| Reverse(sum.recent.requests));
        rows
    }

    /// The figures of one name on each node that has it.
    pub(super) fn by_node(
        &self,
        subject: Subject,
        name: &str,
    ) -> impl Iterator<Item = (&String, &NamedFigures)> {
        self.reports.iter().filter_map(move |(node, report)| Some((node, report.get(&subject)?.get(name)?)))
    }
}

/// The rates and latencies of a name, and these of its gauges.
pub(super) fn rate_row(name: &str, figures: &NamedFigures, gauges: &[&str]) -> Value {
    let row = json!({
        "name": name,
        "per_second": figures.per_second,
        "errors_per_second": figures.errors_per_second,
        "mean_us": figures.recent.mean_us(),
        "p99_us": figures.recent.p99_us(),
        "total": figures.total.requests,
        "total_errors": figures.total.errors,
    });
    with_gauges(row, figures, gauges)
}

pub(super) fn with_gauges(mut row: Value, figures: &NamedFigures, gauges: &[&str]) -> Value {
    for gauge in gauges {
        row[*gauge] = figures.gauge(gauge).into();
    }
    row
}
