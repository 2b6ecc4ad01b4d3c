//! The implementations by which a type handles the messages of its block.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::{Error, FnArg, Ident, ImplItemFn, Path, parse_quote};

use crate::block::apply_code::hashes_of;
use crate::block::collections::declared_collections;
use crate::block::index::IndexMethod;
use crate::block::method::{Method, Parameter, message_name};
use crate::block::options::{BlockOptions, Target};
use crate::block::unique::UniqueMethod;
use crate::remote;
use crate::root::root;

/// A type, and the block that handles its messages.
pub(super) struct Host<'a> {
    pub(super) ty: &'a Ident,
    /// The trait that declares the interface, if the block implements one.
    pub(super) declaration: Option<&'a Path>,
    pub(super) options: &'a BlockOptions,
    pub(super) methods: &'a [Method],
    pub(super) indexes: &'a [IndexMethod],
    pub(super) uniques: &'a [UniqueMethod],
    /// The methods of the block that belong to `Entity` or `Actor`.
    pub(super) hooks: &'a [ImplItemFn],
    /// All items that stay in the block.
    pub(super) rest: &'a [syn::ImplItem],
    /// The constants of the block that belong to `Entity` or `Remote`.
    pub(super) constants: Vec<syn::ImplItemConst>,
}

/// Whether a method of this name belongs to `Entity` or `Actor`.
pub(super) fn is_hook(target: Target, ident: &Ident) -> bool {
    match target {
        Target::Entity => ident == "apply",
        Target::Actor => ["started", "stopping", "stopped"].iter().any(|name| ident == name),
    }
}

/// Whether a constant belongs to `Entity` or `Remote`. A program may have a number of its own with such a name.
pub(super) fn is_trait_constant(target: Target, constant: &syn::ImplItemConst) -> bool {
    if target == Target::Actor {
        let is_list =
            matches!(&constant.ty, syn::Type::Reference(it) if matches!(*it.elem, syn::Type::Slice(_)));
        return constant.ident == "REMOVED" && is_list;
    }
    let is_version = |name: &syn::PathSegment| name.ident == "StateVersion" && !name.arguments.is_none();
    let has_version_type =
        matches!(&constant.ty, syn::Type::Path(ty) if ty.path.segments.last().is_some_and(is_version));
    constant.ident == "REMOVED" || (constant.ident == "STATE_VERSION" && has_version_type)
}

