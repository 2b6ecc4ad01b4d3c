//! The page `events`: the events of all members in one list. An event that several of them observed appears once.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use synod::protocols::small_code::SortCold;
use synod::protocols::vec_map::VecMap;
use synod_http::{HttpError, HttpResult};

use super::request::PageRequest;
use crate::recording::events::{EventKind, ObservedEvent};
use crate::reports::messages::Question;

/// Maximum number of events on the page.
const EVENTS_MAX: usize = 500;
/// The number of events from all members together, and the least that a member may send.
const REPORTED_EVENTS: (usize, usize) = (8_000, 40);
/// Maximum number of observers that an event names.
const OBSERVERS_MAX: usize = 10;
/// Equal texts of different nodes within this time are one event.
const SAME_EVENT_MS: u64 = 10_000;

pub(super) async fn page(request: &PageRequest<'_>) -> HttpResult<Value> {
    let kind = request.parameter("kind").map(|kind| EventKind::deserialize(Value::from(kind))).transpose();
    let kind = kind.map_err(|error| HttpError::bad_request(format!("kind: {error}")))?;
    let reports: VecMap<String, Vec<ObservedEvent>> =
        request.ask(Question::Events { kind, count: request.share(REPORTED_EVENTS) }).await;
    let may_see = |event: &ObservedEvent| {
        request.may_see(event.right.as_deref())
            && (event.kind != EventKind::Problem || request.may_see_all_names())
    };
    let (events, hidden): (Vec<_>, Vec<_>) =
        merged(&reports).into_iter().partition(|(event, _)| may_see(event));
    let row = |(event, observers): &(&ObservedEvent, Vec<&str>)| {
        let (ObservedEvent { at_ms, kind, level, text, .. }, mut seen_by) = (event, observers.clone());
        seen_by.sort_unstable();
        seen_by.truncate(OBSERVERS_MAX);
        json!({ "at_ms": at_ms, "kind": kind, "level": level, "text": text, "seen_by": seen_by })
    };
    Ok(json!({
        "events": events.iter().rev().take(EVENTS_MAX).map(row).collect::<Value>(),
        "hidden": hidden.len(),
        "omitted": events.len().saturating_sub(EVENTS_MAX),
    }))
}

/// The events with their observers, in the order of their first observation.
fn merged(reports: &VecMap<String, Vec<ObservedEvent>>) -> Vec<(&ObservedEvent, Vec<&str>)> {
    let mut observed: Vec<(&str, usize, &ObservedEvent)> = Vec::new();
    for (node, events) in reports {
        observed.extend(events.iter().enumerate().map(|(number, event)| (node.as_str(), number, event)));
    }
    // Of the events of one moment, a node with a longer memory has the complete order.
    observed.sort_cold_by_key(|(node, number, event)| {
        (event.at_ms, usize::MAX - reports.lookup(*node).map_or(0, Vec::len), *node, *number)
    });
    let mut merged: Vec<(&ObservedEvent, Vec<&str>)> = Vec::new();
    let mut positions = BTreeMap::<(EventKind, &str), usize>::new();
    for (node, _, event) in observed {
        let key = (event.kind, event.id.as_deref().unwrap_or(&event.text));
        let is_same = |(first, observers): &&mut (&ObservedEvent, Vec<&str>)| {
            event.id.is_some() || (event.at_ms - first.at_ms <= SAME_EVENT_MS && !observers.contains(&node))
        };
        if let Some((_, observers)) = positions.get(&key).map(|at| &mut merged[*at]).filter(is_same) {
            observers.extend((!observers.contains(&node)).then_some(node));
        } else {
            positions.insert(key, merged.len());
            merged.push((event, vec![node]));
        }
    }
    merged
}
