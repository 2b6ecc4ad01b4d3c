//! Reads the pages and sources of the repository, and rewrites generated pages.

use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;
use similar::TextDiff;

const UPDATE: &str = "SYNOD_UPDATE=1 cargo test --workspace --test cli reference::";

pub(super) fn read(path: &str) -> String {
    fs::read_to_string(locate(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The paths of the files below a folder that end with `suffix`, without tests and build output.
pub(super) fn files(folder: &str, suffix: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(locate(folder)).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let path = format!("{folder}/{name}");
        if ["tests", "tests.rs", "target", "node_modules"].contains(&name.as_str()) {
            continue;
        }
        if locate(&path).is_dir() {
            found.extend(files(&path, suffix));
        } else if name.ends_with(suffix) {
            found.push(path);
        }
    }
    found
}

/// The code of each file below `runtime` that contains `word`, without comments and unit tests.
pub(super) fn sources_with(word: &str) -> Vec<String> {
    let code = |text: String| {
        let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
        lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
    };
    files("runtime", ".rs").iter().map(|path| code(read(path))).filter(|it| it.contains(word)).collect()
}

/// The `N` groups of each match.
pub(super) fn captures<'a, const N: usize>(pattern: &str, text: &'a str) -> Vec<[&'a str; N]> {
    Regex::new(pattern).unwrap().captures_iter(text).map(|it| it.extract().1).collect()
}

/// The first cell of each row of a page's tables.
pub(super) fn first_cells(page: &str) -> String {
    page.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next()).collect()
}

/// Fails unless the page has this text. With `SYNOD_UPDATE=1`, writes it first.
pub(super) fn assert_generated(path: &str, text: &str) {
    let expected = format!(
        "<!-- Generated from the code. Do not edit, but run the tests with SYNOD_UPDATE=1. -->\n{text}"
    );
    if std::env::var_os("SYNOD_UPDATE").is_some_and(|it| it == "1") {
        fs::write(locate(path), &expected).unwrap();
    }
    let page = read(path);
    let difference = TextDiff::from_lines(&page, &expected).unified_diff().to_string();
    assert!(page == expected, "{path} is outdated. Run `{UPDATE}`.\n{difference}");
}

fn locate(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}
