//! Reads the section `[dns]`, and binds the DNS server before the node starts.

use std::net::SocketAddr;

use serde::Deserialize;
use synod::node::ConfigError;

use super::built_in_feature::BuiltInFeature;
use crate::settings::Source;
use crate::startup::Step;

const SECTION: &str = "dns";
const LISTEN: &str = "dns.listen";
const DEFAULT_DOMAIN: &str = "consul";

pub(super) const FEATURE: BuiltInFeature =
    BuiltInFeature { name: SECTION, has_section: true, prepare, routes: Vec::new };

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DnsSettings {
    listen: Option<SocketAddr>,
    domain: Option<String>,
}

/// `None` without `dns.listen`, and on a simulated node, which has no socket.
fn prepare(source: Source<'_>) -> Result<Option<Step>, ConfigError> {
    if !source.has_section(SECTION, &["listen", "domain"])? {
        return Ok(None);
    }
    let DnsSettings { listen, domain } = source.read(SECTION)?;
    match source {
        Source::File(..) => {
            let step = listen.map(|address| bind(address, domain.as_deref().unwrap_or(DEFAULT_DOMAIN)));
            step.transpose().map_err(|(key, reason)| source.refusal(key, &reason))
        }
        #[cfg(feature = "sim")]
        Source::Text(_) => Ok(None),
    }
}

/// The error is the key at fault and the reason.
#[cfg(feature = "dns")]
fn bind(address: SocketAddr, domain: &str) -> Result<Step, (&'static str, String)> {
    use synod_discovery::dns::{DnsError, DnsServer};

    match DnsServer::bind(address, domain) {
        Ok(server) => Ok(Step::new("serve DNS", async move |node| Ok(server.start(&node).await?))),
        Err(error @ DnsError::Domain(_)) => Err(("dns.domain", error.to_string())),
        Err(error) => Err((LISTEN, error.to_string())),
    }
}

#[cfg(not(feature = "dns"))]
fn bind(_: SocketAddr, _: &str) -> Result<Step, (&'static str, String)> {
    Err((LISTEN, "this program has no DNS server: build it with the feature `dns` of synod-app".to_owned()))
}
