//! The items that a caller needs: messages, interface and client.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::{Ident, LitStr, Path};

use crate::block::index::IndexMethod;
use crate::block::method::{Field, Method, is_named};
use crate::block::options::{BlockOptions, Target};
use crate::block::rejected::RejectedMethod;
use crate::block::unique::UniqueMethod;
use crate::root::{http_error, root};

/// The items for the block of the type or trait `owner`.
pub(super) fn items(
    owner: &Ident,
    options: &BlockOptions,
    methods: &[Method],
    indexes: &[IndexMethod],
    uniques: &[UniqueMethod],
    rejected: &[RejectedMethod],
) -> syn::Result<TokenStream> {
    let (synod, kind) = (root(), options.name()?);
    // The placement key of a kind is no part of the ids on the wire.
    let name = &LitStr::new(kind.value().split('@').next().unwrap_or_default(), kind.span());
    let indexes = indexes.iter().map(|index| index.marker(owner));
    let uniques = uniques.iter().map(|unique| unique.constant(owner));
    let (api, client) = (format_ident!("{owner}Api"), format_ident!("{owner}Ref"));
    let messages = methods.iter().map(|method| message(owner, name, options, method));
    let generated = methods.iter().filter(|method| !method.is_workflow).map(|method| method.message(owner));
    let placeholders = rejected.iter().map(|method| method.placeholders(owner));
    let written = &options.messages;
    let calls = methods.iter().map(|method| call(owner, &api, method));
    let argument_types =
        (options.target == Target::Actor).then(|| argument_types(owner, &client, options, methods));
    let doc = format!("A client of `{owner}`. Each method gives an invocation, which you await or send.");
    let reference = quote!(#synod::internal::actors::actor::ActorRef<#api>);
    let kind = (options.target == Target::Entity).then(|| {
        let strict = options.is_strict().then(|| quote! { const IS_STRICT_INTERFACE: bool = true; });
        let conversions = refusal_conversions(owner, options, methods);
        let new_name = options.new_name().map(|name| quote! { const NEW_NAME: &'static str = #name; });
        let last =
            options.transact_last.as_ref().map(|_| quote! { const IS_LAST_IN_TRANSACTIONS: bool = true; });
        quote! {
            impl #synod::internal::entities::EntityKind for #api {
                const KIND: &'static str = #kind;
                #new_name #last #strict #conversions
                type Api = Self;
                type Ref = #client;
            }
        }
    });
    Ok(quote! {
        #(#messages)*
        #(#indexes)*
        #(#uniques)*
        #(#placeholders)*
        #synod::internal::interface!(#[allow(unreachable_pub)] pub #api = #name { #(#generated,)* #(#written,)* });
        #kind

        #[doc = #doc]
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(transparent)]
        #[allow(unreachable_pub)]
        pub struct #client(#reference);

        #[allow(dead_code, unreachable_pub, missing_docs)]
        impl #client { #(#calls)* }

        #argument_types

        impl ::std::convert::From<#reference> for #client {
            fn from(reference: #reference) -> Self { Self(reference) }
        }

        impl ::std::ops::Deref for #client {
            type Target = #reference;
            fn deref(&self) -> &#reference { &self.0 }
        }

        impl #synod::internal::wire::Wire for #client {
            fn describe(schema: &mut #synod::internal::wire::Schema) { schema.member::<#reference>(); }
        }
    })
}

