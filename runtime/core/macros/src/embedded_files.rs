//! `embed_files!`: lists a folder, and includes each of its files.

use std::io;
use std::path::{Path, PathBuf};

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Error, LitStr};

#[expect(clippy::disallowed_methods, reason = "cargo names the crate that is being compiled")]
pub(crate) fn expand(written: &LitStr) -> syn::Result<TokenStream> {
    let folder =
        PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default()).join(written.value());
    let mut names = names_in(&folder, "")
        .map_err(|error| Error::new(written.span(), format!("cannot embed {}: {error}", folder.display())))?;
    names.sort();
    let paths = names.iter().map(|name| folder.join(name).display().to_string());
    Ok(quote!(::synod_app::StaticFiles::new(&[#((#names, ::std::include_bytes!(#paths))),*])))
}

/// `prefix` is empty, or ends with a slash.
fn names_in(folder: &Path, prefix: &str) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let (name, sort) = (entry.file_name().display().to_string(), entry.file_type()?);
        if name.starts_with('.') && name != ".well-known" {
            continue;
        }
        if sort.is_dir() {
            names.extend(names_in(&entry.path(), &format!("{prefix}{name}/"))?);
        } else if sort.is_file() {
            names.push(format!("{prefix}{name}"));
        } else {
            return Err(io::Error::other(format!(
                "{prefix}{name} is a link or a device: replace it with a copy"
            )));
        }
    }
    Ok(names)
}
