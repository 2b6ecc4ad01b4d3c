//! The query of a request. As in Consul, unknown parameters are ignored. Those that would change the answer are refused.

use std::fmt::Display;

use actix_web::web::Query;
use synod_http::{HttpError, HttpResult, RouteRequest};

use crate::registry::RegisteredInstance;

/// The name of the only datacenter. It is Consul's default, so clients need no setting.
pub(super) const DATACENTER: &str = "dc1";

/// Parameters, the only value that each may have beside the empty one, and what to do instead.
const RESTRICTED: [(&str, &str, &str); 8] = [
    ("dc", DATACENTER, "the only datacenter is dc1"),
    ("ns", "default", "namespaces are not supported"),
    ("partition", "default", "partitions are not supported"),
    ("peer", "", "peering is not supported"),
    ("sameness-group", "", "peering is not supported"),
    ("filter", "", "expressions are not supported, so use tag and passing"),
    ("node-meta", "", "nodes have no metadata, so use tag"),
    ("hash", "", "wait for changes by index, at /v1/health/service/NAME"),
];

/// Names and decoded values, in the order of the query.
pub(super) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(super) fn of(request: &RouteRequest) -> HttpResult<Self> {
        let query = Query::<Vec<(String, String)>>::from_query(request.http().query_string());
        let parameters = Self(query.map_err(HttpError::bad_request)?.into_inner());
        for (name, only, reason) in RESTRICTED {
            if parameters.all(name).any(|value| value != only) {
                return Err(bad_parameter(name, reason));
            }
        }
        if parameters.flag("consistent")? == Some(true) {
            return Err(bad_parameter("consistent", "reads come from this node's copy, so leave it out"));
        }
        Ok(parameters)
    }

    /// The values of a parameter that are not empty.
    pub(super) fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        let found = self.0.iter().filter(move |(other, value)| other == name && !value.is_empty());
        found.map(|(_, value)| value.as_str())
    }

    pub(super) fn first(&self, name: &str) -> Option<&str> {
        self.all(name).next()
    }

    /// A boolean as Go reads it. Without a value it is true.
    pub(super) fn flag(&self, name: &str) -> HttpResult<Option<bool>> {
        let Some((_, value)) = self.0.iter().find(|(other, _)| other == name) else { return Ok(None) };
        match value.to_ascii_lowercase().as_str() {
            "" | "1" | "t" | "true" => Ok(Some(true)),
            "0" | "f" | "false" => Ok(Some(false)),
            _ => Err(bad_parameter(name, "use true or false")),
        }
    }

    /// Whether the instance has every `tag` of the query, in any case.
    pub(super) fn matches_tags(&self, instance: &RegisteredInstance) -> bool {
        self.all("tag").all(|wanted| instance.tags.iter().any(|tag| tag.eq_ignore_ascii_case(wanted)))
    }
}

/// Status 400 for a parameter.
pub(super) fn bad_parameter(name: &str, reason: impl Display) -> HttpError {
    HttpError::bad_request(format!("the parameter {name}: {reason}"))
}
