//! Ends a job that an import finds running. An export lacks its reminder and the keys of its visits, so it could not go on.

use serde_json::Value;

use crate::features::jobs::stored_job::StoredJob;
use crate::model::stored_schema::declared::DeclaredKind;

pub(crate) fn stores_jobs(kind: &DeclaredKind) -> bool {
    kind.present_version().1.json.is_of::<StoredJob>()
}

/// Does to the JSON of a job's state what a cancellation does. Gives whether it was running.
pub(crate) fn cancel_exported(state: &mut Value) -> bool {
    if state["plan"].is_null() {
        return false;
    }
    for (path, value) in [
        ("/plan", Value::Null),
        ("/position/cursor", Value::Null),
        ("/position/progress/delay", Value::Null),
        ("/position/progress/state", "Cancelled".into()),
    ] {
        if let Some(field) = state.pointer_mut(path) {
            *field = value;
        }
    }
    true
}
