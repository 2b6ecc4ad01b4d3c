//! A method with `#[index]`: the type that names the index for callers, and its definition for hosts.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::{
    Attribute, Error, FnArg, Ident, LitInt, Meta, Path, ReceiverKind, ReturnType, Signature, Type, Visibility,
};

use crate::block::method::{check_owned, is_named, last_argument, message_name};
use crate::block::options::Target;
use crate::json_type::probed;
use crate::root::root;

/// The return types that give any number of keys.
const CONTAINERS: [&str; 4] = ["Option", "Vec", "BTreeSet", "HashSet"];

pub(super) struct IndexMethod {
    pub(super) ident: Ident,
    pub(super) version: Option<LitInt>,
    /// The option `placed`, if it is given.
    pub(super) placed: Option<Path>,
    visibility: Visibility,
    key: Type,
    has_one_key: bool,
    has_body: bool,
    /// Its return type and its body, without spaces and comments.
    source: String,
}

pub(super) fn is_index(target: Target, attributes: &[Attribute]) -> bool {
    target == Target::Entity && attributes.iter().any(|it| it.path().is_ident("index"))
}

impl IndexMethod {
    /// Reads a method, and removes its `#[index]`.
    pub(super) fn take(
        visibility: Visibility,
        attributes: &mut Vec<Attribute>,
        signature: &Signature,
        body: &dyn ToTokens,
    ) -> syn::Result<Self> {
        let (mut version, mut placed) = (None, None);
        let ours = attributes.extract_if(.., |it| it.path().is_ident("index"));
        for attribute in ours.filter(|it| !matches!(it.meta, Meta::Path(_))) {
            attribute.parse_nested_meta(|option| {
                if option.path.is_ident("placed") {
                    placed = Some(option.path);
                } else if option.path.is_ident("version") {
                    version = Some(option.value()?.parse()?);
                } else {
                    return Err(
                        option.error("write `#[index]`, `#[index(placed)]` or `#[index(version = 2)]`")
                    );
                }
                Ok(())
            })?;
        }
        let returned = returned_by(signature)?;
        let member = last_argument(returned).filter(|_| CONTAINERS.iter().any(|it| is_named(returned, it)));
        if is_named(returned, "Vec") && member.is_some_and(|it| is_named(it, "u8")) {
            let cure = "return `Option<Vec<u8>>` for one key of bytes, or `BTreeSet<u8>` for several keys";
            return Err(Error::new_spanned(returned, cure));
        }
        let (ident, key) = (signature.ident.clone(), member.unwrap_or(returned).clone());
        let source = spelled(quote!(#returned #body));
        let has_body = !body.to_token_stream().is_empty();
        Ok(Self { ident, version, placed, visibility, key, has_one_key: member.is_none(), has_body, source })
    }

    /// The type by which callers name the index.
    pub(super) fn marker(&self, owner: &Ident) -> TokenStream {
        let Self { ident, visibility, key, .. } = self;
        let (synod, marker, name) = (root(), message_name(owner, ident), ident.unraw().to_string());
        let (api, doc) = (quote::format_ident!("{owner}Api"), format!("The index `{owner}::{name}`."));
        let version = self.version.as_ref().map_or_else(|| quote!(1), ToTokens::to_token_stream);
        let is_placed = self.placed.is_some();
        let option = quote!(::core::option::Option);
        let source = self
            .has_body
            .then_some(&self.source)
            .map(|source| quote! { const METHOD_SOURCE: #option<&'static str> = #option::Some(#source); });
        quote! {
            #[doc = #doc]
            #[derive(Clone, Copy, Debug)]
            #[allow(dead_code, unreachable_pub)]
            #visibility struct #marker;

            impl #synod::internal::entities::EntityIndex for #marker {
                const NAME: &'static str = #name;
                const VERSION: u32 = #version;
                const IS_PLACED: bool = #is_placed;
                #source
                type Api = #api;
                type Key = #key;
            }
        }
    }

    /// `owner` is the path before the method's name.
    pub(super) fn definition(&self, marker: &Path, owner: &TokenStream) -> TokenStream {
        let (synod, Self { ident, source, .. }) = (root(), self);
        let keys = if self.has_one_key { quote!(|it| [#owner::#ident(it)]) } else { quote!(#owner::#ident) };
        let key = probed(&synod, &self.key);
        quote!(#synod::internal::entities::IndexDefinition::of::<Self, #marker, _>(#source, #key, #keys))
    }
}

pub(super) fn returned_by(signature: &Signature) -> syn::Result<&Type> {
    let inputs: Vec<_> = signature.inputs.iter().collect();
    let reads =
        matches!(inputs[..], [FnArg::Receiver(it)] if matches!(it.kind, ReceiverKind::Reference(_, _, None)));
    let is_plain = signature.asyncness.is_none() && signature.generics.params.is_empty();
    match &signature.output {
        ReturnType::Type(_, returned) if reads && is_plain => check_owned(returned).map(|()| &**returned),
        ReturnType::Type(..) | ReturnType::Default => Err(Error::new_spanned(
            signature,
            "an index takes only `&self`, and returns a key, an `Option` of one or a `Vec` of several",
        )),
    }
}

/// Unlike `to_string`, it gives the same text with every compiler, and with or without the last comma that rustfmt adds.
pub(super) fn spelled(tokens: TokenStream) -> String {
    let words = tokens.into_iter().map(|token| match token {
        TokenTree::Group(group) => format!("({})", spelled(group.stream())),
        other => other.to_string(),
    });
    words.collect::<Vec<_>>().join(" ").trim_end_matches(" ,").to_owned()
}
