//! Sections of a node's file that a type other than `NodeConfig` reads, such as `[app]`.

use std::fs;
use std::path::Path;

use serde::de::DeserializeOwned;
use toml::{Table, Value};

use crate::node::config::{ConfigError, NodeConfig, Override};
use crate::node::file::with_environment;
use crate::node::overrides::{is_built_in, put};
use crate::node::value_errors::{ValueErrors, told};

impl NodeConfig {
    /// Reads one section of a file into its own type, with overrides as in [`NodeConfig::from_file`]. A missing section is empty.
    ///
    /// # Errors
    /// [`ConfigError`] names the file or variable, the key and the reason.
    pub fn section_from_file<T: DeserializeOwned>(
        name: &str,
        path: &Path,
        overrides: &[Override],
    ) -> Result<T, ConfigError> {
        let (text, origin, overrides) = sources(name, path, overrides)?;
        Self::parse_section(name, &text, &origin, &overrides)
    }

    /// Parses one section of a configuration. `origin` names it in errors.
    ///
    /// An override is read as a TOML value. It is a text if it is no such value, or if its key takes a text.
    ///
    /// # Errors
    /// [`ConfigError`] names the origin, the key and the reason.
    pub fn parse_section<T: DeserializeOwned>(
        name: &str,
        text: &str,
        origin: &str,
        overrides: &[Override],
    ) -> Result<T, ConfigError> {
        let mut section: Option<T> = None;
        Self::offer_section(name, text, origin, overrides, &mut |value| {
            section = Some(value.try_into::<T>()?);
            Ok(())
        })?;
        Ok(section.expect("the section was accepted"))
    }

    /// Passes the section to `accept`, and again with a text for each override that it refuses. All types share this code.
    fn offer_section(
        name: &str,
        text: &str,
        origin: &str,
        overrides: &[Override],
        accept: &mut dyn FnMut(Value) -> Result<(), toml::de::Error>,
    ) -> Result<(), ConfigError> {
        let mut file: Table = toml::from_str(text)
            .map_err(|error| ConfigError::Syntax { origin: origin.into(), reason: told(text, &error) })?;
        let errors = ValueErrors { origin };
        let is_inside = |change: &&Override| change.key.split_once('.').is_some_and(|(it, _)| it == name);
        for change in overrides.iter().filter(is_inside) {
            let text = change.value.trim();
            put(&mut file, &change.key, text.parse().unwrap_or_else(|_| Value::from(text)))
                .map_err(|part| ValueErrors { origin: &change.origin }.about(&part, "is not a table"))?;
        }
        // The key that was last changed to a text, and why it was refused before.
        let mut retried: Option<(String, String)> = None;
        loop {
            let section = file.get(name).cloned().unwrap_or_else(|| Table::new().into());
            let (key, reason) = match accept(section) {
                Ok(()) => return Ok(()),
                Err(error) => refused(name, &error),
            };
            if let Some((key, reason)) = retried.filter(|(before, _)| *before == key) {
                return Err(errors.about(&key, reason).of_its_origin(overrides));
            }
            let Some(change) = overrides.iter().rev().find(|change| change.key == key) else {
                return Err(errors.about(&key, reason).of_its_origin(overrides));
            };
            put(&mut file, &key, Value::from(change.value.trim()))
                .map_err(|part| errors.about(&part, "is not a table"))?;
            retried = Some((key, reason));
        }
    }
}

/// The text of a file, its name for errors, and the overrides with those of the environment.
fn sources(
    section: &str,
    path: &Path,
    overrides: &[Override],
) -> Result<(String, String, Vec<Override>), ConfigError> {
    let text =
        fs::read_to_string(path).map_err(|source| ConfigError::Read { path: path.to_path_buf(), source })?;
    let overrides = with_environment(overrides, (!is_built_in(section)).then_some(section).as_slice())?;
    Ok((text, path.display().to_string(), overrides))
}

/// The key that an error is about, and its reason. `toml` gives the key only in the last line of its text.
fn refused(section: &str, error: &toml::de::Error) -> (String, String) {
    let (text, reason) = (error.to_string(), error.message().replace('\n', " "));
    let inner = text.trim_end().rsplit_once("\nin `").and_then(|(_, key)| key.strip_suffix('`'));
    let unknown = reason.strip_prefix("unknown field `").and_then(|rest| Some(rest.split_once('`')?.0));
    let key: Vec<&str> = [Some(section), inner, unknown].into_iter().flatten().collect();
    (key.join("."), reason)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Default, Deserialize, PartialEq)]
    #[serde(default, deny_unknown_fields)]
    struct Shop {
        fee: u32,
        title: String,
        mail: Mail,
    }

    #[derive(Debug, Default, Deserialize, PartialEq)]
    #[serde(default, deny_unknown_fields)]
    struct Mail {
        password: String,
        ports: Vec<u16>,
    }

    fn parse(text: &str, set: &[(&str, &str)]) -> Result<Shop, String> {
        let change = |(key, value): &(&str, &str)| Override {
            origin: "--set".into(),
            key: (*key).into(),
            value: (*value).into(),
        };
        let overrides: Vec<Override> = set.iter().map(change).collect();
        NodeConfig::parse_section("app", text, "shop.toml", &overrides).map_err(|error| error.to_string())
    }

    #[test]
    fn an_override_gets_the_type_of_its_key() {
        assert_eq!(parse("node = 'a'", &[]), Ok(Shop::default()));
        let set = [
            ("app.fee", "7"),
            ("app.title", "true"),
            ("app.mail.password", "1234"),
            ("app.mail.ports", "[25]"),
            ("raft.priority", "1"),
        ];
        let mail = Mail { password: "1234".into(), ports: vec![25] };
        assert_eq!(parse("[app]\nfee = 3", &set), Ok(Shop { fee: 7, title: "true".into(), mail }));
    }

    #[test]
    fn an_error_names_origin_key_and_reason() {
        for (text, set, start) in [
            ("[app]\nfee = 'x'", &[][..], "shop.toml: app.fee: invalid type"),
            ("[app.mail]\npasword = 'x'", &[], "shop.toml: app.mail.pasword: unknown field"),
            ("[app\n", &[], "shop.toml: line 1"),
            ("", &[("app.fee", "-1")], "--set: app.fee: invalid value: integer `-1`"),
            ("", &[("app.feee", "1")], "--set: app.feee: unknown field"),
            ("[app]\nfee = 1", &[("app.fee.x", "1")], "--set: fee: is not a table"),
        ] {
            let error = parse(text, set).expect_err(start);
            assert!(error.starts_with(start), "{error}");
        }
    }
}
