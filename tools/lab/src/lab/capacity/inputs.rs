//! The machines and the workload of an estimate, as options of the command.

use clap::{Args, ValueEnum};

/// Replicas of a group, and so the smallest cluster.
pub(super) const REPLICAS: f64 = 3.0;
/// The default number of shards. Further hosts would lead none.
pub(super) const SHARDS: f64 = 256.0;

#[derive(Args, Clone, Copy, Debug)]
pub(super) struct CapacityInputs {
    /// Target of the writes.
    #[arg(long, value_enum, default_value_t = WriteKind::Map)]
    pub(super) workload: WriteKind,
    /// Number of cores of a node.
    #[arg(long, value_name = "N", default_value_t = 2.0, value_parser = whole(1.0, 1_024.0))]
    pub(super) cores: f64,
    /// Time of a small write with its sync, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = 1.0, value_parser = milliseconds)]
    pub(super) sync_ms: f64,
    /// Round-trip time between two nodes, and between a client and a node, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = 0.5, value_parser = milliseconds)]
    pub(super) rtt_ms: f64,
    /// Number of nodes.
    #[arg(long, value_name = "N", default_value_t = REPLICAS, value_parser = whole(REPLICAS, SHARDS))]
    pub(super) nodes: f64,
    /// Three nodes and the clients share the cores of one machine, as in `synod bench`.
    #[arg(long, conflicts_with = "nodes")]
    pub(super) one_machine: bool,
    /// Number of clients. Each client sends its next write when the last one is acknowledged.
    #[arg(long, value_name = "N", default_value_t = 64.0, value_parser = whole(1.0, 1e6))]
    pub(super) clients: f64,
    /// Size of a value or an event.
    #[arg(long, value_name = "BYTES", default_value_t = 256.0, value_parser = whole(1.0, 1_048_576.0))]
    pub(super) value_bytes: f64,
    /// Writes a second that you need. The output then has the number of nodes for them.
    #[arg(long, value_name = "N", value_parser = whole(1.0, 1e9))]
    pub(super) writes: Option<f64>,
    /// Number of keys or entities.
    #[arg(long, value_name = "N", default_value_t = 100_000.0, value_parser = whole(1.0, 1e12))]
    pub(super) count: f64,
    /// Size of the value of a key, or of the encoded state and events of an entity. Default: --value-bytes.
    #[arg(long, value_name = "BYTES", value_parser = whole(1.0, 1e9))]
    pub(super) stored_bytes: Option<f64>,
    /// Memory of the state of an awake entity. Default: too small to count.
    #[arg(long, value_name = "BYTES", value_parser = whole(1.0, 1e9))]
    pub(super) state_bytes: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum WriteKind {
    /// Puts to the map, from native clients.
    Map,
    /// Events of entities, spread evenly over 256 shards.
    Entities,
}

impl CapacityInputs {
    pub(super) fn stored_bytes(&self) -> f64 {
        self.stored_bytes.unwrap_or(self.value_bytes)
    }
}

fn whole(min: f64, max: f64) -> impl Fn(&str) -> Result<f64, String> + Clone {
    move |text| {
        let number = text.parse().ok().filter(|it: &f64| (min..=max).contains(it) && it.fract() == 0.0);
        // In many countries, 50.000 is fifty thousand.
        let number = number.filter(|_| !text.contains('.'));
        number.ok_or_else(|| format!("expected a whole number from {min} to {max}, without separators"))
    }
}

fn milliseconds(text: &str) -> Result<f64, &'static str> {
    let number = text.parse().ok().filter(|it| (0.001..=10_000.0).contains(it));
    number.ok_or("expected a number of milliseconds from 0.001 to 10000")
}

#[cfg(test)]
impl CapacityInputs {
    /// The inputs of a command line.
    pub(super) fn of(line: &str) -> Self {
        use clap::FromArgMatches;
        let command = Self::augment_args(clap::Command::new("capacity").no_binary_name(true));
        Self::from_arg_matches(&command.try_get_matches_from(line.split_whitespace()).unwrap()).unwrap()
    }
}
