//! Reads the signature of a method as a message, and rejects signatures that cannot travel.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, format_ident};
use syn::ext::IdentExt;
use syn::{
    Attribute, Error, FnArg, GenericArgument, Ident, LitStr, Pat, PatType, PathArguments, PathSegment,
    ReceiverKind, ReturnType, Signature, Type, Visibility, parse_quote,
};

use crate::attributes::Form;
use crate::block::options::Target;
use crate::json_type::doc_comment;

/// The return types by which an actor answers later. Their last parameter is the answer.
const DEFERRED: [&str; 3] = ["ResponseFuture", "ResponseActFuture", "AtomicResponse"];

const ENTITY_CANNOT_WAIT: &str = "an entity cannot wait: `send` a message, or write an `async fn` that takes `workflow: Workflow<Self>` first";

/// A method that handles a message.
pub(super) struct Method {
    pub(super) ident: Ident,
    pub(super) visibility: Visibility,
    pub(super) docs: Vec<Attribute>,
    /// The text for OpenAPI.
    pub(super) description: String,
    /// The id that `#[wire(id = "…")]` gives in place of the usual one.
    pub(super) id: Option<LitStr>,
    /// The parameters after the receiver.
    pub(super) parameters: Vec<Parameter>,
    pub(super) answer: Type,
    /// The return type, if it is a future of the answer.
    pub(super) deferred: Option<Type>,
    /// Whether it is an `async fn` of an entity. Its message starts it, and is not in the interface.
    pub(super) is_workflow: bool,
    pub(super) is_async: bool,
    /// Whether it gets its actor, entity or context by `&mut`.
    pub(super) is_mutating: bool,
    /// Whether it is not mutating, and awaits nothing.
    pub(super) is_reading: bool,
    /// Whether its return type names an error other than `StepError`, or none.
    pub(super) has_own_error: bool,
}

pub(super) enum Parameter {
    Field(Box<Field>),
    /// The context of an actor.
    Context,
}

/// A parameter that travels in the message.
pub(super) struct Field {
    pub(super) ident: Ident,
    pub(super) ty: Type,
    /// Its `#[serde]` and `#[wire]` attributes.
    pub(super) attributes: Vec<Attribute>,
    /// It has `#[caller]`.
    pub(super) is_caller: bool,
}

impl Method {
    /// Reads a method, and removes the attributes that belong to its message.
    pub(super) fn take(
        target: Target,
        visibility: Visibility,
        attributes: &mut Vec<Attribute>,
        signature: &mut Signature,
    ) -> syn::Result<Self> {
        check_signature(target, signature)?;
        if let Some(condition) = attributes.iter().find(|it| it.path().is_ident("cfg")) {
            let cure = "an interface is the same in every build: move `#[cfg]` into the body of the method";
            return Err(Error::new_spanned(condition, cure));
        }
        let ours: Vec<_> = attributes.extract_if(.., |it| it.path().is_ident("wire")).collect();
        let docs = attributes.iter().filter(|it| it.path().is_ident("doc")).cloned().collect();
        let typed = signature.inputs.iter_mut().skip(1).filter_map(|input| match input {
            FnArg::Typed(typed) => Some(typed),
            FnArg::Receiver(_) => None,
        });
        let parameters = typed.map(|typed| parameter(target, typed)).collect::<syn::Result<Vec<_>>>()?;
        if parameters.iter().filter(|it| matches!(it, Parameter::Field(field) if field.is_caller)).count() > 1
        {
            return Err(Error::new_spanned(
                signature,
                "a message has one caller: pass the `id()` of another user",
            ));
        }
        let returned = match &signature.output {
            ReturnType::Default => parse_quote!(()),
            ReturnType::Type(_, ty) => (**ty).clone(),
        };
        let is_async = signature.asyncness.is_some();
        let is_workflow = is_async && target == Target::Entity;
        if is_async && parameters.iter().any(|it| matches!(it, Parameter::Context)) {
            let cure =
                "an `async fn` has no context: remove `async`, and return `ResponseActFuture<Self, T>`";
            return Err(Error::new_spanned(signature, cure));
        }
        let has_own_error = !last_argument(&returned).is_some_and(|error| is_named(error, "StepError"));
        let (answer, deferred) = match (deferred_answer(&returned), target) {
            _ if is_workflow => (workflow_result(&returned, signature)?, None),
            (None, _) => (returned, None),
            (Some(_), _) if is_async => {
                return Err(Error::new_spanned(returned, "remove `async`, or return the answer itself"));
            }
            (Some(answer), Target::Actor) => (answer, Some(returned)),
            (Some(_), Target::Entity) => return Err(Error::new_spanned(returned, ENTITY_CANNOT_WAIT)),
        };
        check_owned(&answer)?;
        let is_mutating = signature.inputs.iter().any(is_mutable);
        let is_reading = !is_mutating && signature.asyncness.is_none() && deferred.is_none();
        let (ident, id) = (signature.ident.clone(), Form::of(&ours)?.id);
        let description = Form::of(&ours)?.doc.unwrap_or_else(|| doc_comment(attributes));
        Ok(Self {
            ident,
            visibility,
            docs,
            description,
            id,
            parameters,
            answer,
            deferred,
            is_workflow,
            is_async,
            is_mutating,
            is_reading,
            has_own_error,
        })
    }

