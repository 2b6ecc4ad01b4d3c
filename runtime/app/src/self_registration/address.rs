//! The host at which other machines reach the program's port.

use std::net::IpAddr;

/// The host for a port that listens on `listening`, on a node that its peers reach at `endpoint`. The error says why there is none.
pub(super) fn reachable_host(listening: IpAddr, endpoint: &str) -> Result<String, &'static str> {
    let host = endpoint.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']));
    let ip = host.parse::<IpAddr>().ok();
    let are_peers_local = host == "localhost" || ip.is_some_and(|ip| ip.is_loopback());
    if listening.is_loopback() && !are_peers_local {
        Err("listen.app is a loopback address, which other machines do not reach")
    } else if !listening.is_unspecified() {
        Ok(listening.to_string())
    } else if host.is_empty() {
        Err("the node does not know its own address yet")
    } else if listening.is_ipv4() && ip.is_some_and(|ip| ip.is_ipv6()) {
        Err("listen.app serves only IPv4, and peers reach the node by IPv6")
    } else {
        Ok(host.to_owned())
    }
}
