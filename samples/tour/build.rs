//! Joins the Rust blocks of each page of the manual into one module, which `tests/manual.rs` includes.
//!
//! A module keeps the line numbers of its page: an error at `docs_guide_app.rs:20` is in line 20 of `docs/guide/app.md`.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// `docs/start` is missing, because `samples/tutorial` builds and runs its steps.
const SOURCES: [&str; 5] = ["README.md", "docs/concepts", "docs/guide", "docs/operations", "docs/reference"];
/// These pages need the feature `recipes`, which compiles foreign crates, and synod with its time zones.
const RECIPES: [&str; 2] = ["docs_guide_outside_services", "docs_guide_tenants"];

fn main() -> io::Result<()> {
    let output = PathBuf::from(env::var_os("OUT_DIR").expect("cargo runs this script"));
    let mut modules = String::new();
    for source in SOURCES {
        println!("cargo::rerun-if-changed=../../{source}");
        for page in pages(&Path::new("../..").join(source))? {
            let name = module_name(&page);
            if RECIPES.contains(&&*name) && env::var_os("CARGO_FEATURE_RECIPES").is_none() {
                continue;
            }
            let file = output.join(format!("{name}.rs"));
            fs::write(&file, rust_blocks(&fs::read_to_string(&page)?))?;
            modules += &format!("#[path = {file:?}]\nmod {name};\n");
        }
    }
    fs::write(output.join("pages.rs"), modules)
}

/// The file itself, or the Markdown files of a folder.
fn pages(source: &Path) -> io::Result<Vec<PathBuf>> {
    if source.is_file() {
        return Ok(vec![source.to_owned()]);
    }
    let mut pages = fs::read_dir(source)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages.sort();
    Ok(pages)
}

fn module_name(page: &Path) -> String {
    let path = page.with_extension("").to_string_lossy().to_lowercase();
    path.replace(|c: char| !c.is_ascii_alphanumeric(), "_").trim_start_matches('_').to_owned()
}

/// The page, with an empty line in place of each line outside a Rust block. No block can opt out.
fn rust_blocks(page: &str) -> String {
    let (mut code, mut is_rust) = (String::new(), false);
    for line in page.lines() {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            is_rust = language.starts_with("rust");
        } else if is_rust {
            code.push_str(line);
        }
        code.push('\n');
    }
    code
}
