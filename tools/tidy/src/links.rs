//! Every relative link of a Markdown page leads to a file or folder, and to a heading if it names one.
//!
//! A page for users does not link to source code, except to samples.

use crate::tree::Tree;
use crate::workspace::Violation;

const USER_PAGES: [&str; 7] = [
    "README.md",
    "docs/README.md",
    "docs/start/",
    "docs/concepts/",
    "docs/guide/",
    "docs/operations/",
    "docs/reference/",
];
const SOURCE_EXTENSIONS: [&str; 5] = [".rs", ".js", ".ts", ".py", ".sh"];

/// Checks the links of all pages.
pub(crate) fn check(tree: &Tree, found: &mut Vec<Violation>) {
    for (path, text) in tree.files.iter().filter(|(path, _)| path.ends_with(".md")) {
        for (line, prose) in prose(text) {
            let links = prose.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
            for link in links.filter(|link| !link.contains("://")) {
                if !leads_somewhere(tree, path, link) {
                    found.push(Violation::new(path, line, "link", format!("{link} leads nowhere")));
                } else if leads_users_into_source(path, link) {
                    let what = format!("{link} is source code: state the fact, or name the item of the API");
                    found.push(Violation::new(path, line, "source-link", what));
                }
            }
        }
    }
}

/// The numbered lines outside code blocks.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_code = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

fn leads_somewhere(tree: &Tree, page: &str, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { resolved(page, file) };
    match tree.files.get(&target) {
        Some(text) => {
            anchor.is_empty() || prose(text).any(|(_, line)| anchor_of(line).is_some_and(|it| it == anchor))
        }
        None => tree.files.keys().any(|path| path.starts_with(&format!("{target}/"))),
    }
}

fn leads_users_into_source(page: &str, link: &str) -> bool {
    let target = resolved(page, link);
    let is_for_users = USER_PAGES.iter().any(|prefix| page.starts_with(prefix));
    let is_source = SOURCE_EXTENSIONS.iter().any(|extension| target.ends_with(extension));
    is_for_users && is_source && !target.starts_with("samples/")
}

fn resolved(page: &str, file: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    for step in [".."].into_iter().chain(file.split('/')) {
        if step != ".." || parts.pop().is_none() {
            parts.push(step);
        }
    }
    parts.join("/")
}

/// The anchor that GitHub gives a heading.
fn anchor_of(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    Some(title.chars().filter(|sign| sign.is_alphanumeric() || "-_".contains(*sign)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_or_heading_is_found() {
        let other = "# Title\n## Locks, `names`\n```sh\n# comment\n```\n";
        let cases = [
            ("b.md", 0),
            ("b.md#locks-names", 0),
            ("../docs", 0),
            ("#top", 0),
            ("https://example.org/c.md", 0),
            ("c.md", 1),
            ("b.md#top", 1),
            ("b.md#comment", 1),
            ("../../docs/b.md", 1),
        ];
        for (link, violations) in cases {
            let mut found = Vec::new();
            check(
                &Tree::of(&[("docs/a.md", &format!("# Top\n[x]({link})")), ("docs/b.md", other)]),
                &mut found,
            );
            assert_eq!(found.len(), violations, "{link}");
        }
    }

    #[test]
    fn a_page_for_users_links_to_no_source_file_but_a_sample() {
        let cases = [
            ("docs/guide/a.md", "runtime/src/node.rs", 1),
            ("docs/operations/a.md", "deploy/rollout.sh", 1),
            ("docs/operations/a.md", "deploy/values.yaml", 0),
            ("docs/guide/a.md", "samples/hello/src/main.rs", 0),
            ("docs/internals/a.md", "runtime/src/node.rs", 0),
        ];
        for (page, target, violations) in cases {
            let mut found = Vec::new();
            check(&Tree::of(&[(page, &format!("[x](../../{target})")), (target, "")]), &mut found);
            assert_eq!(found.len(), violations, "{page} to {target}");
        }
    }
}
