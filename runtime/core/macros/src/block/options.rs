//! The arguments of `#[entity(…)]` and `#[actor(…)]`.

use proc_macro2::{Span, TokenStream};
use quote::ToTokens;
use syn::parse::{ParseStream, Parser};
use syn::punctuated::Punctuated;
use syn::{Error, Ident, LitStr, Meta, Path, Token};

/// Which of the two attributes is expanded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Entity,
    Actor,
}

pub(super) struct BlockOptions {
    pub(super) target: Target,
    /// The kind of an entity, or the name of an actor's interface.
    name: Option<LitStr>,
    /// The name under which a renamed kind is stored.
    was: Option<LitStr>,
    /// Hand-written messages of the interface.
    pub(super) messages: Vec<Path>,
    pub(super) derives: Vec<Path>,
    pub(super) transact_last: Option<Path>,
    /// Options of the implementation: `clients`, `gateway`, `strict`, `collections(…)`, and those of `#[remote(…)]`.
    pub(super) hosting: Vec<Meta>,
}

impl BlockOptions {
    pub(super) fn parse(target: Target, tokens: TokenStream) -> syn::Result<Self> {
        let parser = |input: ParseStream<'_>| {
            let name: Option<LitStr> = input.parse()?;
            if name.is_some() && !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
            Ok((name, Punctuated::<Meta, Token![,]>::parse_terminated(input)?))
        };
        let (name, list) = parser.parse2(tokens)?;
        let mut options = Self {
            target,
            name,
            was: None,
            messages: vec![],
            derives: vec![],
            transact_last: None,
            hosting: vec![],
        };
        list.into_iter().try_for_each(|option| options.add(option))?;
        Ok(options)
    }

    /// The name on the disk and the wire. A block that declares an interface has to give one.
    pub(super) fn name(&self) -> syn::Result<&LitStr> {
        let Some(name) = &self.name else {
            let cure = match self.target {
                Target::Entity => "write the kind, as in `#[entity(\"cart\")]`: stored data is found by it",
                Target::Actor => "write the name of the interface, as in `#[actor(\"counter\")]`",
            };
            return Err(Error::new(Span::call_site(), cure));
        };
        self.checked(name)?;
        self.checked(self.was.as_ref().unwrap_or(name))
    }

    /// The name of a renamed kind.
    pub(super) fn new_name(&self) -> Option<&LitStr> {
        self.was.as_ref().and(self.name.as_ref())
    }

    fn checked<'a>(&self, name: &'a LitStr) -> syn::Result<&'a LitStr> {
        let text = name.value();
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let mut parts = text.splitn(if self.target == Target::Entity { 2 } else { 1 }, '@');
        if text.len() > 63 || !parts.all(|part| !part.is_empty() && part.bytes().all(is_allowed)) {
            return Err(Error::new(
                name.span(),
                "write 1 to 63 letters, digits, dots, hyphens and underscores",
            ));
        }
        Ok(name)
    }

    pub(super) fn is_strict(&self) -> bool {
        self.hosting.iter().any(|it| it.path().is_ident("strict"))
    }

    /// Refuses the options of an interface on the implementation of a trait.
    pub(super) fn refuse_declaration(&self) -> syn::Result<()> {
        let cure = "move this to the attribute of the trait, which declares the interface";
        let name = self.name.as_ref().or(self.was.as_ref());
        match (name, self.messages.iter().chain(&self.derives).chain(&self.transact_last).next()) {
            (Some(name), _) => Err(Error::new(name.span(), cure)),
            (None, Some(path)) => Err(Error::new_spanned(path, cure)),
            (None, None) => Ok(()),
        }
    }

    /// Whether `reads(…)` names this message.
    pub(super) fn lists_read(&self, message: &Ident) -> bool {
        let lists = self.hosting.iter().filter(|it| it.path().is_ident("reads"));
        let paths = lists.filter_map(|it| {
            it.require_list().ok()?.parse_args_with(Punctuated::<Path, Token![,]>::parse_terminated).ok()
        });
        paths.flatten().any(|path| path.segments.last().is_some_and(|it| it.ident == *message))
    }

    fn add(&mut self, option: Meta) -> syn::Result<()> {
        let paths = |option: &Meta| {
            option.require_list()?.parse_args_with(Punctuated::<Path, Token![,]>::parse_terminated)
        };
        let word = option.path().get_ident().map(ToString::to_string).unwrap_or_default();
        match (word.as_str(), self.target) {
            ("messages", _) => self.messages.extend(paths(&option)?),
            ("derive", _) => self.derives.extend(paths(&option)?),
            ("clients", _) if matches!(option, Meta::Path(_)) => self.hosting.push(option),
            ("gateway" | "strict", Target::Entity) if matches!(option, Meta::Path(_)) => {
                self.hosting.push(option)
            }
            ("collections", Target::Entity) => self.hosting.push(option),
            ("was", Target::Entity) => {
                let stored = syn::parse2(option.require_name_value()?.value.to_token_stream())?;
                if self.was.replace(stored).is_some() {
                    return Err(Error::new_spanned(option, "write `was` once, with the kind's first name"));
                }
            }
            ("transact_last", Target::Entity) => {
                self.transact_last = Some(option.require_path_only()?.clone())
            }
            ("mailbox" | "futures" | "supervised" | "restart" | "restarts" | "reads", Target::Actor) => {
                self.hosting.push(option)
            }
            (_, Target::Entity) => {
                let cure = "write the kind in quotes, then `clients`, `gateway`, `strict`, `transact_last`, \
                            `was = \"…\"`, `collections(…)`, `messages(…)` or `derive(…)`";
                return Err(Error::new_spanned(option, cure));
            }
            (_, Target::Actor) => {
                let cure = "write the name in quotes, then `clients`, `messages(…)`, `derive(…)`, `mailbox = …`, \
                            `futures = …`, `supervised`, `reads(…)`, `restart(…)` or `restarts = …`";
                return Err(Error::new_spanned(option, cure));
            }
        }
        Ok(())
    }
}
