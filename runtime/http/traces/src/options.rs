//! The settings of an exporter, and their checks.

use std::collections::BTreeMap;
use std::time::Duration;

use ureq::http::{HeaderMap, HeaderName, HeaderValue, Uri};
use ureq::tls::{Certificate, ClientCert};

/// The path at which OTLP takes traces.
pub(crate) const TRACES_PATH: &str = "/v1/traces";
/// The exporter sets these itself.
const OWN_HEADERS: [&str; 5] =
    ["content-type", "content-length", "content-encoding", "transfer-encoding", "connection"];

/// The collector of an [`Exporter`](crate::Exporter), and the traces that it gets. It has no `Debug`, because headers hold secrets.
#[derive(Clone)]
#[non_exhaustive]
pub struct ExportOptions {
    /// The URL of the collector. Without a path, it gets `/v1/traces`.
    pub endpoint: String,
    /// The name of the program, as `service.name`.
    pub service: String,
    /// The name of the node, as `service.instance.id`.
    pub instance: Option<String>,
    /// The share of new traces that is sampled, from 0 to 1. Default 1.
    pub share: f64,
    /// Whether callers from outside the cluster decide about the sampling of their requests. Default false.
    pub trust_callers: bool,
    /// Headers of each request to the collector.
    pub headers: BTreeMap<String, String>,
    pub(crate) requests: RequestOptions,
}

/// The options that only variables set.
#[derive(Clone, Default)]
pub(crate) struct RequestOptions {
    /// Whether an endpoint without a path stays so.
    pub(crate) is_exact_url: bool,
    pub(crate) is_compressed: bool,
    pub(crate) timeout: Option<Duration>,
    /// `None` for the public ones.
    pub(crate) authorities: Option<Vec<Certificate<'static>>>,
    pub(crate) client: Option<ClientCert>,
}

/// An option with an impossible value. Nothing was started.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{option}: {reason}")]
#[non_exhaustive]
pub struct OptionError {
    /// The name of the field.
    pub option: &'static str,
    /// The rule that it breaks.
    pub reason: String,
}

impl ExportOptions {
    /// The defaults for a collector and a program.
    pub fn new(endpoint: impl Into<String>, service: impl Into<String>) -> Self {
        let (endpoint, service, headers) = (endpoint.into(), service.into(), BTreeMap::new());
        Self {
            endpoint,
            service,
            instance: None,
            share: 1.0,
            trust_callers: false,
            headers,
            requests: RequestOptions::default(),
        }
    }

    /// Checks the options without starting anything.
    ///
    /// # Errors
    /// The first option with an impossible value.
    pub fn check(&self) -> Result<(), OptionError> {
        if !(0.0..=1.0).contains(&self.share) {
            return Err(refusal("share", "has to be from 0 to 1, such as 0.01 for one request in a hundred"));
        }
        self.url().and(self.header_map()).map(drop)
    }

    pub(crate) fn url(&self) -> Result<Uri, OptionError> {
        let bad = || refusal("endpoint", "has to be an http or https URL, such as http://127.0.0.1:4318");
        let url: Uri = self.endpoint.parse().map_err(|_| bad())?;
        let (Some(scheme @ ("http" | "https")), Some(authority)) = (url.scheme_str(), url.authority()) else {
            return Err(bad());
        };
        if authority.as_str().contains('@') {
            return Err(refusal("endpoint", "must not have a user or password: send them in a header"));
        }
        if authority.host().is_empty()
            || (authority.port().is_none() && authority.as_str() != authority.host())
        {
            return Err(bad());
        }
        let path = if url.path() == "/" && !self.requests.is_exact_url { TRACES_PATH } else { url.path() };
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        format!("{scheme}://{authority}{path}{query}").parse().map_err(|_| bad())
    }

    pub(crate) fn header_map(&self) -> Result<HeaderMap, OptionError> {
        let header = |(name, value): (&String, &String)| {
            // A bad name may be a whole header, with its secret.
            let name = HeaderName::try_from(name)
                .map_err(|_| refusal("headers", "has a key that is no name of an HTTP header"))?;
            let bad = |reason: &str| refusal("headers", format!("{name} {reason}"));
            if OWN_HEADERS.contains(&name.as_str()) {
                return Err(bad("is set by the exporter"));
            }
            let mut value =
                HeaderValue::from_bytes(value.as_bytes()).map_err(|_| bad("has a control character"))?;
            value.set_sensitive(true);
            Ok((name, value))
        };
        self.headers.iter().map(header).collect()
    }
}

fn refusal(option: &'static str, reason: impl Into<String>) -> OptionError {
    OptionError { option, reason: reason.into() }
}
