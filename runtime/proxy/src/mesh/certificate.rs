//! The parts of a service's certificate that the mesh reads. It checks no signature.

use std::sync::atomic::AtomicU64;

use hyper::header::HeaderValue;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{GeneralName, X509Certificate, parse_x509_certificate};

use crate::document::mesh_names::check_caller_name;

/// A certificate with the name `spiffe://DOMAIN/service/NAME`.
#[derive(Debug)]
pub(crate) struct ServiceCertificate {
    pub(super) der: CertificateDer<'static>,
    pub(crate) service: String,
    /// The service as the value of a header.
    pub(crate) header: HeaderValue,
    /// In Unix seconds.
    pub(crate) not_after: u64,
    /// The hash of the roots against which it was last verified.
    pub(super) verified_under: AtomicU64,
}

impl ServiceCertificate {
    /// `None` for any other certificate.
    pub(crate) fn parse(der: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = parse_x509_certificate(der).ok()?;
        let service = spiffe_name(&parsed)?.split_once('/')?.1.strip_prefix("service/")?;
        check_caller_name(service).ok()?;
        Some(Self {
            der: der.clone().into_owned(),
            service: service.to_owned(),
            header: service.parse().ok()?,
            not_after: parsed.validity().not_after.timestamp().try_into().ok()?,
            verified_under: AtomicU64::new(0),
        })
    }

    pub(crate) fn has_expired(&self) -> bool {
        unix_seconds() > self.not_after
    }

    /// For a new certificate: the time at which a third of its life is over.
    pub(crate) fn renewal_time(&self) -> u64 {
        let now = unix_seconds();
        now + self.not_after.saturating_sub(now) / 3
    }
}

/// The second name in a certificate, which callers verify as any TLS client does. No DNS server has it.
pub(super) fn host_name(service: &str) -> String {
    format!("{service}.mesh.internal")
}

/// The only URI of a certificate, without `spiffe://`.
pub(super) fn spiffe_name<'a>(certificate: &X509Certificate<'a>) -> Option<&'a str> {
    let names = certificate.subject_alternative_name().ok()??.value.general_names.iter();
    let mut uris = names.filter_map(|name| if let GeneralName::URI(uri) = name { Some(*uri) } else { None });
    uris.next().filter(|_| uris.next().is_none())?.strip_prefix("spiffe://")
}

/// At least one certificate.
pub(crate) fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    let all = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    all.ok().filter(|all| !all.is_empty()).ok_or("it is no PEM text of certificates")
}

pub(crate) fn unix_seconds() -> u64 {
    UnixTime::now().as_secs()
}
