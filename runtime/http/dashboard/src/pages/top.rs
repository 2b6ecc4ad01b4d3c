//! The page `top`: where the time goes.

use futures_util::future::join;
use serde_json::{Value, json};
use synod::internal::recent_verdict;
use synod::node::ProblemKind;
use synod::services::verdict::Finding;
use synod_http::HttpResult;

use super::request::PageRequest;
use crate::reports::messages::{LoadReport, Question};
use crate::top::TopReport;
use crate::top::causes::explain;

/// The number of rows of a table from all members together, and the least that a member may send.
const REPORTED_ROWS: (usize, usize) = (1_000, 10);

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let question = Question::Load { rows_max: request.share(REPORTED_ROWS) };
    let (mut reports, verdict) =
        join(request.ask::<LoadReport>(question), recent_verdict(request.node)).await;
    let mut findings = verdict.findings.clone();
    // That verdict does not wait for a slow member, and takes its copies for missing.
    let is_late = |it: &Finding| {
        it.kind == ProblemKind::NodeDown && it.nodes.iter().any(|node| reports.contains_key(node))
    };
    if findings.iter().any(is_late) {
        use ProblemKind::{DiskFull, DiskHung, FailingRequests, Overload, PortFull};
        findings.retain(|it| matches!(it.kind, DiskFull | DiskHung | FailingRequests | Overload | PortFull));
    }
    let is_redacted = !request.may_see_all_names();
    if is_redacted {
        findings.iter_mut().for_each(Finding::redact);
        reports.values_mut().for_each(|it| it.keep_names(0));
    }
    let mut report = TopReport { is_redacted, ..TopReport::of(&reports, &request.silent.borrow()) };
    explain(&mut report, &findings);
    Ok(json!(report))
}
