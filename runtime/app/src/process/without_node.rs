//! The log, traces and limit of files for a server that runs no node, such as a sidecar.

use synod::internal::telemetry::TraceSampler;
use synod::telemetry::Metrics;
use synod_commands::failure::Failure;

use crate::process::file_limit::raise_limit;
use crate::process::logging;
use crate::process::trace_export::TraceExport;

/// Runs `serve` to its end. It gets a sampler if OpenTelemetry's variables name a collector, where its spans have the name `service`.
///
/// # Errors
/// That of `serve`, or the log cannot start.
pub fn run_without_node(
    service: &str,
    metrics: &Metrics,
    seed: u64,
    serve: impl FnOnce(Option<TraceSampler>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut warnings = Vec::new();
    let (export, sampler) = TraceExport::of_variables(service, metrics, seed, &mut warnings).unzip();
    let log = logging::start("synod", export)?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    raise_limit();
    log.end("synod", serve(sampler))
}
