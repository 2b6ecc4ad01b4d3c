//! The names of services in the mesh, as routes, rules and certificates have them.

/// The tag of each instance that a sidecar registers.
pub(crate) const MESH_TAG: &str = "synod-mesh";
/// The name under which the API gateway calls services.
pub(crate) const GATEWAY: &str = "synod-gateway";
const NAME_BYTES_MAX: usize = 63;

/// Checks the name of a service in the mesh. It is one label of a DNS name, and has only one spelling.
///
/// # Errors
/// The rule that it breaks.
pub fn check_service_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    let has_form = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.trim_matches(['-', '_']) == name;
    if !has_form || !name.bytes().all(is_allowed) {
        return Err(format!(
            "{name:?} is no name of a service: use 1 to {NAME_BYTES_MAX} of a-z and 0-9, with - or _ between them"
        ));
    }
    if name.starts_with("synod-") {
        return Err(format!(
            "{name:?} is no name of a service: synod- is reserved, and the API gateway calls as {GATEWAY}"
        ));
    }
    Ok(())
}

pub(crate) fn check_caller_name(name: &str) -> Result<(), String> {
    if name == GATEWAY { Ok(()) } else { check_service_name(name) }
}
