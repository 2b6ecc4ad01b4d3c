//! The table `[backup.s3]`, and the variables of AWS's tools for the keys that it lacks.
//!
//! There is no default endpoint and no other source of keys, so requests go only to an address that the operator gave.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use synod::node::NodeConfig;

use super::credentials::{CredentialSource, of_parts};
use crate::failure::Failure;

/// The 10,000 parts that S3 allows then hold 429 GiB.
const PART_MIB: usize = 44;

/// The keys, which `docs/reference/backups.md` describes. It has no `Debug`, because it holds a secret.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct S3Settings {
    endpoint: Option<String>,
    region: Option<String>,
    access_key_id: Option<String>,
    secret_access_key: Option<String>,
    credentials_file: Option<PathBuf>,
    part_mib: Option<usize>,
    authority: Option<PathBuf>,
    encryption: Option<String>,
    kms_key: Option<String>,
}

impl S3Settings {
    /// The settings for a command: from `SYNOD_BACKUP_S3__…`, and from a node's file if the command has one.
    pub(crate) fn read(file: Option<&Path>) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        struct BackupSection {
            #[serde(default)]
            s3: S3Settings,
        }
        let section = NodeConfig::section_from_file("backup", file.unwrap_or(Path::new("/dev/null")), &[]);
        let BackupSection { mut s3 } = section.map_err(Failure::of)?;
        s3.resolve_paths(file.and_then(Path::parent).unwrap_or(Path::new(".")));
        Ok(s3)
    }

    /// Lets relative paths begin at `folder`.
    pub fn resolve_paths(&mut self, folder: &Path) {
        self.authority = self.authority.as_ref().map(|file| folder.join(file));
        self.credentials_file = self.credentials_file.as_ref().map(|file| folder.join(file));
    }

    /// Whether the table itself names a store or a key.
    pub fn is_set(&self) -> bool {
        self.endpoint.is_some() || self.access_key_id.is_some() || self.credentials_file.is_some()
    }

    pub(super) fn part_bytes(&self) -> Result<usize, &'static str> {
        match self.part_mib.unwrap_or(PART_MIB) {
            size @ 5..=1024 => Ok(size << 20),
            _ => Err("backup.s3.part_mib has to be 5 to 1024"),
        }
    }

    pub(super) fn endpoint(&self) -> Result<String, &'static str> {
        let endpoint =
            self.endpoint.clone().or_else(|| variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]));
        endpoint.ok_or(
            "there is no endpoint: set AWS_ENDPOINT_URL or backup.s3.endpoint, for AWS to https://s3.REGION.amazonaws.com",
        )
    }

    pub(super) fn region(&self) -> String {
        let region = self.region.clone().or_else(|| variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
        region.unwrap_or_else(|| "us-east-1".to_owned())
    }

    /// All parts come from one source, because parts of different keys never fit.
    pub(super) fn credentials(&self) -> Result<CredentialSource, &'static str> {
        let (parts, file) = match (self.access_key_id.clone(), self.secret_access_key.clone()) {
            (None, None) if self.credentials_file.is_none() => (
                ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(|it| variable(&[it])),
                variable(&["AWS_SHARED_CREDENTIALS_FILE"]).map(PathBuf::from),
            ),
            (id, secret) => ([id, secret, None], self.credentials_file.clone()),
        };
        let profile = variable(&["AWS_PROFILE"]).unwrap_or_else(|| "default".to_owned());
        match (of_parts(parts), file) {
            (Some(credentials), _) => Ok(CredentialSource::Fixed(credentials)),
            (None, Some(path)) => Ok(CredentialSource::File { path, profile }),
            (None, None) => Err("there is no key: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
                                 AWS_SHARED_CREDENTIALS_FILE, or access_key_id and secret_access_key in backup.s3"),
        }
    }

    pub(super) fn authority(&self) -> Option<PathBuf> {
        self.authority.clone().or_else(|| variable(&["AWS_CA_BUNDLE"]).map(PathBuf::from))
    }

    /// The headers that ask the store to encrypt a new object.
    pub(super) fn encryption(&self) -> Result<Vec<(&'static str, String)>, &'static str> {
        let method = |name: &str| ("x-amz-server-side-encryption", name.to_owned());
        match (self.encryption.as_deref(), self.kms_key.clone()) {
            (None, None) => Ok(Vec::new()),
            (Some(name @ ("AES256" | "aws:kms")), None) => Ok(vec![method(name)]),
            (None | Some("aws:kms"), Some(key)) => {
                Ok(vec![method("aws:kms"), ("x-amz-server-side-encryption-aws-kms-key-id", key)])
            }
            _ => Err("backup.s3.encryption has to be aws:kms, or AES256 without a kms_key"),
        }
    }
}

/// The first of these variables that is not empty.
fn variable(names: &[&str]) -> Option<String> {
    names
        .iter()
        .filter_map(|name| Some(std::env::var(name).ok()?.trim().to_owned()))
        .find(|it| !it.is_empty())
}
