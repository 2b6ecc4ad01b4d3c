//! The program's own settings: the section `[app]` of the node's file, read into a type of the program.

use std::path::Path;
use std::sync::Arc;

use actix_web::web::{Data, ServiceConfig};
use serde::de::DeserializeOwned;
use synod::node::{ConfigError, Node, NodeConfig, Override, Service};
use synod::services::entities::Kinds;

pub(crate) const SECTION: &str = "app";

/// The settings of the program that runs `node`. `None` unless it called [`App::settings`](crate::App::settings) with this type.
#[must_use]
pub fn settings<T: Send + Sync + 'static>(node: &Node) -> Option<Arc<T>> {
    node.service::<Typed<T>>().map(|typed| typed.0.clone())
}

/// Settings that were read, without their type.
pub(crate) trait Settings: Send + Sync {
    fn add_to_node(&self, node: &Node);
    fn add_to_kinds(&self, kinds: Kinds) -> Kinds;
    fn add_to_routes(&self, routes: &mut ServiceConfig);
}

/// Reads the settings of one type.
pub(crate) type Reader = fn(Source<'_>) -> Result<Arc<dyn Settings>, ConfigError>;

/// Where the settings come from.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    /// A file, the environment and these overrides.
    File(&'a Path, &'a [Override]),
    /// The text of a file.
    #[cfg(feature = "sim")]
    Text(&'a str),
}

impl Source<'_> {
    pub(crate) fn read<T: DeserializeOwned>(self, section: &str) -> Result<T, ConfigError> {
        match self {
            Self::File(path, overrides) => NodeConfig::section_from_file(section, path, overrides),
            #[cfg(feature = "sim")]
            Self::Text(text) => NodeConfig::parse_section(section, text, "the settings", &[]),
        }
    }

    /// Whether a built-in section is in use. Earlier releases left variables such as `SYNOD_BACKUP_DIR` to scripts, so variables
    /// alone count only if one of them sets one of `keys`.
    pub(crate) fn has_section(self, section: &str, keys: &[&str]) -> Result<bool, ConfigError> {
        let all: toml::Table = self.read(section)?;
        match self {
            Self::File(path, overrides)
                if !all.is_empty() && !keys.iter().any(|it| all.contains_key(*it)) =>
            {
                let text = std::fs::read_to_string(path)
                    .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
                Ok(!NodeConfig::parse_section::<toml::Table>(section, &text, "", overrides)?.is_empty())
            }
            _ => Ok(!all.is_empty()),
        }
    }

    /// The error for a key with an impossible value. It names the file, variable or option that set the key.
    pub(crate) fn refusal(self, key: &str, reason: &str) -> ConfigError {
        match self {
            Self::File(path, overrides) => NodeConfig::refusal(path, overrides, key, reason),
            #[cfg(feature = "sim")]
            Self::Text(_) => NodeConfig::refusal(Path::new("the settings"), &[], key, reason),
        }
    }
}

/// The [`Reader`] of settings of type `T`.
pub(crate) fn read<T>(source: Source<'_>) -> Result<Arc<dyn Settings>, ConfigError>
where
    T: DeserializeOwned + Send + Sync + 'static,
{
    Ok(Arc::new(Typed(Arc::new(source.read::<T>(SECTION)?))))
}

/// The [`Reader`] of a program without settings.
pub(crate) fn read_none(source: Source<'_>) -> Result<Arc<dyn Settings>, ConfigError> {
    for key in source.read::<toml::Table>(SECTION)?.keys() {
        tracing::warn!("{SECTION}.{key} is ignored: this program has no settings");
    }
    Ok(Arc::new(Typed(Arc::new(()))))
}

struct Typed<T>(Arc<T>);

impl<T: Send + Sync + 'static> Settings for Typed<T> {
    fn add_to_node(&self, node: &Node) {
        node.add_service(Arc::new(Self(self.0.clone())));
    }

    fn add_to_kinds(&self, kinds: Kinds) -> Kinds {
        kinds.with_settings(self.0.clone())
    }

    fn add_to_routes(&self, routes: &mut ServiceConfig) {
        routes.app_data(Data::from(self.0.clone()));
    }
}

impl<T: Send + Sync + 'static> Service for Typed<T> {}
