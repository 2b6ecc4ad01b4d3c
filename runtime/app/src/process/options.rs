//! The options of a node's process, and its configuration file with the overrides.

use std::path::PathBuf;

use clap::Args;
use serde::de::DeserializeOwned;
use synod::node::{NodeConfig, Override};
use synod_commands::failure::Failure;
use synod_commands::stop_requests::Input;

/// The options of a node beside `--config`.
#[derive(Args, Debug)]
pub struct NodeOptions {
    /// Override a key of the file, as in `--set listen.http=127.0.0.1:9000`. This also overrides environment variables.
    #[arg(long, value_name = "KEY=VALUE", value_parser = setting)]
    pub(crate) set: Vec<Override>,
    /// Also stop when standard input closes. For programs that start nodes and may be killed.
    #[arg(long)]
    exit_with_stdin: bool,
    /// Start with a changed `apply`. A cluster for development sets it.
    #[arg(long, hide = true)]
    pub(crate) in_development: bool,
}

impl NodeOptions {
    pub(crate) fn input(&self) -> Input {
        if self.exit_with_stdin { Input::Held } else { Input::Ignored }
    }
}

/// A node's file, and what `--set` changes of it.
pub(crate) struct NodeFile {
    pub(crate) path: PathBuf,
    pub(crate) set: Vec<Override>,
}

impl NodeFile {
    pub(crate) fn config(&self, sections: &[&str]) -> Result<NodeConfig, Failure> {
        NodeConfig::from_file_skipping(sections, &self.path, &self.set).map_err(Failure::of)
    }

    pub(crate) fn section<T: DeserializeOwned>(&self, name: &str) -> Result<T, Failure> {
        NodeConfig::section_from_file(name, &self.path, &self.set).map_err(Failure::of)
    }

    /// What is wrong with the configuration: a key, unless there is none `key`, and the reason.
    pub(crate) fn refusal(&self, error: &str, key: &str) -> Failure {
        let (key, reason) = error.split_once(": ").unwrap_or((key, error));
        Failure::of(NodeConfig::refusal(&self.path, &self.set, key, reason))
    }
}

fn setting(text: &str) -> Result<Override, String> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("write KEY=VALUE")?;
    Ok(Override { origin: format!("--set {key}"), key: key.to_owned(), value: value.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_split_at_the_first_equals_sign() {
        let change = setting("listen.http=a=b").unwrap();
        assert_eq!((change.key.as_str(), change.value.as_str()), ("listen.http", "a=b"));
        assert!(setting("listen.http").is_err() && setting("=x").is_err());
    }
}
