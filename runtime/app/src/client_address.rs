//! Finds the address under which the shares of the program's port count a client, also behind a load balancer.
//!
//! It is no proof of who the client is: any peer in a private network can name another address.

use std::net::{IpAddr, SocketAddr};

use actix_web::HttpRequest;

/// The peer's address, or the one that proxies with private addresses report.
pub(crate) fn client_address(request: &HttpRequest) -> Option<IpAddr> {
    let lines = request.headers().get_all("x-forwarded-for").map(|line| line.to_str().unwrap_or_default());
    Some(behind_proxies(request.peer_addr()?.ip(), &Vec::from_iter(lines).join(",")))
}

/// Each proxy appends its own peer. So the client itself may have written all items before the last public one.
fn behind_proxies(peer: IpAddr, forwarded_for: &str) -> IpAddr {
    let mut client = peer.to_canonical();
    for item in forwarded_for.rsplit(',').map(str::trim) {
        let reported = item.parse::<IpAddr>().or_else(|_| item.parse::<SocketAddr>().map(|it| it.ip()));
        match reported {
            Ok(address) if is_private(client) => client = address.to_canonical(),
            _ => break,
        }
    }
    client
}

const fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_loopback() || address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::behind_proxies;

    #[test]
    fn only_private_peers_report_a_client() {
        for (peer, forwarded_for, client) in [
            ("10.0.0.9", "", "10.0.0.9"),
            ("10.0.0.9", "192.0.2.1", "192.0.2.1"),
            ("::ffff:127.0.0.1", "192.0.2.1:4711", "192.0.2.1"),
            ("fd00::1", "192.0.2.7, 2001:db8::1, 10.0.0.9", "2001:db8::1"),
            ("10.0.0.9", "192.0.2.7, unknown", "10.0.0.9"),
            ("192.0.2.1", "192.0.2.7", "192.0.2.1"),
        ] {
            assert_eq!(behind_proxies(peer.parse().unwrap(), forwarded_for).to_string(), client);
        }
    }
}
