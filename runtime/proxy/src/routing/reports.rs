//! The JSON of `/proxy/routes` and `/proxy/explain`, which `synod proxy` prints.

use serde::{Deserialize, Serialize};

/// A report with a further field.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WithRules<T> {
    /// Its fields stand beside `rules`.
    #[serde(flatten)]
    pub report: T,
    /// The further conditions and rules of its routes in words, each after the name of its route.
    #[serde(default)]
    pub rules: Vec<(String, String)>,
}

/// The routes in force on a node.
#[derive(Debug, Serialize, Deserialize)]
pub struct RouteList {
    /// The version of the document. `None` for a program's default routes, or none.
    pub version: Option<u64>,
    /// In the order in which they are tried.
    pub routes: Vec<RouteSummary>,
}

/// One route. An empty list sets no condition.
#[derive(Debug, Serialize, Deserialize)]
pub struct RouteSummary {
    /// Its name.
    pub name: String,
    /// Its hosts.
    pub hosts: Vec<String>,
    /// Its methods.
    pub methods: Vec<String>,
    /// Its pattern of paths.
    pub path: String,
    /// Its conditions on headers, as `name: value`.
    pub headers: Vec<String>,
    /// `none`, `token` or `jwt.NAME`.
    pub auth: String,
    /// Its rate limit in words.
    pub rate_limit: Option<String>,
    /// Its timeout.
    pub timeout_ms: u64,
    /// Where its requests go.
    pub targets: Vec<TargetSummary>,
}

/// One target of a route.
#[derive(Debug, Serialize, Deserialize)]
pub struct TargetSummary {
    /// The target in words.
    pub target: String,
    /// Its share of the requests.
    pub percent: f64,
    /// In an explanation: what it would get, and the state of its instances, in lines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// In an explanation: the id of the instance that the next request would get.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
}

/// What a node would do with a request.
#[derive(Debug, Serialize, Deserialize)]
pub struct RouteExplanation {
    /// The node that explains. Others may choose another instance.
    pub node: String,
    /// As in [`RouteList`].
    pub version: Option<u64>,
    /// The normalised path.
    pub path: String,
    /// The earlier routes, each with the condition that the request fails.
    pub skipped: Vec<(String, String)>,
    /// The route that matches. With a key, the target of that key has 100 percent.
    pub route: Option<RouteSummary>,
}
