//! The table `[backup.s3]`, and the variables of AWS's tools for the keys that it lacks.
//!
//! There is no default endpoint and no other source of keys, so requests go only to an address that the operator gave.

use std::path::{Path, PathBuf};

use rusty_s3::Credentials;
use serde::Deserialize;
use synod::node::NodeConfig;

use crate::cli::failure::Failure;

/// The keys, which `docs/operations/s3.md` describes. It has no `Debug`, because it holds a secret.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct S3Settings {
    endpoint: Option<String>,
    region: Option<String>,
    access_key_id: Option<String>,
    secret_access_key: Option<String>,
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
    pub(crate) fn resolve_paths(&mut self, folder: &Path) {
        self.authority = self.authority.as_ref().map(|file| folder.join(file));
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
    pub(super) fn credentials(&self) -> Result<Credentials, &'static str> {
        let parts = match (self.access_key_id.clone(), self.secret_access_key.clone()) {
            (None, None) => {
                ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map(|it| variable(&[it]))
            }
            (id, secret) => [id, secret, None],
        };
        match parts {
            [Some(id), Some(secret), Some(token)] => Ok(Credentials::new_with_token(id, secret, token)),
            [Some(id), Some(secret), None] => Ok(Credentials::new(id, secret)),
            _ => Err("there is no key: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
                      or access_key_id and secret_access_key in backup.s3"),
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
