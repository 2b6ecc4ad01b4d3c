//! Checks a file's first line, its length and the length of its functions, and that `mod.rs` and `lib.rs` hold no logic.

use quote::ToTokens;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

use crate::workspace::{Member, Source, Violation, Workspace, is_for_tests};

const FILE_LINES_MAX: usize = 400;
const FUNCTION_LINES_MAX: usize = 70;

/// Words with which a file's first comment may not begin.
const QUESTION_WORDS: [&str; 8] = ["What", "How", "Who", "Whom", "Where", "When", "Which", "Whether"];
/// The programs of earlier releases, which never change.
const RELEASED: &str = "runtime/tests/compatible/";

/// Checks every source of every member.
pub(crate) fn check(workspace: &Workspace, found: &mut Vec<Violation>) {
    for member in &workspace.members {
        for source in &member.sources {
            check_first_line(source, found);
            if !source.is_test() {
                check_length(source, found);
                check_functions(source, found);
            }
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
    if QUESTION_WORDS.contains(&word) && !source.path.starts_with(RELEASED) {
        let what = format!("begin with a noun phrase or a verb, not with `{word}`");
        found.push(Violation::new(&source.path, 1, "first-line", what));
    }
}

fn check_length(source: &Source, found: &mut Vec<Violation>) {
    let lines = source.text.lines().count() - tests_at_the_end(&source.file);
    if lines > FILE_LINES_MAX {
        let what = format!("{lines} lines without tests, at most {FILE_LINES_MAX}");
        found.push(Violation::new(&source.path, FILE_LINES_MAX + 1, "file-length", what));
    }
}

/// How many lines the test module at the end of a file takes.
fn tests_at_the_end(file: &syn::File) -> usize {
    let Some(syn::Item::Mod(item)) = file.items.last() else { return 0 };
    if item.content.is_none() || !is_for_tests(&item.attrs) {
        return 0;
    }
    item.span().end().line + 1 - item.span().start().line
}

fn check_functions(source: &Source, found: &mut Vec<Violation>) {
    let mut lengths = FunctionLengths { path: &source.path, found };
    lengths.visit_file(&source.file);
}

struct FunctionLengths<'a> {
    path: &'a str,
    found: &'a mut Vec<Violation>,
}

impl FunctionLengths<'_> {
    fn measure(&mut self, signature: &syn::Signature, body: &syn::Block) {
        let start = signature.span().start().line;
        let lines = body.span().end().line + 1 - start;
        if lines > FUNCTION_LINES_MAX {
            let what = format!("{} has {lines} lines, at most {FUNCTION_LINES_MAX}", signature.ident);
            self.found.push(Violation::new(self.path, start, "function-length", what));
        }
    }
}

impl<'ast> Visit<'ast> for FunctionLengths<'_> {
    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !is_for_tests(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        if !is_for_tests(&item.attrs) {
            self.measure(&item.sig, &item.block);
            visit::visit_item_fn(self, item);
        }
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        if !is_for_tests(&item.attrs) {
            self.measure(&item.sig, &item.block);
            visit::visit_impl_item_fn(self, item);
        }
    }

    fn visit_trait_item_fn(&mut self, item: &'ast syn::TraitItemFn) {
        if let Some(body) = &item.default {
            self.measure(&item.sig, body);
        }
        visit::visit_trait_item_fn(self, item);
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
    fn a_file_is_measured_without_the_tests_at_its_end() {
        let full = format!("//! B.\n{}", "const _: () = ();\n".repeat(399));
        let tests = format!("#[cfg(test)]\nmod tests {{\n{}}}\n", "const _: () = ();\n".repeat(400));
        assert!(lines("b.rs", &full, "").is_empty());
        assert!(lines("b.rs", &format!("{full}{tests}"), "").is_empty());
        let wanted = ["a/src/b.rs:401: file-length: 401 lines without tests, at most 400"];
        assert_eq!(lines("b.rs", &format!("{full}\n"), ""), wanted);
        assert_eq!(
            lines("b.rs", &format!("{full}{tests}const _: () = ();\n"), "").len(),
            1,
            "not at the end"
        );
        assert!(lines("b/tests.rs", &format!("{full}\n"), "").is_empty());
    }

    #[test]
    fn a_function_fits_on_a_screen_wherever_it_stands() {
        let body = |lines: usize| format!("{{\n{}}}", "    ();\n".repeat(lines - 2));
        let text = |lines| format!("//! B.\n/// Docs.\n#[inline]\nfn f() {}\n", body(lines));
        assert!(lines("b.rs", &text(70), "").is_empty());
        assert_eq!(
            lines("b.rs", &text(71), ""),
            ["a/src/b.rs:4: function-length: f has 71 lines, at most 70"]
        );
        for bad in [
            "impl A { fn f() BODY }",
            "trait A { fn f() BODY }",
            "fn g() { fn f() BODY }",
            "mod a { fn f() BODY }",
        ] {
            let text = format!("//! B.\n{}", bad.replace("BODY", &body(80)));
            assert!(!lines("b.rs", &text, "").is_empty(), "{bad}");
        }
        let test = format!("//! B.\n#[cfg(test)]\nmod tests {{ fn f() {} }}", body(80));
        assert!(lines("b.rs", &test, "").is_empty());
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
