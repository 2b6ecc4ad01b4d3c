//! Finds the collections of a kind: the constants whose methods its block calls, and those in the option `collections(…)`.
//!
//! The compiler decides whether a constant is a collection. Each access needs the entity's `Live`, so a block that never passes that on
//! uses no other. In doubt, a name is left out and the list counts as incomplete.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::punctuated::Punctuated;
use syn::{Expr, FnArg, Ident, ImplItem, ImplItemFn, Path, Token};

use crate::block::options::BlockOptions;
use crate::root::root;

/// In a body with one of these, a name may be local, absent or unsafe to use.
const OPAQUE: &str = "impl,trait,mod,macro_rules,include !,cfg (,extern,unsafe,: : *,: : {";
/// The methods of `Live` and `Workflow` that give no further handle. Any other may belong to a trait of the program.
const HANDLE_METHODS: &str = "ask call cancel change child continue_as delete entity_id erase_entity event_number forget id \
    keep_changes_on_error new_unique_id now patched persist remind remind_at send settings signal sleep sleep_until this token transact wait_for";

/// The method `declared_collections`.
pub(super) fn declared_collections(
    ty: &Ident,
    options: &BlockOptions,
    items: &[ImplItem],
) -> syn::Result<TokenStream> {
    let (synod, mut probes, mut methods) = (root(), Vec::<TokenStream>::new(), Vec::<MethodTokens>::new());
    let entities = quote!(#synod::internal::entities);
    for option in options.hosting.iter().filter(|it| it.path().is_ident("collections")) {
        let listed =
            option.require_list()?.parse_args_with(Punctuated::<Expr, Token![,]>::parse_terminated)?;
        probes.extend(
            listed.iter().map(|it| quote!(#entities::CollectionProbe::<#entities::Collection<_, _>>(&#it))),
        );
    }
    for item in items {
        let ImplItem::Fn(method) = item else { continue };
        methods.push(MethodTokens::of(method, ty));
    }
    let mut is_complete = options.messages.is_empty();
    for method in methods.iter().filter(|it| !it.handles.is_empty()) {
        let words = Vec::from_iter(method.tokens.iter().map(|(word, _)| word.as_str()));
        for constant in (0..words.len()).filter_map(|at| method.constant_at(&words, at)) {
            let probe = quote!(#entities::CollectionProbe(&#constant));
            if probes.iter().all(|known| known.to_string() != probe.to_string()) {
                probes.push(probe);
            }
        }
        is_complete &= (0..words.len()).all(|at| method.keeps_handle(&words, at, &methods));
    }
    let others = (!is_complete).then(|| quote!(::core::option::Option::None));
    Ok(quote! {
        #[allow(deprecated, unused_imports, clippy::borrow_interior_mutable_const)]
        fn declared_collections() -> ::std::vec::Vec<::core::option::Option<#entities::CollectionDefinition>> {
            use #entities::WithoutCollection as _;
            ::std::vec![#(#probes.collection_definition(),)* #others]
        }
    })
}

/// The body of a method. Its functions take the texts of the tokens as `words`.
struct MethodTokens {
    name: String,
    owner: String,
    tokens: Vec<(String, TokenTree)>,
    /// The variables that hold a `Live` or a `Workflow`.
    handles: Vec<String>,
    is_opaque: bool,
}

impl MethodTokens {
    fn of(method: &ImplItemFn, owner: &Ident) -> Self {
        let tokens = flattened(method.block.to_token_stream());
        let words = Vec::from_iter(tokens.iter().map(|(word, _)| word.as_str()));
        let mut handles = Vec::<String>::new();
        for input in &method.sig.inputs {
            let FnArg::Typed(input) = input else { continue };
            if flattened(input.ty.to_token_stream()).iter().any(|it| it.0 == "Live" || it.0 == "Workflow") {
                handles.extend(flattened(input.pat.to_token_stream()).pop().map(|it| it.0));
            }
        }
        handles.extend((0..words.len()).filter_map(|at| parameter_of_change(&words, at)).map(str::to_owned));
        handles.retain(|name| name != "_");
        // A macro without arguments may define constants.
        let defines = |it: &[&str]| matches!(*it, [name, "!", "(", ")", ";"] if !["todo", "unreachable", "panic"].contains(&name));
        let is_opaque = OPAQUE.split(',').any(|run| has_run(&words, run))
            || words.windows(5).any(defines)
            || method.attrs.iter().any(|it| it.path().is_ident("cfg"))
            || flattened(method.sig.to_token_stream()).iter().any(|it| it.0 == "unsafe" || it.0 == "const");
        Self { name: method.sig.ident.to_string(), owner: owner.to_string(), tokens, handles, is_opaque }
    }

    fn is_handle(&self, word: &str) -> bool {
        self.handles.iter().any(|it| it == word)
    }

    /// The constant whose path ends here, if it is used as a collection is, and surely means the same outside the method.
    fn constant_at(&self, words: &[&str], last: usize) -> Option<Path> {
        let [name, ".", called, "(", ..] = words[last..] else { return None };
        let argument = words[last + 4..].iter().copied().find(|it| !matches!(*it, "&" | "*" | "mut"))?;
        let is_access = matches!(called, "range" | "prefix" | "starts_with")
            || (matches!(called, "get" | "put" | "remove" | "clear") && self.is_handle(argument));
        let (mut first, own) = (last, ["Self", self.owner.as_str()]);
        while first >= 3 && words[..first].ends_with(&[":", ":"]) {
            first -= 3;
            // The constant of a generic type would need its parameters, and that of a trait its import.
            let is_own = own.contains(&words[first]) && !words.contains(&"use");
            if !is_own && !words[first].starts_with(char::is_lowercase) {
                return None;
            }
        }
        let follower: &[&str] = if first == last { &["."] } else { &[":", ":"] };
        let is_outer = own.contains(&words[first])
            || matches!(words[first], "self" | "super" | "crate")
            || (0..words.len()).all(|at| words[at] != words[first] || words[at + 1..].starts_with(follower));
        let is_constant = name.starts_with(char::is_uppercase) && !name.contains(char::is_lowercase);
        let is_field = matches!(words[..first], [.., "." | "$" | "#"]);
        if self.is_opaque || !is_access || !is_constant || !is_outer || is_field {
            return None;
        }
        syn::parse2(self.tokens[first..=last].iter().map(|(_, token)| token.clone()).collect()).ok()
    }

    /// Whether this token surely gives no handle to code outside the block.
    fn keeps_handle(&self, words: &[&str], at: usize, block: &[Self]) -> bool {
        if words[at..].starts_with(&[".", "change"]) {
            return parameter_of_change(words, at).is_some();
        }
        if !self.is_handle(words[at]) || words[..at].ends_with(&["."]) {
            return true;
        }
        let own = |name: &str| block.iter().find(|it| it.name == name);
        let group = group_around(words, at);
        match (&words[..=group], &words[at + 1..]) {
            (_, &[".", name, "(" | ":", ..]) => {
                own(name).is_some() || HANDLE_METHODS.split(' ').any(|it| it == name)
            }
            (_, &["." | ":" | "|", ..]) | (&[.., ".", "send" | "remind" | "remind_at", "("], _) => true,
            (&[.., ".", "iter" | "page" | "first", "("], _) => {
                (0..at).any(|it| self.constant_at(words, it).is_some())
            }
            (&[.., _, ".", _, "("], _) => self.constant_at(words, group - 3).is_some(),
            (&[.., owner, ":", ":", name, "("], _) if owner == "Self" || owner == self.owner => {
                own(name).is_some_and(|it| !it.handles.is_empty())
            }
            _ => false,
        }
    }
}

/// The `entity` in `.change("step", |entity| …)`, if that begins here.
fn parameter_of_change<'a>(words: &[&'a str], start: usize) -> Option<&'a str> {
    let [".", "change", "(", ..] = words[start..] else { return None };
    let bar =
        (start + 3..words.len()).find(|at| words[*at] == "|" && group_around(words, *at) == start + 2)?;
    let [_, name, "|" | ":", ..] = words[bar..] else { return None };
    Some(name)
}

/// Where the innermost group around a token opens.
fn group_around(words: &[&str], mut at: usize) -> usize {
    let mut depth = 1;
    while depth > 0 && at > 0 {
        at -= 1;
        depth += i32::from(words[at] == ")") - i32::from(matches!(words[at], "(" | "{"));
    }
    at
}

/// Each token with its text. A group stands before and after its content.
fn flattened(stream: TokenStream) -> Vec<(String, TokenTree)> {
    let mut all = Vec::new();
    for token in stream {
        if let TokenTree::Group(group) = &token {
            let opening = if group.delimiter() == Delimiter::Parenthesis { "(" } else { "{" };
            all.push((opening.to_owned(), token.clone()));
            all.extend(flattened(group.stream()));
            all.push((")".to_owned(), token));
        } else {
            all.push((token.to_string(), token));
        }
    }
    all
}

/// Spaces separate the words of `run`.
fn has_run(words: &[&str], run: &str) -> bool {
    let run = Vec::from_iter(run.split(' '));
    words.windows(run.len()).any(|it| it == run.as_slice())
}
