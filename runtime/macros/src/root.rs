//! The path by which generated code reaches the crate `synod`, also in a program that depends only on `synod-app`.

use std::path::Path;

use proc_macro2::TokenStream;
use quote::quote;

/// The path for the crate that is being compiled.
#[expect(clippy::disallowed_methods, reason = "cargo names the crate that is being compiled")]
pub(crate) fn root() -> TokenStream {
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR")
        .and_then(|folder| std::fs::read_to_string(Path::new(&folder).join("Cargo.toml")).ok());
    root_for(&manifest.unwrap_or_default())
}

fn root_for(manifest: &str) -> TokenStream {
    match (names(manifest, "synod-app"), names(manifest, "synod")) {
        (false, _) => quote!(::synod),
        (true, false) => quote!(::synod_app::synod),
        // One of them may be for tests only. The prelude of `synod-app` has this name too.
        (true, true) => quote!(synod),
    }
}

/// Whether the manifest has a key or a table for this dependency.
fn names(manifest: &str, dependency: &str) -> bool {
    manifest
        .lines()
        .filter_map(|line| line.split(['=', '#']).next())
        .any(|key| key.split(['.', '[', ']']).any(|part| part.trim().trim_matches(['"', '\'']) == dependency))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_follows_the_dependencies() {
        for (manifest, path) in [
            ("", "::synod"),
            ("[package]\nname = \"synod-app\"\n[dependencies]\nsynod.workspace = true", "::synod"),
            ("[dependencies]\nsynod = \"0.2\"\n# synod-app = \"0.2\"", "::synod"),
            ("[dependencies]\nsynod-app = { path = \"../synod/runtime/app\" }", "::synod_app::synod"),
            ("[dependencies.synod-app]\ngit = \"https://example.com/synod\"", "::synod_app::synod"),
            ("[dependencies]\nsynod-app.workspace = true\n[dev-dependencies]\nsynod = \"0.2\"", "synod"),
        ] {
            assert_eq!(root_for(manifest).to_string().replace(' ', ""), path, "{manifest}");
        }
    }
}
