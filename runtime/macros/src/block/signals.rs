//! Finds the signals for which a workflow waits, so that routes can be checked. It gives up if the body may wait for others.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::{FnArg, Ident, ImplItemFn, LitStr, Pat, Path, parse2};

use crate::attributes::split;

/// The methods of `Workflow` that neither wait for a signal nor pass the workflow on.
const OTHER_STEPS: &str =
    "ask call change child entity_id fan_out id patched settings sleep sleep_until transact";
/// Those that give the same workflow.
const POLICIES: &str = "strict with_retry without_cancel";
/// After one of these, the name of a constant may mean something else outside the body.
const DECLARATIONS: &str = "const enum mod static struct type use";

/// An expression for the name of each signal.
pub(super) fn of_workflow(function: &ImplItemFn) -> Option<Vec<TokenStream>> {
    let FnArg::Typed(first) = function.sig.inputs.first()? else { return None };
    let mut names = Vec::new();
    match &*first.pat {
        Pat::Ident(flow) => collect(function.block.to_token_stream(), &flow.ident, &mut names)?,
        Pat::Wild(_) => {}
        _ => return None,
    }
    Some(names)
}

fn collect(code: TokenStream, flow: &Ident, names: &mut Vec<TokenStream>) -> Option<()> {
    let tokens: Vec<_> = code.into_iter().collect();
    for (position, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Group(group) => collect(group.stream(), flow, names)?,
            TokenTree::Ident(word) if word == flow => step(&tokens[position + 1..], names)?,
            TokenTree::Ident(word) if is_among(word, DECLARATIONS) => return None,
            TokenTree::Punct(sign) if sign.as_char() == '#' => return None,
            TokenTree::Ident(_) | TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
    Some(())
}

/// Reads what follows the workflow's name, such as `.signal::<u8>("paid", DAY)`.
fn step(tokens: &[TokenTree], names: &mut Vec<TokenStream>) -> Option<()> {
    let [TokenTree::Punct(dot), TokenTree::Ident(method), rest @ ..] = tokens else { return None };
    let mut depth = 0;
    let arguments = rest.iter().find_map(|token| match token {
        TokenTree::Group(group) if depth == 0 => Some(group.stream()),
        TokenTree::Punct(sign) => {
            depth += i32::from(sign.as_char() == '<') - i32::from(sign.as_char() == '>');
            None
        }
        _ => None,
    });
    let first = split(arguments.filter(|_| dot.as_char() == '.')?).into_iter().next();
    if method == "signal" {
        names.push(parse2::<LitStr>(first?).ok()?.to_token_stream());
    } else if method == "wait_for" {
        let path: Path = parse2(first?).ok()?;
        let is_constant = !path.segments.last()?.ident.to_string().contains(char::is_lowercase);
        names.push(is_constant.then(|| quote!(#path.name()))?);
    } else if is_among(method, POLICIES) {
        step(&rest[1..], names)?;
    } else if !is_among(method, OTHER_STEPS) {
        return None;
    }
    Some(())
}

fn is_among(word: &Ident, words: &str) -> bool {
    words.split(' ').any(|it| word == it)
}
