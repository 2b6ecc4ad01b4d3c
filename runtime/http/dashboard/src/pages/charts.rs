//! The page `samples`: rates and latencies over time.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use synod::protocols::small_code::CollectMap;
use synod::protocols::vec_map::VecMap;
use synod_http::{HttpError, HttpResult};

use super::request::PageRequest;
use crate::recording::recorder::wall_ms;
use crate::recording::samples::{Point, SampleReport, Steps};
use crate::recording::subjects::Subject;
use crate::reports::messages::Question;

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let (seconds, count) = match request.parameter("seconds").unwrap_or("900") {
        "60" => (1, 60),
        "180" => (1, 180),
        "900" => (5, 180),
        other => return Err(HttpError::bad_request(format!("seconds: {other:?} is not 60, 180 or 900"))),
    };
    // Other nodes may not have sampled the last second yet.
    let until = (wall_ms(request.node) / 1000).saturating_sub(1) / seconds * seconds;
    let steps = Steps { from: until.saturating_sub(seconds * count), seconds, count };
    let reports: VecMap<String, SampleReport> = request.ask(Question::Samples(steps)).await;
    let mut sums = VecMap::<Subject, BTreeMap<u64, Point>>::new();
    for (subject, points) in reports.values().flat_map(|report| &report.series) {
        let sum = sums.entry(*subject, Default::default);
        points.iter().for_each(|(step, point)| sum.entry(*step).or_default().add(point));
    }
    let first = reports.values().filter_map(|report| report.first).min().unwrap_or(until);
    let series = sums.iter().map(|(subject, sum)| (subject, series(steps, first, sum))).collect_map();
    Ok(json!({ "from_ms": steps.from * 1000, "step_ms": seconds * 1000, "points": count, "series": series }))
}

/// Steps that end before the second `first` have no values.
fn series(steps: Steps, first: u64, points: &BTreeMap<u64, Point>) -> Value {
    let column = |value: &dyn Fn(Point) -> Value| -> Value {
        let at = |step: u64| {
            let is_known = steps.from + (step + 1) * steps.seconds > first;
            if is_known { value(points.get(&step).copied().unwrap_or_default()) } else { Value::Null }
        };
        (0..steps.count).map(at).collect()
    };
    json!({
        "per_second": column(&|point| json!(point.requests as f64 / steps.seconds as f64)),
        "errors_per_second": column(&|point| json!(point.errors as f64 / steps.seconds as f64)),
        "mean_us": column(&|point| json!(point.sum_us.checked_div(point.timed))),
        "p99_us": column(&|point| json!((point.timed > 0).then_some(point.p99_us))),
    })
}
