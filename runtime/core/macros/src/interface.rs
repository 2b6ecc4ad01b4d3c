//! `interface!`: a marker type, its messages, and who serves it.

use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::{Attribute, Ident, LitStr, Path, Token, Visibility, braced};

use crate::root::root;

/// What stands between the parentheses.
pub(crate) struct Interface {
    attributes: Vec<Attribute>,
    /// Whether it bears `#[in_quarantine]`: see `Interface::IN_QUARANTINE`.
    in_quarantine: bool,
    visibility: Visibility,
    ident: Ident,
    name: LitStr,
    messages: Punctuated<Path, Token![,]>,
}

impl Parse for Interface {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let mut attributes = input.call(Attribute::parse_outer)?;
        let given = attributes.len();
        attributes.retain(|attribute| !attribute.path().is_ident("in_quarantine"));
        let in_quarantine = attributes.len() < given;
        let visibility = input.parse()?;
        let ident = input.parse()?;
        input.parse::<Token![=]>()?;
        let name: LitStr = input.parse()?;
        if name.value().is_empty() {
            return Err(syn::Error::new(name.span(), "an interface has a name"));
        }
        let inside;
        braced!(inside in input);
        let messages = Punctuated::parse_terminated_with(&inside, Path::parse_mod_style)?;
        Ok(Self { attributes, in_quarantine, visibility, ident, name, messages })
    }
}

pub(crate) fn expand(interface: &Interface) -> TokenStream {
    let Interface { attributes, in_quarantine, visibility, ident, name, messages } = interface;
    let messages: Vec<&Path> = messages.iter().collect();
    let (synod, positions) = (root(), 0_u16..);
    let doc = format!("The interface `{}`.", name.value());
    // Each has a check of its own, so that the compiler points at the message whose id is to be changed.
    let checks = messages.iter().enumerate().map(|(position, message)| {
        quote_spanned! { Span::call_site().located_at(message.span()) =>
            ::std::assert!(
                #synod::internal::wire::is_first(IDS, #position),
                "an earlier message of this interface has the same `#[wire(id = …)]`"
            );
        }
    });
    quote! {
        #(#attributes)*
        #[doc = #doc]
        #[derive(Clone, Copy, Debug)]
        #visibility enum #ident {}

        const _: () = {
            const IDS: &[&str] = &[#(<#messages as #synod::internal::wire::WireId>::ID),*];
            #(#checks)*
        };

        impl #synod::internal::actors::actor::Interface for #ident {
            const NAME: &'static str = #name;
            const IN_QUARANTINE: bool = #in_quarantine;

            fn messages() -> ::std::vec::Vec<#synod::internal::wire::MessageShape> {
                ::std::vec![#(
                    #synod::internal::wire::MessageShape::of::<#messages, <#messages as #synod::internal::actix::Message>::Result>()
                ),*]
            }
        }

        #(
            impl #synod::internal::actors::actor::Accepts<#messages> for #ident {
                const POSITION: u16 = #positions;
            }
        )*

        impl<A> #synod::internal::actors::actor::Serves<A> for #ident
        where
            A: #synod::internal::actix::Actor<Context = #synod::internal::actix::Context<A>> #(+ #synod::internal::actix::Handler<#messages>)*,
        {
            fn entries() -> ::std::vec::Vec<#synod::internal::actors::actor::Entry<A>> {
                ::std::vec![#(#synod::internal::actors::actor::Entry::of::<#messages>()),*]
            }
        }

        #synod::internal::for_entities! {
            impl #synod::internal::cluster::transient::Relays for #ident {
                // So that it is compiled only where it is used.
                #[inline]
                fn relays() -> ::std::vec::Vec<#synod::internal::cluster::transient::Relay<Self>> {
                    ::std::vec![#(#synod::internal::cluster::transient::Relay::of::<#messages>()),*]
                }
            }

            impl<E> #synod::internal::entities::Reaches<E> for #ident
            where
                E: #synod::internal::entities::Entity #(+ #synod::internal::entities::Receive<#messages>)*,
            {
                fn receivers() -> ::std::vec::Vec<#synod::internal::entities::Receiver<E>> {
                    ::std::vec![#(#synod::internal::entities::Receiver::of::<#messages>()),*]
                }
            }
        }
    }
}
