//! A feature as an application adds it: its section of the node's file, its start and its routes.

use std::error::Error;
use std::path::Path;

use serde::de::DeserializeOwned;
use synod::node::{ConfigError, Node};
use synod_http::Route;

use crate::settings::Source;
use crate::startup::Step;

/// A part of a node that brings its own settings and operator's routes. [`App::feature`](crate::App::feature) adds it.
///
/// Its health, status and drain are those of the [`Service`](synod::node::Service) that it gives to the node in `start`.
///
/// ```
/// use synod_app::prelude::*;
/// use synod_app::{Feature, tracing};
///
/// #[derive(Default, Deserialize)]
/// #[serde(default, deny_unknown_fields)]
/// struct Banner {
///     text: String,
/// }
///
/// impl Feature for Banner {
///     const NAME: &'static str = "banner"; // --set banner.text=hello
///     type Settings = Self;
///
///     async fn start(node: Node, banner: Self) -> Result<(), Box<dyn std::error::Error>> {
///         tracing::info!("{}: {}", node.name(), banner.text);
///         Ok(())
///     }
/// }
/// ```
pub trait Feature: 'static {
    /// The name of its section in the node's file, of a-z and 0-9. `--set NAME.KEY=VALUE` and `SYNOD_NAME_KEY` override its keys.
    const NAME: &'static str;

    /// The `KEY=VALUE` that a cluster for development sets before those of its `--set`.
    #[doc(hidden)]
    const SET_IN_DEVELOPMENT: &'static [&'static str] = &[];

    /// The content of the section. A missing section is read as an empty one. Give it `#[serde(deny_unknown_fields)]`.
    type Settings: DeserializeOwned + 'static;

    /// Checks and completes the settings before the node starts. Relative paths start at `folder`, which is `None` on a simulated node.
    ///
    /// # Errors
    /// The key at fault, such as `tickets.file`, and the reason. The process ends with a message that says where the key was set.
    fn prepare(_settings: &mut Self::Settings, _folder: Option<&Path>) -> Result<(), (&'static str, String)> {
        Ok(())
    }

    /// Runs on every node at each start, after the node has entered its cluster. An error ends the process.
    fn start(node: Node, settings: Self::Settings) -> impl Future<Output = Result<(), Box<dyn Error>>>;

    /// Its routes on `listen.http`.
    #[must_use]
    fn routes() -> Vec<Route> {
        Vec::new()
    }
}

/// Reads the settings of one feature, and gives the step that starts it with them.
pub(crate) type Prepare = fn(Source<'_>) -> Result<Step, ConfigError>;

/// The [`Prepare`] of `F`.
pub(crate) fn prepare<F: Feature>(source: Source<'_>) -> Result<Step, ConfigError> {
    let folder = match source {
        Source::File(path, _) => Some(path.parent().unwrap_or(Path::new("."))),
        #[cfg(feature = "sim")]
        Source::Text(_) => None,
    };
    let mut settings: F::Settings = source.read(F::NAME)?;
    F::prepare(&mut settings, folder).map_err(|(key, reason)| source.refusal(key, &reason))?;
    Ok(step::<F>(settings))
}

/// The step that starts `F` with these settings.
pub(crate) fn step<F: Feature>(settings: F::Settings) -> Step {
    let action = format!("start the feature {}", F::NAME);
    Step { action, run: Box::new(move |node| Box::pin(F::start(node, settings))) }
}
