//! Reads `http.hosts`, which keeps out web pages whose name resolves to the node's address (DNS rebinding).

use serde::Deserialize;
use synod::transport::check_endpoint;

use crate::cli::failure::Failure;
use crate::process::options::NodeFile;

#[derive(Deserialize)]
struct HostsSection {
    hosts: Option<toml::Value>,
}

/// The names in `http.hosts`, if it is set. `NodeConfig` has checked its type.
pub(super) fn read(file: &NodeFile) -> Result<Option<Vec<String>>, Failure> {
    let Some(value) = file.section::<HostsSection>("http")?.hosts else { return Ok(None) };
    let values = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
    // An override may have the form `a,b`.
    let names = values.iter().filter_map(toml::Value::as_str).flat_map(|text| text.split([',', ' ']));
    let names: Vec<String> = names.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    for name in &names {
        let host = name.strip_prefix("*.").unwrap_or(name);
        if check_endpoint(&format!("{host}:1")).is_err() {
            let reason = format!("http.hosts: {name:?} is no host name: write it without scheme and port");
            return Err(file.refusal(&reason, "http.hosts"));
        }
    }
    Ok(Some(names))
}