impl Host<'_> {
    pub(super) fn items(&self) -> syn::Result<TokenStream> {
        match self.options.target {
            Target::Entity => self.entity(),
            Target::Actor => Ok(self.actor()),
        }
    }

    fn entity(&self) -> syn::Result<TokenStream> {
        let (synod, ty, api) = (root(), self.ty, self.api());
        let entities = quote!(#synod::internal::entities);
        let (is_open, is_for_gateway) = self.exposure()?;
        if let Some(constant) = self.constants.first().filter(|_| self.hooks.is_empty()) {
            return Err(Error::new_spanned(
                constant,
                format!("move `{}` into your `impl Entity`, beside `apply`", constant.ident),
            ));
        }
        let state = self.hooks.iter().map(|apply| {
            let inputs: Vec<_> = apply.sig.inputs.iter().collect();
            let [FnArg::Receiver(_), FnArg::Typed(event)] = inputs[..] else {
                return Err(Error::new_spanned(&apply.sig, "write `fn apply(&mut self, event: YourEvent)`"));
            };
            let arms =
                hashes_of(&event.pat, &apply.block).into_iter().map(|(arm, hash)| quote!((#arm, #hash)));
            let (event, constants) = (&event.ty, &self.constants);
            Ok(quote! {
                impl #entities::Entity for #ty {
                    type Event = #event;
                    const APPLY_HASHES: &'static [(&'static str, u32)] = &[#(#arms),*];
                    #(#constants)*
                    #apply
                }
            })
        });
        let state = state.collect::<syn::Result<TokenStream>>()?;
        let workflows = self.methods.iter().filter(|method| method.is_workflow).map(|method| {
            let (message, call) = (self.message(method), self.call(method, &quote!(workflow)));
            let call =
                if method.has_own_error { quote!(workflow.clone().with_own_error(#call)) } else { call };
            quote!(#entities::WorkflowDefinition::of::<Self, #message, _>(|workflow, message| #call))
        });
        let receivers = self.methods.iter().filter(|method| !method.is_workflow).map(|method| {
            let (message, call) = (self.message(method), self.call(method, &quote!(entity)));
            let is_reading = method.is_reading;
            quote! {
                impl #entities::Receive<#message> for #ty {
                    const IS_READING_METHOD: ::core::option::Option<bool> = ::core::option::Option::Some(#is_reading);

                    #[allow(unused_variables)]
                    fn receive(
                        entity: &mut #entities::Live<'_, Self>,
                        message: #message,
                    ) -> <#message as #synod::internal::actix::Message>::Result {
                        #call
                    }
                }
            }
        });
        let collections = declared_collections(ty, self.options, self.rest)?;
        let (indexes, uniques) = (self.declared_indexes(), self.declared_uniques());
        let is_strict = self.strictness();
        Ok(quote! {
            #state
            #(#receivers)*

            impl #entities::EntityKind for #ty {
                const KIND: &'static str = <#api as #entities::EntityKind>::KIND;
                const NEW_NAME: &'static str = <#api as #entities::EntityKind>::NEW_NAME;
                type Api = #api;
                type Ref = <#api as #entities::EntityKind>::Ref;
            }

            impl #entities::HostedEntity for #ty {
                #collections
                const IS_OPEN: bool = #is_open;
                const IS_OPEN_TO_GATEWAY: bool = #is_for_gateway;
                const IS_STRICT_KIND: bool = #is_strict;
                #indexes #uniques

                #[allow(unused_variables)]
                fn workflows() -> ::std::vec::Vec<#entities::WorkflowDefinition> {
                    ::std::vec![#(#workflows),*]
                }
            }
        })
    }

    /// Whether the kind is open to clients, and whether to the gateway alone.
    fn exposure(&self) -> syn::Result<(bool, bool)> {
        let option = |name: &str| self.options.hosting.iter().find(|it| it.path().is_ident(name));
        let takes_caller = self.methods.iter().flat_map(Method::fields).any(|field| field.is_caller);
        match (option("clients"), option("gateway")) {
            (Some(clients), Some(_)) => {
                Err(Error::new_spanned(clients, "write `clients` or `gateway`, not both"))
            }
            (Some(clients), None) if takes_caller => Err(Error::new_spanned(
                clients,
                "a client could choose the `#[caller]`: write `gateway` here",
            )),
            (clients, gateway) => Ok((clients.is_some(), gateway.is_some())),
        }
    }

    fn declared_indexes(&self) -> Option<TokenStream> {
        let synod = root();
        let definitions = self.indexes.iter().map(|index| {
            index.definition(&self.sibling(|owner| message_name(owner, &index.ident)), &self.owner())
        });
        (!self.indexes.is_empty()).then(|| {
            quote! {
                fn declared_indexes() -> ::std::vec::Vec<#synod::internal::entities::IndexDefinition> {
                    ::std::vec![#(#definitions),*]
                }
            }
        })
    }

    /// `strict` may stand on the trait instead.
    fn strictness(&self) -> TokenStream {
        if self.options.is_strict() {
            return quote!(true);
        }
        let (synod, api) = (root(), self.api());
        quote!(<#api as #synod::internal::entities::EntityKind>::IS_STRICT_INTERFACE)
    }

    fn declared_uniques(&self) -> Option<TokenStream> {
        let (synod, owner) = (root(), self.owner());
        let kinds = quote!(#synod::internal::entities::Kinds);
        let calls = self.uniques.iter().map(|unique| {
            let (constant, ident) = (self.sibling(|owner| unique.constant_name(owner)), &unique.ident);
            let body = &unique.body;
            quote!(.with_declared_unique::<Self, _, _>(&#constant, #owner::#ident, #body))
        });
        (!self.uniques.is_empty())
            .then(|| quote!(fn add_declared_unique_values(kinds: #kinds) -> #kinds { kinds #(#calls)* }))
    }

    fn actor(&self) -> TokenStream {
        let Self { ty, hooks, options, .. } = self;
        let (synod, api, hosting) = (root(), self.api(), &options.hosting);
        let has_async = self.methods.iter().any(|method| method.is_async);
        let reading = self.methods.iter().filter(|it| it.is_reading).map(|it| self.message(it));
        let mutating = self.methods.iter().filter(|it| it.is_mutating).map(|it| self.message(it));
        let declared = &self.constants;
        let constants = quote! {
            #(#declared)*
            const HAS_ASYNC_METHODS: bool = #has_async;
            const READING_METHOD_IDS: &'static [&'static str] = &[#(<#reading as #synod::internal::wire::WireId>::ID),*];
            const MUTATING_METHOD_IDS: &'static [&'static str] = &[#(<#mutating as #synod::internal::wire::WireId>::ID),*];
        };
        let remote =
            remote::derive(&parse_quote!(#[remote(#api, #(#hosting),*)] struct #ty;), Some(constants));
        let handlers = self.methods.iter().map(|method| {
            let (message, call) = (self.message(method), self.call(method, &quote!(self)));
            let (result, body) = match &method.deferred {
                Some(future) => (quote!(#future), call),
                None if method.is_async => {
                    let (call, boxed) = (self.call(method, &quote!(actor)), quote!(::std::boxed::Box));
                    let response = quote!(#synod::internal::actors::actor::AsyncMethod);
                    (
                        quote!(#response<Self, <#message as #synod::internal::actix::Message>::Result>),
                        quote!(#response::new(#boxed::new(move |actor: &mut Self| #boxed::pin(#call)))),
                    )
                }
                None => (
                    quote!(#synod::internal::actix::MessageResult<#message>),
                    quote!(#synod::internal::actix::MessageResult(#call)),
                ),
            };
            quote! {
                impl #synod::internal::actix::Handler<#message> for #ty {
                    type Result = #result;

                    #[allow(unused_variables, clippy::unit_arg)]
                    fn handle(&mut self, message: #message, context: &mut Self::Context) -> Self::Result {
                        #body
                    }
                }
            }
        });
        quote! {
            impl #synod::internal::actix::Actor for #ty {
                type Context = #synod::internal::actix::Context<Self>;
                #(#hooks)*
            }
            #remote
            #(#handlers)*
        }
    }

    fn call(&self, method: &Method, receiver: &TokenStream) -> TokenStream {
        let ident = &method.ident;
        let arguments = method.parameters.iter().map(|parameter| match parameter {
            Parameter::Field(field) => {
                let name = &field.ident;
                if field.is_caller { quote!(message.#name.0) } else { quote!(message.#name) }
            }
            Parameter::Context => quote!(context),
        });
        let owner = self.owner();
        quote!(#owner::#ident(#receiver, #(#arguments),*))
    }

    /// The path before the name of a method.
    fn owner(&self) -> TokenStream {
        self.declaration.map_or_else(|| quote!(Self), |path| quote!(<Self as #path>))
    }

    fn api(&self) -> Path {
        self.sibling(|owner| format_ident!("{owner}Api", span = Span::call_site()))
    }

    fn message(&self, method: &Method) -> Path {
        self.sibling(|owner| method.message(owner))
    }

    /// The path of a generated item, which stands beside the trait or the type.
    fn sibling(&self, name: impl FnOnce(&Ident) -> Ident) -> Path {
        let mut path = self.declaration.cloned().unwrap_or_else(|| self.ty.clone().into());
        let last = path.segments.last_mut().expect("a path has a segment");
        last.ident = name(&last.ident);
        path
    }
}
