//! Splits an `impl` block or a trait into messages and the rest, and puts the generated items beside it.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{
    Error, Generics, Ident, ImplItem, ImplItemConst, Item, ItemImpl, ItemTrait, TraitItem, Type, Visibility,
    parse_quote,
};

use crate::block::caller;
use crate::block::host::{Host, is_hook, is_trait_constant};
use crate::block::index::{IndexMethod, is_index};
use crate::block::method::Method;
use crate::block::options::{BlockOptions, Target};
use crate::block::rejected::RejectedMethod;
use crate::block::unique::{UniqueMethod, is_unique};
use crate::root::root;

pub(crate) fn expand(target: Target, options: TokenStream, item: TokenStream) -> TokenStream {
    try_expand(target, options, item).unwrap_or_else(|error| error.to_compile_error())
}

pub(super) fn try_expand(
    target: Target,
    options: TokenStream,
    item: TokenStream,
) -> syn::Result<TokenStream> {
    let options = BlockOptions::parse(target, options)?;
    match syn::parse2(item)? {
        Item::Impl(block) => implementation(&options, block),
        Item::Trait(block) => declaration(&options, block),
        other => Err(Error::new_spanned(other, "move the attribute to the `impl` block with the methods")),
    }
}

fn implementation(options: &BlockOptions, mut block: ItemImpl) -> syn::Result<TokenStream> {
    refuse_generics(&block.generics)?;
    let ty = plain_name(&block.self_ty)?;
    let declaration = block.trait_.as_ref().map(|(path, _)| path.clone());
    let (mut rejected, mut uniques) = (Vec::new(), Vec::new());
    let (mut methods, mut hooks, mut rest) = (Vec::new(), Vec::new(), Vec::new());
    let (mut constants, mut indexes) = (Vec::new(), Vec::new());
    for item in block.items {
        match item {
            ImplItem::Fn(mut hook) if is_hook(options.target, &hook.sig.ident) => {
                hook.vis = Visibility::Inherited;
                hooks.push(hook);
            }
            ImplItem::Fn(mut it) if is_index(options.target, &it.attrs) => {
                indexes.push(IndexMethod::take(it.vis.clone(), &mut it.attrs, &it.sig, &it.block)?);
                rest.push(ImplItem::Fn(it));
            }
            ImplItem::Fn(mut it) if is_unique(options.target, &it.attrs) => {
                uniques.push(UniqueMethod::take(it.vis.clone(), &mut it.attrs, &it.sig, &it.block)?);
                rest.push(ImplItem::Fn(it));
            }
            ImplItem::Fn(mut it) if declaration.is_some() || !matches!(it.vis, Visibility::Inherited) => {
                match Method::take(options.target, it.vis.clone(), &mut it.attrs, &mut it.sig) {
                    Ok(method) => methods.push(method),
                    Err(error) => rejected.push(RejectedMethod::take(error, &mut it.attrs, &mut it.sig)),
                }
                rest.push(ImplItem::Fn(it));
            }
            ImplItem::Const(it) if is_trait_constant(options.target, &it) => {
                constants.push(ImplItemConst { vis: Visibility::Inherited, ..it });
            }
            other => rest.push(other),
        }
    }
    block.items = rest;
    let for_callers = if declaration.is_some() {
        options.refuse_declaration()?;
        if let Some(id) = methods.iter().find_map(|method| method.id.as_ref()) {
            return Err(Error::new(id.span(), "move the id to the method of the trait"));
        }
        if let Some(version) = indexes.iter().find_map(|index| index.version.as_ref()) {
            return Err(Error::new(version.span(), "move the version to the method of the trait"));
        }
        if let Some(placed) = indexes.iter().find_map(|index| index.placed.as_ref()) {
            return Err(Error::new_spanned(placed, "move `placed` to the method of the trait"));
        }
        if let Some(it) = methods.iter().flat_map(Method::fields).find_map(|field| field.attributes.first()) {
            return Err(Error::new_spanned(it, "move the attribute to the parameter in the trait"));
        }
        rejected.iter().map(RejectedMethod::error).collect()
    } else if methods.is_empty() && rejected.is_empty() && options.messages.is_empty() {
        return Err(Error::new(
            ty.span(),
            "the block has no message: write `pub` before the methods for callers",
        ));
    } else {
        caller::items(&ty, options, &methods, &indexes, &uniques, &rejected)?
    };
    let host = Host {
        ty: &ty,
        declaration: declaration.as_ref(),
        options,
        methods: &methods,
        indexes: &indexes,
        uniques: &uniques,
        hooks: &hooks,
        rest: &block.items,
        constants,
    };
    let handlers = host.items()?;
    Ok(quote!(#block #for_callers #handlers))
}

fn declaration(options: &BlockOptions, mut block: ItemTrait) -> syn::Result<TokenStream> {
    refuse_generics(&block.generics)?;
    if let Some(option) = options.hosting.iter().find(|it| !it.path().is_ident("strict")) {
        return Err(Error::new_spanned(option, "move this to the attribute of the `impl` block"));
    }
    let (mut methods, mut indexes, mut rejected) = (Vec::new(), Vec::new(), Vec::new());
    let mut uniques = Vec::new();
    for item in &mut block.items {
        let TraitItem::Fn(it) = item else {
            return Err(Error::new_spanned(
                item,
                "an interface has only methods: move this out of the trait",
            ));
        };
        if it.default.is_some() || is_hook(options.target, &it.sig.ident) {
            return Err(Error::new_spanned(it, "an interface has no code: move this to the `impl` block"));
        }
        if is_index(options.target, &it.attrs) {
            indexes.push(IndexMethod::take(block.vis.clone(), &mut it.attrs, &it.sig, &it.default)?);
            continue;
        }
        if is_unique(options.target, &it.attrs) {
            uniques.push(UniqueMethod::take(block.vis.clone(), &mut it.attrs, &it.sig, &it.default)?);
            continue;
        }
        match Method::take(options.target, block.vis.clone(), &mut it.attrs, &mut it.sig) {
            Ok(method) => methods.push(method),
            Err(error) => rejected.push(RejectedMethod::take(error, &mut it.attrs, &mut it.sig)),
        }
    }
    let synod = root();
    block.supertraits.push(match options.target {
        Target::Entity => parse_quote!(#synod::internal::entities::Entity),
        Target::Actor => {
            parse_quote!(#synod::internal::actix::Actor<Context = #synod::internal::actix::Context<Self>>)
        }
    });
    let for_callers = caller::items(&block.ident, options, &methods, &indexes, &uniques, &rejected)?;
    // A program that only calls never implements the trait.
    Ok(quote!(#[allow(dead_code, async_fn_in_trait)] #block #for_callers))
}

fn refuse_generics(generics: &Generics) -> syn::Result<()> {
    if generics.params.is_empty() {
        return Ok(());
    }
    Err(Error::new_spanned(generics, "a name on the wire belongs to one type: remove the generic parameters"))
}

fn plain_name(ty: &Type) -> syn::Result<Ident> {
    syn::parse2(quote!(#ty))
        .map_err(|_| Error::new_spanned(ty, "write a plain name: import the type, or give it an alias"))
}
