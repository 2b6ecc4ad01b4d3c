//! The path by which generated code reaches the crate `synod`, also in a program that depends only on `synod-app`.

use std::path::Path;

use proc_macro2::TokenStream;
use quote::quote;

/// The path for the crate that is being compiled.
pub(crate) fn root() -> TokenStream {
    root_for(&manifest())
}

/// The path of `HttpError`, if each build of that crate has it.
pub(crate) fn http_error() -> Option<TokenStream> {
    requires_app(&manifest()).then(|| quote!(::synod_app::http::HttpError))
}

#[expect(clippy::disallowed_methods, reason = "cargo names the crate that is being compiled")]
fn manifest() -> String {
    std::env::var_os("CARGO_MANIFEST_DIR")
        .and_then(|folder| std::fs::read_to_string(Path::new(&folder).join("Cargo.toml")).ok())
        .unwrap_or_default()
}

/// Whether `synod-app` is a plain dependency: not optional, and not only for tests or one target.
fn requires_app(manifest: &str) -> bool {
    let (mut table, mut entry) = ("", String::new());
    for line in manifest.lines().filter_map(|line| line.split('#').next()).map(str::trim) {
        if line.starts_with('[') {
            table = line;
        }
        let is_continued = entry.matches('{').count() > entry.matches('}').count();
        if is_continued
            || table == "[dependencies.synod-app]"
            || (table == "[dependencies]" && names(line, "synod-app"))
        {
            entry.push_str(line);
        }
    }
    !entry.is_empty() && !entry.contains("optional")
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
    fn only_a_plain_dependency_gives_the_error_of_routes() {
        for (manifest, is_required) in [
            ("[dependencies]\nsynod-app.workspace = true\nuuid = { optional = true }", true),
            ("[dependencies.synod-app]\nversion = \"0.3\"", true),
            ("[dependencies]\nsynod-app = { features = [\n\"sim\",\n], optional = true }", false),
            ("[dependencies]\nsynod = \"0.3\"\n[dev-dependencies]\nsynod-app = \"0.3\"", false),
            ("[workspace.dependencies]\nsynod-app = \"0.3\"", false),
        ] {
            assert_eq!(requires_app(manifest), is_required, "{manifest}");
        }
    }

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
