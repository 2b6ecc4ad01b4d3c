//! Expands `#[boxed]`, which compiles an `async fn` in the crate that defines it.
//!
//! rustc compiles the body of an `async fn` in each crate that awaits it, even without generics. A plain function that returns a
//! boxed `dyn Future` is compiled once, with all that the future awaits. The attribute puts one between signature and body.

use proc_macro2::{Group, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::{Error, FnArg, ItemFn, Pat, ReturnType, Signature, parse_quote, parse2};

pub(crate) fn expand(options: &TokenStream, item: TokenStream) -> syn::Result<TokenStream> {
    let send = match options.to_string().as_str() {
        "" => quote!(+ Send),
        "local" => quote!(),
        _ => return Err(Error::new_spanned(options, "the only option is `local`")),
    };
    let ItemFn { attrs, vis, sig, block, .. } = parse2(item)?;
    if sig.asyncness.is_none() || !sig.generics.params.is_empty() || mentions(sig.to_token_stream(), "impl") {
        return Err(Error::new_spanned(sig, "only an `async fn` without generics can be compiled once"));
    }
    let (boxed, unboxed) = (format_ident!("{}_boxed", sig.ident), format_ident!("{}_unboxed", sig.ident));
    let mut outer = sig.clone();
    let arguments = outer.inputs.iter_mut().enumerate().map(forwarded).collect::<Vec<_>>();
    let inputs = with_lifetime(outer.inputs.to_token_stream());
    let output = match &sig.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => with_lifetime(output.to_token_stream()),
    };
    let scope = (sig.receiver().is_some() || mentions(sig.to_token_stream(), "Self")).then(|| quote!(Self::));
    let inner = Signature { ident: unboxed.clone(), ..sig };
    Ok(quote! {
        #(#attrs)* #vis #outer {
            #scope #boxed(#(#arguments),*).await
        }

        #[inline(never)]
        #[allow(clippy::type_complexity)]
        fn #boxed<'call>(#inputs) -> ::std::pin::Pin<Box<dyn Future<Output = #output> #send + 'call>> {
            Box::pin(#scope #unboxed(#(#arguments),*))
        }

        #inner #block
    })
}

/// The name of an argument. Removes its `mut` or its pattern, which only the body needs.
fn forwarded((position, argument): (usize, &mut FnArg)) -> TokenStream {
    match argument {
        FnArg::Receiver(receiver) => {
            receiver.mutability = None;
            receiver.self_token.to_token_stream()
        }
        FnArg::Typed(typed) => {
            let name = match &*typed.pat {
                Pat::Ident(named) => named.ident.clone(),
                _ => format_ident!("argument_{position}"),
            };
            typed.pat = parse_quote!(#name);
            name.to_token_stream()
        }
    }
}

/// Writes `'call` for each elided lifetime.
fn with_lifetime(tokens: TokenStream) -> TokenStream {
    let is =
        |token: Option<&TokenTree>, sign| matches!(token, Some(TokenTree::Punct(it)) if it.as_char() == sign);
    let tokens = Vec::from_iter(tokens);
    let rewritten = tokens.iter().enumerate().map(|(at, token)| match token {
        TokenTree::Group(it) => Group::new(it.delimiter(), with_lifetime(it.stream())).to_token_stream(),
        TokenTree::Ident(it) if it == "_" && is(tokens[..at].last(), '\'') => quote!(call),
        _ if is(Some(token), '&') && !is(tokens.get(at + 1), '\'') => quote!(&'call),
        _ => token.to_token_stream(),
    });
    rewritten.collect()
}

fn mentions(tokens: TokenStream, word: &str) -> bool {
    tokens.into_iter().any(|token| match token {
        TokenTree::Group(group) => mentions(group.stream(), word),
        TokenTree::Ident(name) => name == word,
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_that_callers_would_compile_again_is_rejected() {
        for (function, is_accepted) in [
            ("async fn f(name: &str) {}", true),
            ("async fn f<T>(value: T) {}", false),
            ("async fn f(name: impl AsRef<str>) {}", false),
            ("fn f() {}", false),
        ] {
            assert_eq!(expand(&quote!(), function.parse().unwrap()).is_ok(), is_accepted, "{function}");
        }
    }
}
