//! The part of `#[derive(Wire)]` for JSON schemas: the declaration as one text, and a pointer for each member's type.
//!
//! The text is JSON, with serde's attributes as they are written. `synod::wire` interprets them, so a type costs almost no code.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::ext::IdentExt;
use syn::{Attribute, Data, DeriveInput, Expr, ExprLit, Fields, Ident, Lit, LitStr, Meta, Type};

use crate::attributes::{Form, split};

/// The method `wire_json_type`.
pub(crate) fn method(synod: &TokenStream, input: &DeriveInput) -> syn::Result<TokenStream> {
    let mut writer = DeclarationWriter { synod, members: Vec::new() };
    let mut text = writer.head(Some(&input.ident), &input.attrs)?;
    match &input.data {
        _ if Form::of(&input.attrs)?.opaque => {}
        Data::Struct(data) => text += &writer.fields(&data.fields)?,
        Data::Enum(data) => {
            let mut variants = Vec::new();
            for variant in &data.variants {
                let mut text = writer.head(Some(&variant.ident), &variant.attrs)?;
                if !Form::of(&variant.attrs)?.opaque {
                    text += &writer.fields(&variant.fields)?;
                }
                variants.push(text + "}");
            }
            text += &format!(",\"variants\":[{}]", variants.join(","));
        }
        Data::Union(_) => {}
    }
    let (text, members) = (text + "}", writer.members);
    Ok(quote! {
        #[inline]
        fn wire_json_type() -> #synod::internal::wire::JsonType {
            #synod::internal::wire::JsonType::Declared(::std::any::type_name::<Self>(), #text, &[#(#members),*])
        }
    })
}

/// The pointer for a type that may lack `Wire`.
pub(crate) fn probed(synod: &TokenStream, ty: &Type) -> TokenStream {
    quote!({
        #[allow(unused_imports)]
        use #synod::internal::wire::WithoutWire as _;
        <#synod::internal::wire::WireProbe<#ty>>::JSON_TYPE
    })
}

/// The doc comment, without the space that begins each line.
pub(crate) fn doc_comment(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter(|it| it.path().is_ident("doc")).filter_map(|it| {
        let Expr::Lit(ExprLit { lit: Lit::Str(line), .. }) = &it.meta.require_name_value().ok()?.value else {
            return None;
        };
        let line = line.value();
        Some(line.strip_prefix(' ').unwrap_or(&line).to_owned())
    });
    lines.collect::<Vec<_>>().join("\n").trim().to_owned()
}

struct DeclarationWriter<'a> {
    synod: &'a TokenStream,
    members: Vec<TokenStream>,
}

impl DeclarationWriter<'_> {
    /// The object of a type, variant or field, without its closing brace.
    fn head(&mut self, name: Option<&Ident>, attributes: &[Attribute]) -> syn::Result<String> {
        let name = name.map(|it| it.unraw().to_string()).unwrap_or_default();
        let doc = Form::of(attributes)?.doc.unwrap_or_else(|| doc_comment(attributes));
        let mut text = format!("{{\"name\":\"{name}\",\"doc\":{}", quoted(&doc));
        for attribute in attributes.iter().filter(|it| it.path().is_ident("serde")) {
            if let Meta::List(list) = &attribute.meta {
                self.add_options("", list.tokens.clone(), &mut text);
            }
        }
        Ok(text)
    }

    /// `rename(serialize = "a")` gets the key `rename.serialize`. `alias = "a"`, which may repeat, gets `alias.a`.
    fn add_options(&mut self, prefix: &str, list: TokenStream, text: &mut String) {
        for option in split(list) {
            let tokens: Vec<_> = option.into_iter().collect();
            let key = format!("{prefix}{}", tokens[0]);
            let written = tokens.get(2).and_then(|it| syn::parse2::<LitStr>(it.to_token_stream()).ok());
            let value = match (tokens.get(1), written) {
                (Some(TokenTree::Group(inner)), _) => {
                    self.add_options(&format!("{key}."), inner.stream(), text);
                    continue;
                }
                (_, Some(ty)) if ["from", "try_from", "into"].contains(&key.as_str()) => {
                    // Its lifetime may be serde's `'de`.
                    let Some(ty) = ty.parse().ok().filter(|_| !ty.value().contains('\'')) else { continue };
                    self.add_member(probed(self.synod, &ty))
                }
                (_, Some(alias)) if key == "alias" => {
                    *text += &format!(",{}:true", quoted(&format!("alias.{}", alias.value())));
                    continue;
                }
                (_, Some(value)) => quoted(&value.value()),
                (_, None) => "true".to_owned(),
            };
            *text += &format!(",{}:{value}", quoted(&key));
        }
    }

    fn fields(&mut self, fields: &Fields) -> syn::Result<String> {
        let mut texts = Vec::new();
        for field in fields {
            let (form, synod, ty) = (Form::of(&field.attrs)?, self.synod, &field.ty);
            let mut text = self.head(field.ident.as_ref(), &field.attrs)?;
            if !form.opaque && !form.skipped {
                let position = self.add_member(quote!(<#ty as #synod::internal::wire::Wire>::wire_json_type));
                text += &format!(",\"type\":{position}");
            } else if matches!(ty, Type::Path(it) if it.path.segments.last().is_some_and(|it| it.ident == "Option"))
            {
                text += ",\"option\":true";
            }
            texts.push(text + "}");
        }
        let shape = match fields {
            Fields::Named(_) => "named",
            Fields::Unnamed(_) => "unnamed",
            Fields::Unit => "unit",
        };
        Ok(format!(",\"shape\":\"{shape}\",\"fields\":[{}]", texts.join(",")))
    }

    /// Gives its position.
    fn add_member(&mut self, pointer: TokenStream) -> String {
        self.members.push(pointer);
        (self.members.len() - 1).to_string()
    }
}

fn quoted(text: &str) -> String {
    let mut json = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' | '\0'..' ' => json += &format!("\\u{:04x}", u32::from(letter)),
            _ => json.push(letter),
        }
    }
    json + "\""
}
