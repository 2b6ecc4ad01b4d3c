//! The authority, certificates and tokens of a deployment. No key or token of a finished call is ever replaced.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use synod::transport::{AUTHORITY_FILE, Authority, Certificate, Credential, Validity};
use synod_commands::backup::utc;
use synod_commands::connection::new_token;
use synod_commands::failure::Failure;
use synod_http::internal::token_hash;

use super::files;
use super::inventory::{AUTHORITY, DeployedMachine};

pub(super) const TOKENS_FILE: &str = "tokens.toml";
pub(super) const OPERATOR_TOKEN_FILE: &str = "operator.token";
pub(super) const MONITOR_TOKEN_FILE: &str = "monitor.token";
pub(super) const AUTHORITY_DAYS: u32 = 3650;
const ALL_RIGHTS: &str = "read = [\"\"]\nwrite = [\"\"]\nadminister = true\n";

/// Issues the certificates of one call.
pub(super) struct CertificateIssuer {
    root: PathBuf,
    authority: Authority,
    validity: Validity,
}

/// Creates the authority, a token with all rights, and one that reads only the state of nodes.
pub(super) fn create(root: &Path, cluster: &str) -> Result<(), Failure> {
    Authority::create_for_https(cluster, Validity::days(AUTHORITY_DAYS))?.save(&root.join(AUTHORITY))?;
    let monitor = create_client("monitor", &root.join(MONITOR_TOKEN_FILE))?;
    let operator = create_client("operator", &root.join(OPERATOR_TOKEN_FILE))?;
    let clients = format!("{monitor}\n{operator}{ALL_RIGHTS}\n[client.groups.\"*\"]\n{ALL_RIGHTS}");
    files::create(&root.join(TOKENS_FILE), &clients)
}

impl CertificateIssuer {
    /// The certificates end after `days`, or with their authority.
    pub(super) fn load(root: &Path, days: u32) -> Result<Self, Failure> {
        let directory = root.join(AUTHORITY);
        let authority = Authority::load(&directory)?;
        let end = Certificate::inspect(authority.certificate_pem(), AUTHORITY_FILE)?.remove(0).not_after;
        if end <= SystemTime::now() {
            return Err(Failure::new(format!(
                "{}: the authority expired at {}: create another one in its place with `synod ca init`, renew, and also give each node the new {AUTHORITY_FILE}",
                directory.display(),
                date(end),
            )));
        }
        let mut validity = Validity::days(days);
        validity.not_after = validity.not_after.min(end);
        Ok(Self { root: root.to_owned(), authority, validity })
    }

    pub(super) fn expiry(&self) -> String {
        date(self.validity.not_after)
    }

    /// Writes a new key, its certificate and that of the authority into the machine's folder.
    pub(super) fn issue(&self, machine: &DeployedMachine) -> Result<(), Failure> {
        let credential = self.certify(machine, None)?;
        self.record(&credential)?;
        Ok(credential.save(&self.root.join(&machine.name))?)
    }

    /// Gives each existing key a new certificate. Changes nothing if a key is missing.
    pub(super) fn renew(&self, machines: &[DeployedMachine]) -> Result<(), Failure> {
        let mut renewed = Vec::new();
        for machine in machines {
            let key = self.root.join(format!("{0}/{0}-key.pem", machine.name));
            renewed.push(self.certify(machine, Some(&key))?);
        }
        for credential in renewed {
            self.record(&credential)?;
            let path = self.root.join(format!("{0}/{0}.pem", credential.subject.name));
            files::replace(&path, &credential.certificate_pem)?;
        }
        Ok(())
    }

    fn certify(&self, machine: &DeployedMachine, key: Option<&Path>) -> Result<Credential, Failure> {
        let host = machine.host.to_string();
        Ok(self.authority.issue_for_https(&machine.peer_name()?, &host, self.validity, key)?)
    }

    /// To shut a stolen key out, an operator has to revoke each of its certificates.
    fn record(&self, credential: &Credential) -> Result<(), Failure> {
        let path = self.root.join(format!("{AUTHORITY}/{}.issued.pem", credential.subject.name));
        let earlier = if path.exists() { files::read(&path)? } else { String::new() };
        files::replace(&path, &format!("{earlier}{}", credential.certificate_pem))
    }
}

/// Writes a token, and gives the client's lines for the file of tokens.
fn create_client(name: &str, token_file: &Path) -> Result<String, Failure> {
    let token = new_token()?;
    files::create(token_file, &format!("{token}\n"))?;
    Ok(format!("[[client]]\nname = \"{name}\"\ntoken_sha256 = \"{}\"\n", token_hash(&token)))
}

fn date(time: SystemTime) -> String {
    utc(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}
