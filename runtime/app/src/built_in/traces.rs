//! Reads and checks the section `[traces]`. The export begins with the log, before the node starts.

use serde::Deserialize;
use synod::node::ConfigError;

use super::built_in_feature::BuiltInFeature;
use crate::settings::Source;
use crate::startup::Step;

pub(crate) const SECTION: &str = "traces";
const KEYS: [&str; 4] = ["endpoint", "share", "trust_callers", "headers"];

pub(super) const FEATURE: BuiltInFeature =
    BuiltInFeature { name: SECTION, has_section: true, prepare, routes: Vec::new };

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct TraceSettings {
    endpoint: Option<String>,
    share: Option<f64>,
    trust_callers: Option<bool>,
    /// Of any type, because serde's refusal of another one would quote the secret.
    headers: Option<toml::Value>,
}

/// The checked options of a program's exporter. The file overrides the `variables`. `None` without an endpoint.
#[cfg(feature = "otlp")]
pub(crate) fn options(
    source: Source<'_>,
    program: &str,
    variables: &mut synod_traces::OtelVariables,
) -> Result<Option<synod_traces::ExportOptions>, ConfigError> {
    let TraceSettings { endpoint, share, trust_callers, headers } = read(source)?;
    let Some(mut options) = variables.options(endpoint, program) else { return Ok(None) };
    options.share = share.unwrap_or(options.share);
    options.trust_callers = trust_callers.unwrap_or(options.trust_callers);
    if let Some(headers) = headers {
        let reason = "has to be a table of texts, such as { authorization = \"Bearer TOKEN\" }";
        options.headers = headers.try_into().map_err(|_| source.refusal("traces.headers", reason))?;
    }
    options.check().map_err(|error| source.refusal(&format!("{SECTION}.{}", error.option), &error.reason))?;
    Ok(Some(options))
}

#[cfg(feature = "otlp")]
fn prepare(source: Source<'_>) -> Result<Option<Step>, ConfigError> {
    options(source, "", &mut synod_traces::OtelVariables::default()).map(|_| None)
}

#[cfg(not(feature = "otlp"))]
fn prepare(source: Source<'_>) -> Result<Option<Step>, ConfigError> {
    let reason = "this program cannot export traces: build it with the feature `otlp` of synod-app";
    read(source)?.endpoint.map_or(Ok(None), |_| Err(source.refusal("traces.endpoint", reason)))
}

fn read(source: Source<'_>) -> Result<TraceSettings, ConfigError> {
    if source.has_section(SECTION, &KEYS)? { source.read(SECTION) } else { Ok(TraceSettings::default()) }
}
