//! A method that cannot be a message. The rest of its block is still expanded, so that one mistake gives one error.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Attribute, Error, FnArg, Ident, Signature};

use crate::block::method::{message_name, refers_to};

pub(super) struct RejectedMethod {
    ident: Ident,
    /// How many arguments a caller passes.
    arguments: usize,
    error: Error,
}

impl RejectedMethod {
    /// Removes the attributes that belong to the message, which rustc would report as unknown.
    pub(super) fn take(error: Error, attributes: &mut Vec<Attribute>, signature: &mut Signature) -> Self {
        let is_foreign =
            |it: &Attribute| !["serde", "wire", "caller"].iter().any(|ours| it.path().is_ident(ours));
        attributes.retain(is_foreign);
        let mut arguments = 0;
        for input in signature.inputs.iter_mut().skip(1) {
            if let FnArg::Typed(typed) = input {
                typed.attrs.retain(is_foreign);
                arguments += usize::from(!refers_to(&typed.ty, "Context"));
            }
        }
        Self { ident: signature.ident.clone(), arguments, error }
    }

    pub(super) fn error(&self) -> TokenStream {
        self.error.to_compile_error()
    }

    /// The message and the client's method, with the error as their type. rustc reports nothing about code that uses such a type.
    pub(super) fn placeholders(&self, owner: &Ident) -> TokenStream {
        let (ident, error) = (&self.ident, self.error());
        let (client, mut message) = (format_ident!("{owner}Ref"), message_name(owner, ident));
        if message == client || message == format_ident!("{owner}Api") {
            message = format_ident!("{message}Message");
        }
        let parameters = (0..self.arguments).map(|_| quote!(_: #message));
        quote! {
            // In the place of a type, the error itself would count as `()`.
            pub type #message = <[(); #error] as ::std::iter::IntoIterator>::Item;

            impl #client {
                pub fn #ident(&self, #(#parameters),*) -> #message { ::std::unreachable!() }
            }
        }
    }
}
