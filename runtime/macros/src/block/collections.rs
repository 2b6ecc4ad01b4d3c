//! Finds the collections of a kind: the constants whose methods its block calls, and those in the option `collections(…)`.
//!
//! The compiler decides whether a constant is a collection. A name counts only if it surely means the same outside its method.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::punctuated::Punctuated;
use syn::{Expr, Ident, ImplItem, ImplItemFn, Path, Token};

use crate::block::options::BlockOptions;
use crate::root::root;

const METHODS: [&str; 7] = ["get", "put", "remove", "clear", "range", "prefix", "starts_with"];
/// In a body with one of these, a name may be local, absent or unsafe to use.
const OPAQUE: [&[&str]; 7] =
    [&["impl"], &["trait"], &["mod"], &["macro_rules"], &["extern"], &[":", ":", "*"], &[":", ":", "{"]];

/// The method `declared_collections`, unless there are none.
pub(super) fn declared_collections(
    ty: &Ident,
    options: &BlockOptions,
    items: &[ImplItem],
) -> syn::Result<Option<TokenStream>> {
    let (synod, mut probes) = (root(), Vec::<TokenStream>::new());
    let entities = quote!(#synod::services::entities);
    for option in options.hosting.iter().filter(|it| it.path().is_ident("collections")) {
        let listed =
            option.require_list()?.parse_args_with(Punctuated::<Expr, Token![,]>::parse_terminated)?;
        probes.extend(
            listed.iter().map(|it| quote!(#entities::CollectionProbe::<#entities::Collection<_, _>>(&#it))),
        );
    }
    for item in items {
        let ImplItem::Fn(method) = item else { continue };
        for constant in constants_in(method, &ty.to_string()) {
            let probe = quote!(#entities::CollectionProbe(&#constant));
            if probes.iter().all(|known| known.to_string() != probe.to_string()) {
                probes.push(probe);
            }
        }
    }
    Ok((!probes.is_empty()).then(|| {
        quote! {
            #[allow(unused_imports, clippy::borrow_interior_mutable_const)]
            fn declared_collections() -> ::std::vec::Vec<#entities::CollectionDefinition> {
                use #entities::WithoutCollection as _;
                [#(#probes.collection_definitions()),*].concat()
            }
        }
    }))
}

fn constants_in(method: &ImplItemFn, owner: &str) -> Vec<Path> {
    let tokens = flattened(method.to_token_stream());
    let words = Vec::from_iter(tokens.iter().map(|(word, _)| word.as_str()));
    let body = &words[words.len().saturating_sub(flattened(method.block.to_token_stream()).len())..];
    if has_run(&words, &["cfg", "("])
        || has_run(&words, &["unsafe"])
        || OPAQUE.iter().any(|it| has_run(body, it))
    {
        return Vec::new();
    }
    let constant_at = |last: usize| -> Option<Path> {
        let [name, ".", called, "(", ..] = words[last..] else { return None };
        let mut first = last;
        while first >= 3 && words[..first].ends_with(&[":", ":"]) {
            first -= 3;
            // The constant of a generic type would need its parameters.
            if !words[first].starts_with(char::is_lowercase) && !["Self", owner].contains(&words[first]) {
                return None;
            }
        }
        let follower: &[&str] = if first == last { &["."] } else { &[":", ":"] };
        let is_outer = ["Self", "self", "super", "crate", owner].contains(&words[first])
            || (0..words.len()).all(|at| words[at] != words[first] || words[at + 1..].starts_with(follower));
        let is_constant = name.starts_with(char::is_uppercase) && !name.contains(char::is_lowercase);
        let is_field = matches!(words[..first], [.., "." | "$" | "#"]);
        if !is_constant || !is_outer || is_field || !METHODS.contains(&called) {
            return None;
        }
        syn::parse2(tokens[first..=last].iter().map(|(_, token)| token.clone()).collect()).ok()
    };
    (0..words.len()).filter_map(constant_at).collect()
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

fn has_run(words: &[&str], run: &[&str]) -> bool {
    words.windows(run.len()).any(|it| it == run)
}
