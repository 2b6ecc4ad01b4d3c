//! Finds a client's address behind trusted proxies, for the program's port and for the API gateway.

use std::net::{IpAddr, SocketAddr};

use actix_web::HttpRequest;
use actix_web::http::header::{HeaderValue, X_FORWARDED_FOR};
use serde::Deserialize;
use synod::node::{Node, Service};

use crate::ip_network::Network;

/// The networks whose `X-Forwarded-For` counts. A node has those of `listen.trusted_proxies` as a service.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "WrittenNetworks")]
pub struct TrustedProxies(Vec<Network>);

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a list of networks, such as [\"10.0.0.0/8\"]")]
enum WrittenNetworks {
    /// A variable or `--set` separates them by commas or spaces.
    Joined(String),
    Listed(Vec<String>),
}

impl Service for TrustedProxies {}

impl TrustedProxies {
    /// Loopback, and the networks of the node.
    pub(crate) fn of_program_port(node: &Node) -> Self {
        let mut trusted = Self(Network::LOOPBACK.to_vec());
        trusted.add_those_of(node);
        trusted
    }

    /// Adds the networks of `listen.trusted_proxies`.
    pub fn add_those_of(&mut self, node: &Node) {
        if let Some(listed) = node.service::<Self>() {
            self.0.extend(&listed.0);
        }
    }

    /// Whether a peer with this address may report its client.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address))
    }

    /// The last address that is no trusted proxy, among the lines of `X-Forwarded-For` and then `peer`.
    ///
    /// Each proxy appends its own peer, so the client itself may have written the addresses before that one.
    #[must_use]
    pub fn client<'a>(&self, peer: IpAddr, lines: impl DoubleEndedIterator<Item = &'a [u8]>) -> IpAddr {
        let mut client = peer.to_canonical();
        for item in lines.flat_map(|line| line.split(|byte| *byte == b',')).rev() {
            match parse_item(item) {
                Some(reported) if self.contains(client) => client = reported,
                Some(_) | None => break,
            }
        }
        client
    }
}

impl TryFrom<WrittenNetworks> for TrustedProxies {
    type Error = String;

    fn try_from(written: WrittenNetworks) -> Result<Self, String> {
        let texts: Vec<&str> = match &written {
            WrittenNetworks::Joined(text) => text.split([',', ' ']).filter(|it| !it.is_empty()).collect(),
            WrittenNetworks::Listed(texts) => texts.iter().map(String::as_str).collect(),
        };
        texts.into_iter().map(str::parse).collect::<Result<_, _>>().map(Self)
    }
}

/// The address under which the shares of the program's port count a client.
pub(crate) fn client_address(request: &HttpRequest) -> Option<IpAddr> {
    let peer = request.peer_addr()?.ip();
    let lines = request.headers().get_all(X_FORWARDED_FOR).map(HeaderValue::as_bytes);
    Some(request.app_data::<TrustedProxies>().map_or(peer, |trusted| trusted.client(peer, lines)))
}

/// The peer, if it seems to be a proxy that the settings lack: it has a private address, and its `X-Forwarded-For` is ignored.
pub(crate) fn unlisted_proxy(request: &HttpRequest) -> Option<IpAddr> {
    let peer = request.peer_addr()?.ip().to_canonical();
    let is_listed = request.app_data::<TrustedProxies>()?.contains(peer);
    (!is_listed && is_private(peer) && request.headers().contains_key(X_FORWARDED_FOR)).then_some(peer)
}

/// An address, which may have a port.
fn parse_item(item: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(item.trim_ascii()).ok()?;
    let address = text.parse().or_else(|_| text.parse().map(|it: SocketAddr| it.ip())).ok()?;
    Some(address.to_canonical())
}

const fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    fn request(peer: &str, lines: &[&str]) -> HttpRequest {
        let mut trusted =
            TrustedProxies::try_from(WrittenNetworks::Joined("10.0.0.9, fd00::/64".into())).unwrap();
        trusted.0.extend(Network::LOOPBACK);
        let request =
            TestRequest::default().peer_addr(SocketAddr::new(peer.parse().unwrap(), 1)).app_data(trusted);
        lines
            .iter()
            .fold(request, |request, line| request.append_header((X_FORWARDED_FOR, *line)))
            .to_http_request()
    }

    #[test]
    fn only_loopback_and_listed_peers_report_a_client() {
        let cases: [(&str, &[&str], &str); 9] = [
            ("10.0.0.9", &[], "10.0.0.9"),
            ("10.0.0.9", &["192.0.2.1"], "192.0.2.1"),
            ("10.0.0.8", &["192.0.2.1"], "10.0.0.8"),
            ("192.0.2.1", &["192.0.2.7"], "192.0.2.1"),
            ("::ffff:127.0.0.2", &["192.0.2.1:4711"], "192.0.2.1"),
            ("::1", &["192.0.2.7, 10.0.0.8"], "10.0.0.8"),
            ("fd00::1", &["192.0.2.7, 2001:db8::1", "10.0.0.9"], "2001:db8::1"),
            ("fd00:1::1", &["192.0.2.7"], "fd00:1::1"),
            ("10.0.0.9", &["192.0.2.7, unknown"], "10.0.0.9"),
        ];
        for (peer, lines, client) in cases {
            assert_eq!(client_address(&request(peer, lines)), client.parse().ok(), "{lines:?} from {peer}");
        }
    }

    #[test]
    fn a_private_peer_whose_header_is_ignored_is_named() {
        assert_eq!(unlisted_proxy(&request("10.0.0.8", &["192.0.2.1"])), "10.0.0.8".parse().ok());
        assert_eq!(unlisted_proxy(&request("10.0.0.8", &[])), None);
        for peer in ["10.0.0.9", "192.0.2.7"] {
            assert_eq!(unlisted_proxy(&request(peer, &["192.0.2.1"])), None, "{peer}");
        }
    }
}