/// Lets the compiler infer the argument of a client's method whose only parameter is a `String`. Other messages constrain nothing.
fn argument_types(owner: &Ident, client: &Ident, options: &BlockOptions, methods: &[Method]) -> TokenStream {
    let synod = root();
    let any = |message: &Path| quote!(impl<__T> #synod::internal::actors::actor::CallsWith<#message, __T> for #client {});
    let generated = methods.iter().map(|method| {
        let message = Path::from(method.message(owner));
        match method.fields().collect::<Vec<_>>()[..] {
            [Field { ty, .. }] if is_named(ty, "String") => {
                quote!(impl #synod::internal::actors::actor::CallsWith<#message, #ty> for #client {})
            }
            _ => any(&message),
        }
    });
    generated.chain(options.messages.iter().map(any)).collect()
}

/// In the order of the interface's messages.
fn refusal_conversions(owner: &Ident, options: &BlockOptions, methods: &[Method]) -> Option<TokenStream> {
    let (synod, target) = (root(), http_error()?);
    let entities = quote!(#synod::internal::entities);
    let generated = methods.iter().filter(|it| !it.is_workflow).map(|it| Path::from(it.message(owner)));
    let probes = generated.chain(options.messages.iter().cloned()).map(|message| {
        quote!(<#entities::RefusalProbe<<#message as #synod::internal::actix::Message>::Result, #target>>::CONVERSION)
    });
    Some(quote! {
        const REFUSAL_CONVERSIONS: &'static [::core::option::Option<#entities::RefusalConversion>] = {
            #[allow(unused_imports)]
            use #entities::NoRefusalConversion as _;
            &[#(#probes),*]
        };
    })
}

fn message(owner: &Ident, name: &LitStr, options: &BlockOptions, method: &Method) -> TokenStream {
    let Method { ident, visibility, answer, description, .. } = method;
    let (synod, message, derives) = (root(), method.message(owner), &options.derives);
    let id = method.id.as_ref().map_or_else(|| format!("{}.{}", name.value(), method.title()), LitStr::value);
    let doc = format!("The message `{id}` of `{owner}::{ident}`.");
    // An actor's method may have an effect without `&mut`, such as a tell or a mail.
    let is_read = match options.target {
        Target::Entity => method.is_reading,
        Target::Actor => options.lists_read(&message),
    };
    let fields: Vec<_> = method
        .fields()
        .map(|Field { ident, ty, attributes, is_caller }| if *is_caller {
quote!(#[serde(rename = "@caller")] #visibility #ident: #synod::internal::entities::CallerField)
} else { quote!(#(#attributes)* #visibility #ident: #ty) })
        .collect();
    let definition = if fields.is_empty() {
        // It accepts any body, so a later version can add parameters, and HTTP can send `{}` or nothing.
        quote! {
            #visibility struct #message;

            impl<'de> ::serde::Deserialize<'de> for #message {
                fn deserialize<D: ::serde::Deserializer<'de>>(body: D) -> ::std::result::Result<Self, D::Error> {
                    <::serde::de::IgnoredAny as ::serde::Deserialize>::deserialize(body).map(|_| Self)
                }
            }
        }
    } else {
        quote! {
            #[derive(::serde::Deserialize)]
            #visibility struct #message { #(#fields),* }
        }
    };
    quote! {
        #[doc = #doc]
        #[derive(#synod::internal::Wire, ::serde::Serialize, #(#derives),*)]
        #[wire(id = #id, doc = #description, read = #is_read)]
        #[allow(missing_docs, unreachable_pub)]
        #definition

        impl #synod::internal::actix::Message for #message {
            type Result = #answer;
        }
    }
}

/// The method of the client.
fn call(owner: &Ident, api: &Ident, method: &Method) -> TokenStream {
    let Method { ident, visibility, docs, .. } = method;
    let (synod, message) = (root(), method.message(owner));
    let (parameters, values): (Vec<_>, Vec<_>) = method
        .fields()
        .map(|Field { ident, ty, is_caller, .. }| {
            if *is_caller {
                (quote!(#ident: #ty), quote!(#ident: #synod::internal::entities::CallerField(#ident)))
            } else if is_named(ty, "String") {
                (quote!(#ident: impl ::std::convert::Into<#ty>), quote!(#ident: #ident.into()))
            } else {
                (quote!(#ident: #ty), quote!(#ident))
            }
        })
        .unzip();
    let (call, new) = if method.is_workflow {
        let call = quote!(#synod::internal::entities::WorkflowCall);
        (call.clone(), quote!(#call::new))
    } else {
        (
            quote!(#synod::internal::actors::actor::Invocation),
            quote!(#synod::internal::actors::actor::ActorRef::invoke),
        )
    };
    quote! {
        #(#docs)*
        #visibility fn #ident(&self, #(#parameters),*) -> #call<#api, #message> {
            #new(&self.0, #message { #(#values),* })
        }
    }
}
