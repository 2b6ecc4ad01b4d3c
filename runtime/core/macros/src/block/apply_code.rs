//! Hashes the code of an entity's `apply`, arm by arm, so that a host notices when stored events would get another meaning.
//!
//! Clusters keep the hashes, so the same code has to give the same hash in every release. Comments and the edits of rustfmt change none.

use std::collections::BTreeMap;

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::parse::{ParseStream, Parser};
use syn::{Arm, Block, Expr, Ident, Pat, Stmt};

/// The name of the code outside the arms.
const OUTSIDE: &str = "";
/// The name of an arm that names no variant.
const CATCH_ALL: &str = "_";

/// The words of each arm by its name, which is the path of its variants, as in `Order/Placed`.
#[derive(Default)]
struct ApplyCode(BTreeMap<String, Vec<String>>);

/// The name and hash of each arm. The first is that of the code outside the arms.
pub(super) fn hashes_of(event: &Pat, body: &Block) -> Vec<(String, u32)> {
    let mut code = ApplyCode::default();
    let statements = &body.stmts;
    let mut outside = code.take_matches(&words_of(event), quote!(#(#statements)*));
    if !matches!(event, Pat::Ident(_)) {
        let all = Vec::from_iter(code.0.values().flatten().chain(&outside).cloned());
        outside.extend(bindings_in(event, &all));
    }
    code.0.insert(OUTSIDE.to_owned(), outside);
    code.0.into_iter().map(|(name, words)| (name, hash_of(&words))).collect()
}

impl ApplyCode {
    /// Adds the arms of each `match` on the event, or on a field of it, that is outside all brackets. Gives the words of the rest.
    fn take_matches(&mut self, parameter: &[String], body: TokenStream) -> Vec<String> {
        let (mut rest, mut tokens) = (Vec::new(), body.into_iter());
        while let Some(token) = tokens.next() {
            let is_match = matches!(&token, TokenTree::Ident(word) if word == "match");
            rest.push(token);
            if !is_match {
                continue;
            }
            let mut ahead = tokens.clone();
            let subject = TokenStream::from_iter(tokens.clone().take_while(|it| braces(it).is_none()));
            let block = ahead.find_map(|it| Some(braces(&it)?.stream()));
            let arms = block.and_then(|it| parse_arms.parse2(it).ok());
            let words = words_of(&subject);
            let mut path = words.iter().filter(|word| !matches!(word.as_str(), "&" | "*"));
            if let Some(arms) = arms.filter(|_| path.next().is_some_and(|it| has_word(parameter, it))) {
                self.add_arms(OUTSIDE, &arms);
                // The name of a plain parameter does not matter.
                rest.extend(subject.into_iter().filter(|_| words != parameter));
                tokens = ahead;
            }
        }
        block_words(TokenStream::from_iter(rest))
    }

    fn add_arms(&mut self, outer: &str, arms: &[Arm]) {
        // An arm with a guard may come before those that it overlaps, so its place counts.
        let mut catch_alls_before = 0;
        for arm in arms {
            let (patterns, guard) = match &arm.pat {
                Pat::Guard(it) => (&*it.pat, Some(&it.guard)),
                plain => (plain, None),
            };
            for pattern in alternatives(patterns) {
                let (variants, content) = variants_in(pattern);
                let names = [outer].into_iter().chain(variants.iter().map(String::as_str));
                let name = Vec::from_iter(names.filter(|it| !it.is_empty())).join("/");
                if let Some(inner) = inner_arms(arm, content).filter(|_| !variants.is_empty()) {
                    self.add_arms(&name, inner);
                    continue;
                }
                let guard = guard.map(|guard| quote!(if #guard));
                let body = &arm.body;
                let code = block_words(quote!(#guard => #body));
                let name = if name.is_empty() { CATCH_ALL.to_owned() } else { name };
                let words = self.0.entry(name).or_default();
                words.push(catch_alls_before.to_string());
                words.extend(bindings_in(content, &code));
                words.extend(code);
                catch_alls_before += usize::from(variants.is_empty());
            }
        }
    }
}

/// At any depth of brackets.
fn has_word(words: &[String], word: &str) -> bool {
    words.iter().flat_map(|it| it.split([' ', '(', ')'])).any(|it| it == word)
}

fn parse_arms(input: ParseStream<'_>) -> syn::Result<Vec<Arm>> {
    let mut arms = Vec::new();
    while !input.is_empty() {
        arms.push(input.parse()?);
    }
    Ok(arms)
}

fn alternatives(pattern: &Pat) -> Vec<&Pat> {
    match pattern {
        Pat::Or(or) => or.cases.iter().collect(),
        other => vec![other],
    }
}

/// The variants that a pattern names, one inside the other, and the innermost pattern.
fn variants_in(pattern: &Pat) -> (Vec<String>, &Pat) {
    let name = match pattern {
        Pat::Ident(it) if is_variant(&it.ident) => Some(&it.ident),
        Pat::Path(it) => it.path.segments.last().map(|it| &it.ident),
        Pat::Struct(it) => it.path.segments.last().map(|it| &it.ident),
        Pat::TupleStruct(it) => it.path.segments.last().map(|it| &it.ident),
        _ => None,
    };
    let Some(name) = name else { return (Vec::new(), pattern) };
    let (mut variants, content) = match pattern {
        Pat::TupleStruct(it) if it.elems.len() == 1 => variants_in(&it.elems[0]),
        _ => (Vec::new(), pattern),
    };
    variants.insert(0, name.to_string());
    (variants, content)
}

fn is_variant(name: &Ident) -> bool {
    name.to_string().starts_with(char::is_uppercase)
}

/// Those of an arm that only matches its content, as in `Event::Order(order) => match order { … }`.
fn inner_arms<'a>(arm: &'a Arm, content: &Pat) -> Option<&'a [Arm]> {
    let mut body = &*arm.body;
    if let Expr::Block(block) = body
        && let [Stmt::Expr(only, _)] = &block.block.stmts[..]
    {
        body = only;
    }
    let Expr::Match(inner) = body else { return None };
    let has_guard = matches!(arm.pat, Pat::Guard(_));
    (!has_guard && words_of(&inner.expr) == words_of(content)).then_some(&inner.arms[..])
}

/// The parts of a pattern that matter to `code`, each after its field. So a new field that the code does not use changes nothing.
fn bindings_in(pattern: &Pat, code: &[String]) -> Vec<String> {
    let mut fields: Vec<(String, &Pat)> = match pattern {
        Pat::Path(_) => Vec::new(),
        Pat::Ident(it) if is_variant(&it.ident) => Vec::new(),
        Pat::Struct(it) => it.fields.iter().map(|it| (words_of(&it.member).concat(), &*it.pat)).collect(),
        Pat::TupleStruct(it) => it.elems.iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect(),
        other => vec![(String::new(), other)],
    };
    fields.retain(|(_, pattern)| match pattern {
        Pat::Wild(_) | Pat::Rest(_) => false,
        // A format string may use it too.
        Pat::Ident(it) if it.subpat.is_none() && !is_variant(&it.ident) => {
            code.iter().any(|word| word.contains(&it.ident.to_string()))
        }
        _ => true,
    });
    fields.sort_by(|one, other| one.0.cmp(&other.0));
    fields.into_iter().flat_map(|(field, pattern)| [field].into_iter().chain(words_of(pattern))).collect()
}

/// The words inside braces. rustfmt adds and removes commas there, and the last semicolon.
fn block_words(tokens: TokenStream) -> Vec<String> {
    let tokens =
        tokens.into_iter().filter(|it| !matches!(it, TokenTree::Punct(sign) if sign.as_char() == ','));
    let mut words = words_of(&TokenStream::from_iter(tokens));
    words.pop_if(|last| last == ";");
    words
}

/// The same with every compiler, and without attributes for docs and lints.
fn words_of(code: &dyn ToTokens) -> Vec<String> {
    let mut words = Vec::<String>::new();
    for token in code.to_token_stream() {
        let TokenTree::Group(group) = token else {
            words.push(token.to_string());
            continue;
        };
        let inner = match group.delimiter() {
            Delimiter::Brace => block_words(group.stream()),
            Delimiter::Parenthesis | Delimiter::Bracket | Delimiter::None => words_of(&group.stream()),
        };
        let ends_with = |signs: &[&str]| words.iter().rev().take(signs.len()).eq(signs.iter().rev());
        let is_note = inner.first().is_some_and(|it| matches!(it.as_str(), "doc" | "allow" | "expect"));
        // rustfmt decides whether an arm or a closure with one statement has braces.
        let is_body = (ends_with(&["=", ">"]) || ends_with(&["|"])) && inner.iter().all(|it| it != ";");
        match group.delimiter() {
            Delimiter::Bracket if is_note && ends_with(&["#"]) => drop(words.pop()),
            Delimiter::Brace if is_body => words.extend(inner),
            Delimiter::None => words.extend(inner),
            Delimiter::Brace | Delimiter::Parenthesis | Delimiter::Bracket => {
                words.push(format!("({})", inner.join(" ")));
            }
        }
    }
    words.pop_if(|last| last == ",");
    words
}

fn braces(token: &TokenTree) -> Option<&Group> {
    match token {
        TokenTree::Group(group) if group.delimiter() == Delimiter::Brace => Some(group),
        _ => None,
    }
}

/// FNV-1a.
fn hash_of(words: &[String]) -> u32 {
    words.join(" ").bytes().fold(0x811C_9DC5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}
