//! HTTPS to a node whose certificate has its name, `NODE.CLUSTER.synod`, but not the address that a command dials.
//!
//! No check is skipped: a second handshake with the same address verifies the certificate for that name.

use rustls::CertificateError;
use synod::transport::{Role, Subject};
use ureq::Error;
use ureq::http::Uri;
use ureq::unversioned::transport::{ConnectionDetails, Connector, DefaultConnector, Transport};

use super::endpoint::Endpoint;

#[derive(Debug)]
pub(super) struct MemberConnector {
    inner: DefaultConnector,
    endpoints: Vec<Endpoint>,
    /// The cluster whose own authority is the trusted one.
    cluster: Option<String>,
}

impl MemberConnector {
    pub(super) fn new(endpoints: Vec<Endpoint>, cluster: Option<String>) -> Self {
        Self { inner: DefaultConnector::new(), endpoints, cluster }
    }

    /// The member that has to answer at an address. If no node has named one, any member of the cluster may.
    fn expected(&self, address: &Uri, presented: &[String]) -> Option<Subject> {
        let address = address.authority()?.as_str();
        let endpoint = self.endpoints.iter().find(|it| it.to_string() == address)?;
        // rustls writes a name as `DnsName("…")`.
        let mut subjects = presented.iter().flat_map(|name| name.split('"')).filter_map(Subject::parse);
        subjects.find(|subject| match &endpoint.member {
            Some(member) => subject == member,
            None => subject.role == Role::Member && self.cluster.as_ref() == Some(&subject.cluster),
        })
    }
}

impl Connector for MemberConnector {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails<'_>, _: Option<()>) -> Result<Option<Self::Out>, Error> {
        let error = match self.inner.connect(details, None) {
            Ok(transport) => return Ok(transport),
            Err(error) => error,
        };
        let member = presented_names(&error).and_then(|names| self.expected(details.uri, names));
        let uri = member.and_then(|member| format!("https://{}", member.dns_name()).parse::<Uri>().ok());
        let Some(uri) = uri else { return Err(error) };
        let mut addrs = details.resolver.empty();
        details.addrs.iter().for_each(|address| addrs.push(*address));
        let by_name = ConnectionDetails {
            uri: &uri,
            addrs,
            current_time: details.current_time.clone(),
            run_connector: details.run_connector.clone(),
            register_shutdown: details.register_shutdown.clone(),
            ..*details
        };
        self.inner.connect(&by_name, None)
    }
}

/// The names in a certificate that was refused because it lacks the dialled one.
fn presented_names(error: &Error) -> Option<&[String]> {
    let Error::Io(error) = error else { return None };
    match error.get_ref()?.downcast_ref::<rustls::Error>()? {
        rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) => {
            Some(presented)
        }
        _ => None,
    }
}
