//! Checks the source of a request to an admin route, as `http.members` and `http.backup` ask.

use std::any::Any;
use std::net::IpAddr;

use actix_tls::accept::rustls_0_23::TlsStream;
use actix_web::HttpRequest;
use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;
use synod::node::BackupAccess;
use synod::transport::Certificate;

use crate::auth::authenticator::CertificateNames;
use crate::auth::clients::Need;
use crate::auth::{authenticator, origin};
use crate::config::Config;
use crate::fault::Fault;

/// The address of the node at which a connection arrived.
struct LocalAddress(IpAddr);

/// Keeps with a connection at which address it arrived, and what its client's certificate says.
pub(crate) fn note(connection: &dyn Any, kept: &mut Extensions) {
    let clear = connection.downcast_ref::<TcpStream>();
    let sealed = connection.downcast_ref::<TlsStream<TcpStream>>().map(|stream| stream.get_ref());
    let shown = sealed.and_then(|(_, session)| session.peer_certificates()?.first());
    if let Some(Ok(certificate)) = shown.map(|shown| Certificate::parse(shown, "the client's certificate")) {
        kept.insert(CertificateNames(certificate.dns_names));
    }
    let stream = clear.or_else(|| Some(sealed?.0));
    if let Some(Ok(address)) = stream.map(TcpStream::local_addr) {
        kept.insert(LocalAddress(address.ip()));
    }
}

/// Lets a request pass, or says which key of the configuration forbids it: the node `does` that for its own machine only, or for nobody.
/// No web page of another site passes, nor a client that may not administer the map.
pub(crate) fn admit(
    request: &HttpRequest,
    config: &Config,
    access: BackupAccess,
    key: &str,
    does: &str,
) -> Result<(), Fault> {
    origin::check_origin(request)?;
    authenticator::check(request, [Need::Administer])?;
    let reached = request.conn_data::<LocalAddress>().map(|LocalAddress(address)| *address);
    let near = request.peer_addr().is_some_and(|peer| is_local(peer.ip(), reached));
    match access {
        BackupAccess::Anybody => Ok(()),
        BackupAccess::Loopback if origin::is_forwarded(request) => Err(Fault::Forbidden(format!(
            "this node {does} from its own machine only, and a proxy has passed this request on: set http.tokens, and {key} to \"anybody\""
        ))),
        BackupAccess::Loopback if near => origin::check_host(request, &config.names),
        BackupAccess::Loopback => {
            Err(Fault::Forbidden(format!("this node {does} from its own machine only ({key})")))
        }
        BackupAccess::Nobody => {
            Err(Fault::Forbidden(format!("this node {does} by nobody over HTTP ({key})")))
        }
    }
}

/// Whether a peer is on the node's own machine: who speaks from the address that it speaks to is.
fn is_local(peer: IpAddr, reached: Option<IpAddr>) -> bool {
    let peer = peer.to_canonical();
    peer.is_loopback() || reached.is_some_and(|address| address.to_canonical() == peer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_speaks_from_the_nodes_own_address_is_near() {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        for (peer, reached, near) in [
            ("127.0.0.1", None, true),
            ("192.0.2.1", None, false),
            ("192.0.2.1", Some("192.0.2.1"), true),
            ("192.0.2.1", Some("::ffff:192.0.2.1"), true),
            ("192.0.2.1", Some("192.0.2.2"), false),
        ] {
            assert_eq!(is_local(address(peer), reached.map(address)), near, "{peer} at {reached:?}");
        }
    }
}
