//! A feature as an application adds it: its section of the node's file, its start and its routes.

use std::error::Error;

use serde::de::DeserializeOwned;
use synod::node::{ConfigError, Node};
use synod_gateway::Route;

use crate::settings::Source;
use crate::startup::Step;

/// A part of a node that brings its own settings and operator's routes. [`App::feature`](crate::App::feature) adds it.
///
/// Its health, status and drain are those of the [`Service`](synod::node::Service) that it gives to the node in `start`.
pub trait Feature: 'static {
    /// The name of its section in the node's file, of a-z and 0-9. `--set NAME.KEY=VALUE` and `SYNOD_NAME_KEY` override its keys.
    const NAME: &'static str;

    /// The content of the section. A missing section is read as an empty one. Give it `#[serde(deny_unknown_fields)]`.
    type Settings: DeserializeOwned + 'static;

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
    source.read(F::NAME).map(step::<F>)
}

/// The step that starts `F` with these settings.
pub(crate) fn step<F: Feature>(settings: F::Settings) -> Step {
    let action = format!("start the feature {}", F::NAME);
    Step { action, run: Box::new(move |node| Box::pin(F::start(node, settings))) }
}
