//! A method with `#[unique("name")]`: the constant by which callers claim its values, and its declaration for hosts.

use proc_macro2::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::{Attribute, Error, Ident, LitStr, Signature, Visibility};

use crate::block::index::{returned_by, spelled};
use crate::block::method::message_name;
use crate::block::options::Target;
use crate::root::root;

const USAGE: &str =
    "write `#[unique(\"email\")] fn email(&self) -> Option<String>`: the claims are stored under that name";

pub(super) struct UniqueMethod {
    pub(super) ident: Ident,
    /// Without spaces and comments.
    pub(super) body: String,
    name: LitStr,
    visibility: Visibility,
}

pub(super) fn is_unique(target: Target, attributes: &[Attribute]) -> bool {
    target == Target::Entity && attributes.iter().any(|it| it.path().is_ident("unique"))
}

impl UniqueMethod {
    /// Reads a method, and removes its `#[unique]`.
    pub(super) fn take(
        visibility: Visibility,
        attributes: &mut Vec<Attribute>,
        signature: &Signature,
        body: &dyn ToTokens,
    ) -> syn::Result<Self> {
        let attribute = attributes.extract_if(.., |it| it.path().is_ident("unique")).next();
        match attribute.and_then(|it| it.parse_args::<LitStr>().ok()) {
            Some(name) if returned_by(signature).is_ok() => {
                let body = spelled(body.to_token_stream());
                Ok(Self { ident: signature.ident.clone(), body, name, visibility })
            }
            Some(_) | None => Err(Error::new_spanned(signature, USAGE)),
        }
    }

    pub(super) fn constant(&self, owner: &Ident) -> TokenStream {
        let (synod, Self { ident, name, visibility, .. }) = (root(), self);
        let (constant, api) = (self.constant_name(owner), format_ident!("{owner}Api"));
        let (doc, unique) =
            (format!("The unique value `{owner}::{ident}`."), quote!(#synod::internal::entities::Unique));
        quote! {
            #[doc = #doc]
            #[allow(dead_code, unreachable_pub)]
            #visibility const #constant: #unique<#api> = #unique::<#api>::declared(#name);
        }
    }

    /// `USER_EMAIL` for `User::email`.
    pub(super) fn constant_name(&self, owner: &Ident) -> Ident {
        let mut name = String::new();
        for letter in message_name(owner, &self.ident).to_string().chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('_');
            }
            name.extend(letter.to_uppercase());
        }
        Ident::new(&name, self.ident.span())
    }
}
