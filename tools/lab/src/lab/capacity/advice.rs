//! Puts an estimate into words: its limit, and what would change it.

use super::inputs::{CapacityInputs, WriteKind};
use super::model::{Bottleneck, estimate_writes, nodes_needed, useful_nodes};

/// Maximum number of clients that are proposed.
const CLIENTS_MAX: f64 = 16_384.0;

/// The sentences below the table, after an empty line. There may be none.
pub(super) fn advice(inputs: &CapacityInputs) -> String {
    let sentences = match inputs.writes {
        Some(writes) => [shortfall(inputs, writes), fewer_nodes(inputs, writes)],
        None => [more_writes(inputs), None],
    };
    let lines: String = sentences.into_iter().flatten().map(|sentence| sentence + "\n").collect();
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

pub(super) const fn name_of(bottleneck: Bottleneck) -> &'static str {
    match bottleneck {
        Bottleneck::Processor => "processor",
        Bottleneck::Disk => "disk",
        Bottleneck::RoundTrips => "round trips",
    }
}

/// Two significant digits of a positive number, because the model has no more.
pub(super) fn rounded(value: f64) -> String {
    two_digits(value, f64::round)
}

/// The most that any cluster reaches, if that is too little.
fn shortfall(inputs: &CapacityInputs, writes: f64) -> Option<String> {
    if nodes_needed(inputs, writes).is_some() {
        return None;
    }
    let nodes = useful_nodes(inputs);
    let best = estimate_writes(&CapacityInputs { nodes, ..*inputs });
    // Rounded up, it could be the rate that is out of reach.
    let (rate, limit) = (two_digits(best.writes_per_second, f64::floor), name_of(best.bottleneck));
    let group = match inputs.workload {
        WriteKind::Map => " The map is one group, so more nodes add no writes.",
        WriteKind::Entities => "",
    };
    Some(format!("{nodes} nodes reach {rate} writes a second, limited by the {limit}.{group}"))
}

/// The smallest cluster with more clients, if it is smaller.
fn fewer_nodes(inputs: &CapacityInputs, writes: f64) -> Option<String> {
    let doubled = std::iter::successors(Some(2.0 * inputs.clients), |clients| Some(2.0 * clients));
    let needed = |clients| Some((nodes_needed(&CapacityInputs { clients, ..*inputs }, writes)?, clients));
    let options = doubled.take_while(|clients| *clients <= CLIENTS_MAX).filter_map(needed);
    let (nodes, clients) = options.min_by_key(|(nodes, _)| *nodes)?;
    let is_fewer = nodes_needed(inputs, writes).is_none_or(|now| nodes < now);
    is_fewer.then(|| format!("With --clients {clients}, {nodes} nodes are enough."))
}

/// The rate with four times the clients, if it is higher by a half.
fn more_writes(inputs: &CapacityInputs) -> Option<String> {
    let clients = 4.0 * inputs.clients;
    let rate = estimate_writes(&CapacityInputs { clients, ..*inputs }).writes_per_second;
    let helps = clients <= CLIENTS_MAX && rate >= 1.5 * estimate_writes(inputs).writes_per_second;
    helps.then(|| format!("With --clients {clients}, these nodes reach {} writes a second.", rounded(rate)))
}

fn two_digits(value: f64, round: fn(f64) -> f64) -> String {
    let exponent = value.log10().floor() as i32 - 1;
    let step = 10_f64.powi(exponent);
    format!("{:.*}", usize::try_from(-exponent).unwrap_or(0), round(value / step) * step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_has_two_digits() {
        assert_eq!([0.0456, 1.26, 8.0, 37.4, 16_949.0].map(rounded), ["0.046", "1.3", "8.0", "37", "17000"]);
    }

    #[test]
    fn more_clients_are_proposed_only_where_they_help() {
        let of = |line: &str| advice(&CapacityInputs::of(line));
        assert_eq!(of(""), "\nWith --clients 256, these nodes reach 34000 writes a second.\n");
        assert_eq!([of("--clients 4096"), of("--writes 100")], ["", ""]);
        let entities = "--workload entities --writes 50000 --rtt-ms 2 --cores 4 --clients 512";
        assert_eq!(of(entities), "\nWith --clients 1024, 3 nodes are enough.\n");
        assert!(!of("--writes 900000000").contains("--clients"));
    }

    #[test]
    fn a_rate_that_falls_short_is_not_rounded_up_to_the_wanted_one() {
        let text = advice(&CapacityInputs::of("--writes 16000"));
        assert!(text.contains("3 nodes reach 15000 writes") && text.contains("With --clients 128"), "{text}");
    }
}
