//! The command, and its output as text and JSON.

use clap::Args;
use serde_json::{Value as Json, json};

use super::advice::{advice, name_of, rounded};
use super::extrapolation::{unchecked_for_memory, unchecked_for_writes};
use super::inputs::{CapacityInputs, WriteKind};
use super::model::{estimate_writes, log_cache_mib, memory_mib, nodes_needed, useful_nodes};
use crate::failure::Failure;
use crate::negative_option_values::with_negative_numbers;
use crate::output::{Form, print, print_json};
use crate::table::{Align, Table};

/// Estimates writes a second, latency, memory and the number of nodes for a workload.
///
/// The figures come from a model, and nothing runs. A figure is marked as extrapolated if the model was not checked for one of its inputs.
#[derive(Args, Debug)]
#[command(mut_args = with_negative_numbers)]
pub(crate) struct CapacityCommand {
    #[command(flatten)]
    inputs: CapacityInputs,
}

/// One output.
struct EstimateRow {
    field: &'static str,
    label: &'static str,
    value: Json,
    text: String,
    /// The inputs for which it is extrapolated.
    unchecked: Vec<String>,
}

impl CapacityCommand {
    /// Estimates and prints.
    ///
    /// # Errors
    /// When `--state-bytes` is given for the map, or standard output does not take the text.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        if self.inputs.workload == WriteKind::Map && self.inputs.state_bytes.is_some() {
            return Err(Failure::new("--state-bytes needs --workload entities").with_code(64));
        }
        let rows = rows(&self.inputs);
        match form {
            Form::People => print(text(&rows) + &advice(&self.inputs)),
            Form::Programs => {
                let field = |row: EstimateRow| {
                    (row.field, json!({ "value": row.value, "extrapolated": row.unchecked }))
                };
                print_json(&rows.into_iter().map(field).collect::<Json>())
            }
        }
    }
}

fn rows(inputs: &CapacityInputs) -> Vec<EstimateRow> {
    let row = |field, label, value, text, unchecked| EstimateRow { field, label, value, text, unchecked };
    let number = |field, label, value: f64, unit: &str, unchecked| {
        row(field, label, json!(value), rounded(value) + unit, unchecked)
    };
    let (estimate, for_writes) = (estimate_writes(inputs), || unchecked_for_writes(inputs));
    let bottleneck = name_of(estimate.bottleneck);
    let mut rows = vec![
        number("writes_per_second", "writes a second", estimate.writes_per_second, "", for_writes()),
        number("latency_ms", "mean latency", estimate.latency_ms, " ms", for_writes()),
        row("limited_by", "limited by", json!(bottleneck), bottleneck.to_owned(), for_writes()),
        number("memory_mib", "memory of a node", memory_mib(inputs), " MiB", unchecked_for_memory(inputs)),
        number("log_cache_mib", "caches of logs add at most", log_cache_mib(inputs), " MiB", Vec::new()),
    ];
    if let Some(writes) = inputs.writes {
        let needed = nodes_needed(inputs, writes);
        let nodes = needed.map_or(useful_nodes(inputs), f64::from);
        let text = needed.map_or("out of reach".to_owned(), |nodes| nodes.to_string());
        let unchecked = unchecked_for_writes(&CapacityInputs { nodes, ..*inputs });
        rows.push(row("nodes_needed", "nodes needed", json!(needed), text, unchecked));
    }
    rows
}

/// The table, with a numbered note for each unchecked input.
fn text(rows: &[EstimateRow]) -> String {
    let mut table = Table::new(&[("", Align::Left), ("estimate", Align::Right), ("", Align::Left)]);
    let mut notes = Vec::new();
    for row in rows {
        for input in &row.unchecked {
            if !notes.contains(&input) {
                notes.push(input);
            }
        }
        let numbers = (1..).zip(&notes).filter(|(_, note)| row.unchecked.contains(note));
        let marks: String = numbers.map(|(number, _)| format!(" [{number}]")).collect();
        let marks = if marks.is_empty() { marks } else { format!("extrapolated{marks}") };
        table.row(vec![row.label.to_owned(), row.text.clone(), marks]);
    }
    let notes: String = (1..).zip(notes).map(|(number, note)| format!("[{number}] {note}\n")).collect();
    if notes.is_empty() { table.render() } else { format!("{}\n{notes}", table.render()) }
}
