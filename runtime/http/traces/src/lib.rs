//! Exports the traces of a node to an OpenTelemetry collector, by OTLP over HTTP.
//!
//! One request passes several nodes, so no single log explains its latency. The export is a crate of its own, so that other programs do not
//! compile OpenTelemetry.
//!
//! An `App` with the cargo feature `otlp` does this from its section `[traces]`. A program that installs its own subscriber does it so:
//!
//! ```no_run
//! use synod_traces::{ExportOptions, Exporter};
//! use tracing_subscriber::prelude::*;
//!
//! # fn example(node: &synod::Node) -> Result<(), Box<dyn std::error::Error>> {
//! let mut options = ExportOptions::new("http://127.0.0.1:4318", "shop");
//! options.share = 0.01;
//! let exporter = Exporter::start(&options)?;
//! tracing_subscriber::registry().with(exporter.layer()).init();
//! exporter.attach(node);
//! // Dropping the exporter sends the spans that still wait.
//! # Ok(())
//! # }
//! ```

mod collector;
mod exporter;
mod options;
mod queue;
mod tracer;
mod variables;

pub use exporter::Exporter;
pub use options::{ExportOptions, OptionError};
pub use variables::OtelVariables;
