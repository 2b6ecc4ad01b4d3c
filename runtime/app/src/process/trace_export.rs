//! The export of a process's traces. Without the cargo feature `otlp` there is none.

use synod::internal::telemetry::TraceSampler;
use synod::node::Node;
use synod::telemetry::Metrics;
use tracing_subscriber::{Layer, Registry};

use crate::app::App;
use crate::process::options::NodeFile;

/// Turns spans into those of the export.
pub(crate) type TraceLayer = Box<dyn Layer<Registry> + Send + Sync>;

/// Dropping it sends the spans that still wait.
pub(crate) struct TraceExport(
    #[cfg(feature = "otlp")] synod_traces::Exporter,
    #[cfg(not(feature = "otlp"))] std::convert::Infallible,
);

#[cfg(feature = "otlp")]
impl TraceExport {
    /// `None` without an endpoint. Also if the file has a mistake, which the start of the node reports once there is a log.
    pub(crate) fn start(app: &App, file: &NodeFile, warnings: &mut Vec<String>) -> Option<Self> {
        use crate::built_in::traces;
        use crate::settings::Source;

        let source = (!app.has_feature(traces::SECTION)).then_some(Source::File(&file.path, &file.set))?;
        let mut variables = synod_traces::OtelVariables::new(std::env::vars_os());
        let options = traces::options(source, app.name, &mut variables);
        warnings.extend(variables.into_warnings());
        let mut options = options.ok()??;
        options.instance = Some(file.config(&app.sections()).ok()?.node.to_string());
        synod_traces::Exporter::start(&options).ok().map(Self)
    }

    /// For a process without a node's file.
    pub(crate) fn of_variables(
        service: &str,
        metrics: &Metrics,
        seed: u64,
        warnings: &mut Vec<String>,
    ) -> Option<(Self, TraceSampler)> {
        let mut variables = synod_traces::OtelVariables::new(std::env::vars_os());
        let options = variables.options(None, service);
        warnings.extend(variables.into_warnings());
        let exporter = synod_traces::Exporter::start(&options?)
            .map_err(|error| warnings.push(error.to_string()))
            .ok()?;
        let sampler = exporter.sampler(metrics, seed);
        Some((Self(exporter), sampler))
    }

    pub(crate) fn layer(&self) -> TraceLayer {
        self.0.layer()
    }

    pub(crate) fn attach(&self, node: &Node) {
        self.0.attach(node);
    }
}

#[cfg(not(feature = "otlp"))]
impl TraceExport {
    pub(crate) fn start(_: &App, _: &NodeFile, warnings: &mut Vec<String>) -> Option<Self> {
        for name in ["OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"] {
            if std::env::var_os(name).is_some_and(|value| !value.is_empty()) {
                warnings.push(format!("{name} has no effect: build with the feature `otlp` of synod-app"));
            }
        }
        None
    }

    pub(crate) const fn of_variables(
        _: &str,
        _: &Metrics,
        _: u64,
        _: &mut Vec<String>,
    ) -> Option<(Self, TraceSampler)> {
        None
    }

    pub(crate) fn layer(&self) -> TraceLayer {
        match self.0 {}
    }

    pub(crate) const fn attach(&self, _: &Node) {
        match self.0 {}
    }
}
