//! The mesh's certificate authority: its roots, and the key of the one that signs. No link between nodes trusts it.

use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};
use ring::rand::{SecureRandom, SystemRandom};
use synod::internal::wire::address::stable_hash;
use x509_parser::parse_x509_certificate;

use crate::mesh::certificate::{certificates, host_name, spiffe_name};
use crate::settings::SettingFault;

const ROOT_LIFETIME: Duration = Duration::from_secs(10 * 365 * 86_400);
/// A new certificate is also valid on a clock that is behind by so much.
const CLOCK_SKEW: Duration = Duration::from_secs(300);
const ROOTS_MAX: usize = 8;

pub(super) struct MeshAuthority {
    /// The PEM text of all trusted roots.
    pub(super) roots: String,
    pub(super) domain: String,
    issuer: Issuer<'static, KeyPair>,
}

/// The PEM texts of a new root for a SPIFFE trust domain, and of its key.
///
/// # Errors
/// The domain is not valid, or the system has no randomness.
pub fn create_root(domain: &str) -> Result<(String, String), String> {
    if !is_domain(domain) {
        return Err(format!("{domain:?} is no trust domain: use 1 to 255 of a-z, 0-9, -, _ and ."));
    }
    let create = || -> Result<_, rcgen::Error> {
        let key = KeyPair::generate()?;
        // Roots that overlap need different subjects.
        let subject = format!("synod mesh {:016x}", stable_hash(key.public_key_raw()));
        let mut root = parameters(&subject, domain, ROOT_LIFETIME)?;
        root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        root.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        Ok((root.self_signed(&key)?.pem(), key.serialize_pem()))
    };
    create().map_err(|error| format!("cannot create the authority: {error}"))
}

impl MeshAuthority {
    /// Only roots with a trust domain pass, so the cluster's own authority cannot serve the mesh.
    pub(super) fn new(roots: &str, key: &str) -> Result<Self, SettingFault> {
        let bad_roots = |reason: &str| ("mesh.authority", reason.to_owned());
        let bad_key = |reason: &str| ("mesh.key", reason.to_owned());
        if roots.contains("PRIVATE KEY") {
            return Err(bad_roots(
                "it has a private key, which every sidecar would get: give only certificates",
            ));
        }
        let key = KeyPair::from_pem(key).map_err(|_| bad_key("it is no PEM text of a private key"))?;
        let (all, mut own, mut first_domain) = (certificates(roots).map_err(bad_roots)?, None, None);
        if all.len() > ROOTS_MAX {
            return Err(bad_roots(&format!("it has more than {ROOTS_MAX} roots: remove the old ones")));
        }
        for der in &all {
            let foreign =
                || bad_roots("it has a certificate that is no root of a mesh: see `synod mesh init`");
            let (_, root) = parse_x509_certificate(der).map_err(|_| foreign())?;
            let domain = spiffe_name(&root).filter(|it| is_domain(it) && root.is_ca()).ok_or_else(foreign)?;
            if *first_domain.get_or_insert(domain) != domain {
                return Err(bad_roots("its roots have different trust domains"));
            }
            if root.public_key().raw == key.subject_public_key_info() {
                own = Some((der, domain.to_owned()));
            }
        }
        let (root, domain) = own.ok_or_else(|| bad_key("it belongs to no root in mesh.authority"))?;
        let issuer = Issuer::from_ca_cert_der(root, key).map_err(|error| bad_roots(&error.to_string()))?;
        Ok(Self { roots: roots.to_owned(), domain, issuer })
    }

    /// A certificate in PEM. Only the key comes from the applicant.
    pub(super) fn issue(
        &self,
        service: &str,
        key: &impl PublicKeyData,
        lifetime: Duration,
    ) -> Result<String, rcgen::Error> {
        let mut leaf = parameters(service, &format!("{}/service/{service}", self.domain), lifetime)?;
        leaf.subject_alt_names.push(SanType::DnsName(host_name(service).try_into()?));
        leaf.is_ca = IsCa::ExplicitNoCa;
        leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        leaf.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        leaf.use_authority_key_identifier_extension = true;
        Ok(leaf.signed_by(key, &self.issuer)?.pem())
    }
}

fn parameters(
    subject: &str,
    spiffe_name: &str,
    lifetime: Duration,
) -> Result<CertificateParams, rcgen::Error> {
    let (mut parameters, mut serial, now) = (CertificateParams::default(), [0; 16], SystemTime::now());
    SystemRandom::new().fill(&mut serial).map_err(|_| rcgen::Error::RingUnspecified)?;
    parameters.serial_number = Some(SerialNumber::from_slice(&serial));
    parameters.distinguished_name.push(DnType::CommonName, subject);
    parameters.subject_alt_names = vec![SanType::URI(format!("spiffe://{spiffe_name}").try_into()?)];
    (parameters.not_before, parameters.not_after) = ((now - CLOCK_SKEW).into(), (now + lifetime).into());
    Ok(parameters)
}

fn is_domain(text: &str) -> bool {
    (1..=255).contains(&text.len())
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.'))
}
