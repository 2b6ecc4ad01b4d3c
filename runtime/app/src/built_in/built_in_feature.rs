//! One line of the table of built-in features.

use synod::node::ConfigError;
use synod_http::Route;

use crate::settings::Source;
use crate::startup::Step;

/// A feature that a program does not add itself. It starts before the entities, so it must not wait for a majority.
pub(crate) struct BuiltInFeature {
    /// A [`Feature`](crate::Feature) of the program with this name replaces it.
    pub(crate) name: &'static str,
    /// Whether it reads the section `name` of the node's file, and with it the variables `SYNOD_NAME_*`.
    pub(crate) has_section: bool,
    /// Reads and checks its settings before the node starts. Gives the step that starts it, if it needs one.
    pub(crate) prepare: fn(Source<'_>) -> Result<Option<Step>, ConfigError>,
    /// Its routes on `listen.http`.
    pub(crate) routes: fn() -> Vec<Route>,
}
