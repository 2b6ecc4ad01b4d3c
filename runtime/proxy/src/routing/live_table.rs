//! One version of the routes with its metrics and clients. A request keeps the version with which it began.

use std::sync::Arc;

use synod::internal::actors::actor::ShareCounter;

use crate::document::route::ProxyRoute;
use crate::document::table::RouteTable;
use crate::routing::metrics::{NO_ROUTE, RouteFamilies, RouteMetrics, TargetMetrics};
use crate::targets::clients::TargetClients;

/// Refuses the routes of a program or a file.
pub(super) const UNMARKED_TEXT: &str = "this cluster is from synod 0.4.0, so these routes may rely on its lax rules: \
     check them (\"From 0.4.0\" in the manual's \"Upgrade a cluster\"), and write `strict = true` in their first line";
pub(super) const UNMARKED_VERSION: &str = "the stored routes may rely on the lax rules of synod 0.4.0: \
     check them (\"From 0.4.0\" in the manual's \"Upgrade a cluster\"), write `strict = true` in their first line, \
     and run `synod proxy apply`";

pub(super) struct LiveTable {
    pub(super) source: RouteSource,
    pub(super) table: Arc<RouteTable>,
    /// In the order of the table.
    pub(super) routes: Vec<LiveRoute>,
    pub(super) unmatched: Arc<RouteMetrics>,
}

pub(super) struct LiveRoute {
    pub(super) metrics: Arc<RouteMetrics>,
    /// The requests in progress, if the route has shares.
    pub(super) open: ShareCounter,
    /// In the order of the route's targets.
    pub(super) clients: Vec<TargetClients>,
    /// In the same order. Empty if there is only one target.
    pub(super) target_metrics: Vec<TargetMetrics>,
}

/// Where the routes in force come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RouteSource {
    Version(u64),
    /// There is no document, so the program's routes hold, if it has any.
    Defaults,
    /// The node has not learnt yet whether there is a document. It has no routes.
    Unknown,
    /// The node can read no version of the document. It has no routes.
    Unreadable,
    /// The version of the document lacks `strict = true`, so an earlier release stored it. The node has no routes.
    UnmarkedVersion,
    /// The program's routes lack `strict = true`, and the cluster needs that line. The node has no routes.
    UnmarkedDefaults,
}

impl RouteSource {
    pub(super) const fn version(self) -> Option<u64> {
        if let Self::Version(version) = self { Some(version) } else { None }
    }

    /// Why the node serves no request.
    pub(super) const fn obstacle(self) -> Option<&'static str> {
        match self {
            Self::Version(_) | Self::Defaults => None,
            Self::Unknown => Some("this node has not read the routes yet, which needs a majority"),
            Self::UnmarkedVersion => Some(UNMARKED_VERSION),
            Self::UnmarkedDefaults => Some(UNMARKED_TEXT),
            Self::Unreadable => {
                Some("this node cannot read the routes: see `synod config status synod-proxy`")
            }
        }
    }
}

impl LiveTable {
    pub(super) fn new(source: RouteSource, table: Arc<RouteTable>, families: &mut RouteFamilies) -> Self {
        families.keep_only(|name| table.names().any(|kept| kept == name));
        let unmatched = families.of(NO_ROUTE);
        let targets = families.of_targets(&table.routes);
        let live = |(route, target_metrics): (&ProxyRoute, _)| LiveRoute {
            target_metrics,
            open: ShareCounter::default(),
            metrics: families.of(&route.name),
            clients: route.targets.iter().map(|_| TargetClients::default()).collect(),
        };
        Self { source, routes: table.routes.iter().zip(targets).map(live).collect(), table, unmatched }
    }
}