    /// The name in upper camel case: `AddItem` for `add_item`.
    pub(super) fn title(&self) -> String {
        title(&self.ident)
    }

    /// The type of the message, in the block of this type or trait.
    pub(super) fn message(&self, owner: &Ident) -> Ident {
        message_name(owner, &self.ident)
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = &Field> {
        self.parameters.iter().filter_map(|parameter| match parameter {
            Parameter::Field(field) => Some(&**field),
            Parameter::Context => None,
        })
    }
}

pub(super) fn message_name(owner: &Ident, method: &Ident) -> Ident {
    format_ident!("{owner}{}", title(method), span = method.span())
}

fn title(method: &Ident) -> String {
    let capitalized = |word: &str| {
        let mut letters = word.chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect::<String>()
    };
    method.unraw().to_string().split('_').map(capitalized).collect()
}

/// The last segment of a type that is a path.
pub(super) fn last_segment(ty: &Type) -> Option<&PathSegment> {
    match ty {
        Type::Path(path) => path.path.segments.last(),
        Type::Group(group) => last_segment(&group.elem),
        _ => None,
    }
}

fn check_signature(target: Target, signature: &Signature) -> syn::Result<()> {
    let is_workflow = target == Target::Entity
        && matches!(signature.inputs.first(), Some(FnArg::Typed(it)) if is_named(&it.ty, "Workflow"));
    match &signature.asyncness {
        Some(word) if !is_workflow && target == Target::Entity => {
            return Err(Error::new_spanned(word, ENTITY_CANNOT_WAIT));
        }
        None if is_workflow => return Err(Error::new_spanned(signature, "write `async` before a workflow")),
        Some(_) | None => {}
    }
    if target == Target::Entity && has_stream(signature.to_token_stream()) {
        let cure = "a stream cannot be stored or repeated: return a page of rows, or move the method to an `#[actor]`";
        return Err(Error::new_spanned(signature, cure));
    }
    if !signature.generics.params.is_empty() {
        let cure = "a message has one type: replace the generic parameters with concrete types";
        return Err(Error::new_spanned(&signature.generics, cure));
    }
    if ["api", "ref"].contains(&signature.ident.unraw().to_string().as_str()) {
        let cure = "rename this method: its message would have the name of the interface or the client";
        return Err(Error::new_spanned(&signature.ident, cure));
    }
    let cure = match (signature.inputs.first(), target) {
        _ if is_workflow => return Ok(()),
        (Some(FnArg::Receiver(it)), _) if let ReceiverKind::Reference(_, _, mutability) = it.kind => {
            if matches!(target, Target::Actor) || mutability.is_none() {
                return Ok(());
            }
            "an entity changes only by events: take `entity: &mut Live<Self>` and call `entity.persist(event)`"
        }
        (Some(FnArg::Typed(it)), Target::Entity) if refers_to(&it.ty, "Live") => return Ok(()),
        (_, Target::Entity) => {
            "take `&self` or `entity: &mut Live<Self>` first, or move a method that is no message to another `impl` block"
        }
        (_, Target::Actor) => {
            "take `&self` or `&mut self` first, or move a method that is no message to another `impl` block"
        }
    };
    Err(Error::new_spanned(signature, cure))
}

/// Whether the tokens contain `Streaming<`.
fn has_stream(tokens: TokenStream) -> bool {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    tokens.iter().enumerate().any(|(position, token)| match (token, tokens.get(position + 1)) {
        (TokenTree::Group(group), _) => has_stream(group.stream()),
        (TokenTree::Ident(ident), Some(TokenTree::Punct(next))) => {
            ident == "Streaming" && next.as_char() == '<'
        }
        _ => false,
    })
}

fn is_mutable(input: &FnArg) -> bool {
    match input {
        FnArg::Receiver(receiver) => matches!(receiver.kind, ReceiverKind::Reference(_, _, Some(_))),
        FnArg::Typed(typed) => matches!(&*typed.ty, Type::Reference(it) if it.mutability.is_some()),
    }
}

fn parameter(target: Target, typed: &mut PatType) -> syn::Result<Parameter> {
    if target == Target::Actor && refers_to(&typed.ty, "Context") {
        return Ok(Parameter::Context);
    }
    let Pat::Ident(pattern) = &*typed.pat else {
        let cure = "give the parameter a name: it names a field of the message";
        return Err(Error::new_spanned(&typed.pat, cure));
    };
    check_owned(&typed.ty)?;
    // An underscore that silences a warning must not change the wire.
    let text = pattern.ident.to_string();
    let bare = text.trim_start_matches('_');
    let parsed = syn::parse_str::<Ident>(bare).or_else(|_| syn::parse_str(&format!("r#{bare}")));
    let mut ident = parsed.unwrap_or_else(|_| pattern.ident.clone());
    ident.set_span(pattern.ident.span());
    let is_ours = |it: &mut Attribute| it.path().is_ident("serde") || it.path().is_ident("wire");
    let attributes: Vec<_> = typed.attrs.extract_if(.., is_ours).collect();
    let is_caller = typed.attrs.extract_if(.., |it| it.path().is_ident("caller")).count() > 0;
    if is_caller && target == Target::Actor {
        return Err(Error::new_spanned(
            typed,
            "only an entity takes `#[caller]`: pass an actor the caller's `id()`",
        ));
    }
    if is_caller && (!attributes.is_empty() || is_named(&typed.ty, "Option") || is_named(&typed.ty, "String"))
    {
        return Err(Error::new_spanned(
            typed,
            "write `#[caller] caller: Principal`, without other attributes",
        ));
    }
    Ok(Parameter::Field(Box::new(Field { ident, ty: (*typed.ty).clone(), attributes, is_caller })))
}

pub(super) fn refers_to(ty: &Type, name: &str) -> bool {
    matches!(ty, Type::Reference(it) if is_named(&it.elem, name))
}

pub(super) fn is_named(ty: &Type, name: &str) -> bool {
    last_segment(ty).is_some_and(|last| last.ident == name)
}

/// The `T` in `Result<T, StepError>`.
fn workflow_result(returned: &Type, signature: &Signature) -> syn::Result<Type> {
    if let Some(last) = last_segment(returned).filter(|last| last.ident == "Result")
        && let PathArguments::AngleBracketed(arguments) = &last.arguments
        && let Some(GenericArgument::Type(result)) = arguments.args.first()
    {
        return Ok(result.clone());
    }
    Err(Error::new_spanned(signature, "a workflow returns `Result<T, StepError>`"))
}

fn deferred_answer(returned: &Type) -> Option<Type> {
    last_argument(returned).filter(|_| DEFERRED.iter().any(|name| is_named(returned, name))).cloned()
}

pub(super) fn last_argument(ty: &Type) -> Option<&Type> {
    let PathArguments::AngleBracketed(arguments) = &last_segment(ty)?.arguments else { return None };
    let GenericArgument::Type(argument) = arguments.args.last()? else { return None };
    Some(argument)
}

/// Rejects a type that cannot be a field or an answer.
pub(super) fn check_owned(ty: &Type) -> syn::Result<()> {
    objection(ty.to_token_stream()).map_or(Ok(()), |cure| Err(Error::new_spanned(ty, cure)))
}

fn objection(tokens: TokenStream) -> Option<&'static str> {
    tokens.into_iter().find_map(|token| match token {
        TokenTree::Group(group) => objection(group.stream()),
        TokenTree::Punct(punct) if punct.as_char() == '&' => {
            Some("a reference cannot travel: write an owned type, such as `String` or `Vec<T>`")
        }
        TokenTree::Ident(ident) if ident == "impl" => Some("a message has one type: write a concrete type"),
        TokenTree::Ident(ident) if ident == "Self" => Some("write the name of the type in place of `Self`"),
        _ => None,
    })
}
