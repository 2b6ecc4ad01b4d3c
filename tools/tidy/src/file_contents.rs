//! Checks a file's first line, and that `mod.rs` and `lib.rs` hold no logic.

use quote::ToTokens;

use crate::workspace::{Member, Source, Violation, Workspace};

/// Words with which a file's first comment may not begin.
const QUESTION_WORDS: [&str; 8] = ["What", "How", "Who", "Whom", "Where", "When", "Which", "Whether"];

/// Checks every source of every member.
pub(crate) fn check(workspace: &Workspace, found: &mut Vec<Violation>) {
    for member in &workspace.members {
        for source in &member.sources {
            check_first_line(source, found);
            if matches!(source.name(), "mod.rs" | "lib.rs") {
                check_mod_file(source, &source.file.items, is_derives(member), found);
            }
        }
    }
}

fn check_first_line(source: &Source, found: &mut Vec<Violation>) {
    let Some(comment) = source.text.strip_prefix("//! ") else {
        found.push(Violation::new(&source.path, 1, "first-line", "a file opens with `//!` and what it is"));
        return;
    };
    let word = comment.split(|sign: char| !sign.is_alphabetic()).next().unwrap_or_default();
    if QUESTION_WORDS.contains(&word) {
        let what = format!("begin with a noun phrase or a verb, not with `{word}`");
        found.push(Violation::new(&source.path, 1, "first-line", what));
    }
}

/// Whether the crate is one of derives, whose entry points the compiler wants in `lib.rs`.
fn is_derives(member: &Member) -> bool {
    let library = member.manifest.get("lib").and_then(|lib| lib.get("proc-macro"));
    library.and_then(|flag| flag.as_bool()).unwrap_or(false)
}

fn check_mod_file(source: &Source, items: &[syn::Item], derives: bool, found: &mut Vec<Violation>) {
    for item in items {
        let legal = match item {
            syn::Item::Mod(it) => match &it.content {
                Some((_, inside)) => {
                    check_mod_file(source, inside, derives, found);
                    true
                }
                None => true,
            },
            syn::Item::Use(it) => derives || !matches!(it.vis, syn::Visibility::Inherited),
            // `extern crate self` gives derives a path that is the same inside the crate as outside.
            syn::Item::ExternCrate(it) => it.ident == "self" || !matches!(it.vis, syn::Visibility::Inherited),
            syn::Item::Fn(it) => derives && is_entry_point(&it.attrs),
            _ => false,
        };
        if !legal {
            let what = format!("{} holds docs, mod lines and re-exports, nothing else", source.name());
            found.push(Violation::new(&source.path, first_token(item), "mod-file", what));
        }
    }
}

/// The line of an item's first token after its docs and attributes.
fn first_token(item: &syn::Item) -> usize {
    let mut tokens = item.to_token_stream().into_iter().peekable();
    while matches!(tokens.peek(), Some(proc_macro2::TokenTree::Punct(p)) if p.as_char() == '#') {
        tokens.next();
        tokens.next();
    }
    tokens.next().map_or(1, |token| token.span().start().line)
}

fn is_entry_point(attributes: &[syn::Attribute]) -> bool {
    const ENTRIES: [&str; 3] = ["proc_macro", "proc_macro_derive", "proc_macro_attribute"];
    attributes.iter().any(|attribute| ENTRIES.iter().any(|entry| attribute.path().is_ident(entry)))
}

#[cfg(test)]
mod tests {
    use crate::tree::Tree;
    use crate::workspace::Workspace;

    fn lines(file: &str, text: &str, manifest: &str) -> Vec<String> {
        let tree = Tree::of(&[
            ("Cargo.toml", "[workspace]\nmembers = [\"a\"]"),
            ("a/Cargo.toml", &format!("[package]\nname = \"a\"\n{manifest}")),
            (&format!("a/src/{file}"), text),
        ]);
        let (workspace, mut found) = Workspace::parse(&tree);
        super::check(&workspace, &mut found);
        found.sort();
        found.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_file_opens_with_what_it_is() {
        let wanted = ["a/src/b.rs:1: first-line: a file opens with `//!` and what it is"];
        assert_eq!(lines("b.rs", "// B.\n", ""), wanted);
        assert_eq!(lines("b.rs", "\n//! B.\n", ""), wanted);
        assert_eq!(lines("b/tests.rs", "use x;", "").len(), 1);
        assert!(lines("b.rs", "//! B.\n", "").is_empty());
    }

    #[test]
    fn a_file_does_not_open_with_a_question_word() {
        for word in ["What", "How", "Who", "Whom", "Where", "When", "Which", "Whether"] {
            let wanted =
                format!("a/src/b.rs:1: first-line: begin with a noun phrase or a verb, not with `{word}`");
            assert_eq!(lines("b.rs", &format!("//! {word} it is.\n"), ""), [wanted]);
        }
        assert_eq!(lines("b/tests.rs", "//! Who, and why.\n", "").len(), 1);
        assert!(lines("b.rs", "//! Whole nodes.\n//! What they do.\n", "").is_empty());
    }

    #[test]
    fn a_mod_rs_holds_no_logic() {
        let good = "//! Root.\nmod a;\n#[cfg(test)]\nmod tests;\npub use a::A;\npub mod prelude {\n    pub use crate::A;\n}";
        assert!(lines("lib.rs", good, "").is_empty(), "{:?}", lines("lib.rs", good, ""));
        for bad in [
            "use a::A;",
            "fn f() {}",
            "pub trait T {}",
            "pub type T = u32;",
            "macro_rules! m { () => {} }",
            "pub mod inner { pub fn f() {} }",
        ] {
            let text = format!("//! Root.\n\n/// Docs.\n{bad}");
            let wanted =
                ["a/src/b/mod.rs:4: mod-file: mod.rs holds docs, mod lines and re-exports, nothing else"];
            assert_eq!(lines("b/mod.rs", &text, ""), wanted, "{bad}");
            assert!(lines("b.rs", &text, "").is_empty(), "{bad}");
        }
    }

    #[test]
    fn the_entry_points_of_derives_may_be_in_lib_rs() {
        let text = "//! Root.\nuse proc_macro::TokenStream;\n#[proc_macro]\npub fn m(t: TokenStream) -> TokenStream { a::m(t) }";
        assert!(lines("lib.rs", text, "[lib]\nproc-macro = true").is_empty());
        assert_eq!(lines("lib.rs", &format!("{text}\nfn f() {{}}"), "[lib]\nproc-macro = true").len(), 1);
        assert_eq!(lines("lib.rs", text, "").len(), 2);
    }
}
