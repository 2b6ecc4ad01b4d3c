//! `#[derive(Remote)]`: which interfaces an actor serves, how much waits before it, how often it is started again.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::meta::ParseNestedMeta;
use syn::punctuated::Punctuated;
use syn::{DeriveInput, Error, Expr, LitInt, LitStr, Path, Token, parenthesized};

use crate::root::root;

#[derive(Default)]
struct RemoteOptions {
    interfaces: Vec<Path>,
    mailbox: Option<LitInt>,
    futures: Option<LitInt>,
    has_own_supervised: bool,
    restart: Option<(LitInt, LitStr)>,
    /// The whole policy, as an expression.
    restarts: Option<Expr>,
    /// Which interfaces clients may call.
    clients: Clients,
    /// The messages that only read.
    reads: Vec<Path>,
    /// The fields that its messages no longer have.
    removed: Vec<LitStr>,
}

#[derive(Default)]
enum Clients {
    #[default]
    None,
    All,
    Some(Vec<Path>),
}

/// `constants` are further items of the `impl Remote`.
pub(crate) fn derive(input: &DeriveInput, constants: Option<TokenStream>) -> TokenStream {
    implement(input, constants).unwrap_or_else(|error| error.to_compile_error())
}

fn implement(input: &DeriveInput, constants: Option<TokenStream>) -> syn::Result<TokenStream> {
    let mut options = RemoteOptions::default();
    for attribute in input.attrs.iter().filter(|attribute| attribute.path().is_ident("remote")) {
        attribute.parse_nested_meta(|meta| options.read(&meta))?;
    }
    if options.interfaces.is_empty() {
        return Err(Error::new(
            input.ident.span(),
            "write `#[remote(Interface)]` with the interfaces it serves",
        ));
    }
    let served = options.served()?;
    let mailbox = options.mailbox.as_ref().map(|mailbox| quote!(const MAILBOX: usize = #mailbox;));
    let (restarts, reads) = (options.restarts()?, &options.reads);
    let names = &options.removed;
    let removed =
        (!names.is_empty()).then(|| quote!(const REMOVED: &'static [&'static str] = &[#(#names),*];));
    let (synod, ident) = (root(), &input.ident);
    let (implementation, types, conditions) = input.generics.split_for_impl();
    let futures = options.futures.as_ref().map(|most| quote!(const OPEN_FUTURES_MAX: usize = #most;));
    let (has_own_restarts, has_own_supervised) = (restarts.is_some(), options.has_own_supervised);
    let supervised = quote! {
        impl #implementation #synod::internal::actix::Supervised for #ident #types #conditions {
            fn restarting(&mut self, context: &mut #synod::internal::actix::Context<Self>) {
                if let ::std::option::Option::Some(successor) = #synod::internal::actors::actor_instances::take_successor::<Self>() {
                    *self = successor;
                } else if let ::std::option::Option::Some(hook) =
                    #synod::internal::actors::actor_instances::take_successor::<fn(&mut Self, &mut #synod::internal::actix::Context<Self>)>()
                {
                    hook(self, context);
                }
            }
        }
    };
    let supervised = (!has_own_supervised).then_some(supervised);
    Ok(quote! {
        impl #implementation #synod::internal::actors::actor::Remote for #ident #types #conditions {
            #mailbox
            #restarts
            #futures
            #removed
            #constants
            const READING_MESSAGE_IDS: &'static [&'static str] = &[#(<#reads as #synod::internal::wire::WireId>::ID),*];
            const HAS_OWN_RESTARTS: bool = #has_own_restarts;
            const HAS_OWN_SUPERVISED: bool = #has_own_supervised;
            const HAS_DERIVED_SUPERVISED: bool = !<Self as #synod::internal::actors::actor::Remote>::HAS_OWN_SUPERVISED;

            fn serves() -> ::std::vec::Vec<#synod::internal::actors::actor::Served<Self>> {
                ::std::vec![#(#served),*]
            }
        }

        #supervised
    })
}

impl RemoteOptions {
    fn read(&mut self, meta: &ParseNestedMeta<'_>) -> syn::Result<()> {
        if meta.path.is_ident("mailbox") {
            let mailbox: LitInt = meta.value()?.parse()?;
            if mailbox.base10_parse::<usize>()? == 0 {
                return Err(Error::new(mailbox.span(), "an actor without a mailbox hears nothing"));
            }
            self.mailbox = Some(mailbox);
        } else if meta.path.is_ident("futures") {
            let futures: LitInt = meta.value()?.parse()?;
            if futures.base10_parse::<usize>()? == 0 {
                return Err(Error::new(futures.span(), "write a number of futures from 1"));
            }
            self.futures = Some(futures);
        } else if meta.path.is_ident("supervised") {
            self.has_own_supervised = true;
        } else if meta.path.is_ident("restart") {
            let inside;
            parenthesized!(inside in meta.input);
            let most = inside.parse()?;
            inside.parse::<Token![,]>()?;
            self.restart = Some((most, inside.parse()?));
        } else if meta.path.is_ident("restarts") {
            self.restarts = Some(meta.value()?.parse()?);
        } else if meta.path.is_ident("reads") {
            let inside;
            parenthesized!(inside in meta.input);
            self.reads.extend(Punctuated::<Path, Token![,]>::parse_terminated(&inside)?);
        } else if meta.path.is_ident("removed") {
            let inside;
            parenthesized!(inside in meta.input);
            self.removed.extend(Punctuated::<LitStr, Token![,]>::parse_terminated(&inside)?);
        } else if meta.path.is_ident("clients") {
            self.clients = if meta.input.peek(syn::token::Paren) {
                let inside;
                parenthesized!(inside in meta.input);
                let paths =
                    Punctuated::<Path, Token![,]>::parse_terminated_with(&inside, Path::parse_mod_style)?;
                Clients::Some(paths.into_iter().collect())
            } else {
                Clients::All
            };
        } else {
            self.interfaces.push(meta.path.clone());
        }
        Ok(())
    }

    fn served(&self) -> syn::Result<Vec<TokenStream>> {
        let synod = root();
        let text = |path: &Path| path.to_token_stream().to_string();
        if let Clients::Some(listed) = &self.clients {
            let stranger = listed.iter().find(|path| !self.interfaces.iter().any(|i| text(i) == text(path)));
            if let Some(stranger) = stranger {
                return Err(Error::new_spanned(stranger, "the actor does not serve this interface"));
            }
        }
        let one = |interface: &Path| {
            let open = match &self.clients {
                Clients::None => false,
                Clients::All => true,
                Clients::Some(listed) => listed.iter().any(|path| text(path) == text(interface)),
            };
            if open {
                quote!(#synod::internal::actors::actor::Served::to_clients::<#interface>())
            } else {
                quote!(#synod::internal::actors::actor::Served::to_members::<#interface>())
            }
        };
        Ok(self.interfaces.iter().map(one).collect())
    }

    fn restarts(&self) -> syn::Result<Option<TokenStream>> {
        let synod = root();
        let constant = |value| quote!(const RESTARTS: #synod::internal::actors::actor::Restarts = #value;);
        let Some((most, within)) = &self.restart else {
            return Ok(self.restarts.as_ref().map(|policy| constant(policy.to_token_stream())));
        };
        if let Some(policy) = &self.restarts {
            return Err(Error::new_spanned(policy, "write either `restart` or `restarts`"));
        }
        most.base10_parse::<u32>()?;
        let millis = milliseconds(&within.value()).ok_or_else(|| {
            Error::new(within.span(), "write a time such as \"10s\", \"500ms\" or \"2min\"")
        })?;
        let within = quote!(::std::time::Duration::from_millis(#millis));
        Ok(Some(constant(quote!(#synod::internal::actors::actor::Restarts::at_most(#most, #within)))))
    }
}

fn milliseconds(text: &str) -> Option<u64> {
    let digits = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(digits);
    let factor = match unit {
        "ms" => 1,
        "s" => 1_000,
        "min" => 60_000,
        _ => return None,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}
