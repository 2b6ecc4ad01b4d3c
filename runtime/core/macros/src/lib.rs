//! The attributes and derives of synod. Import them from `synod::prelude`, and do not depend on this crate.
//!
//! A remote call needs a message type, a stable id, a dispatch table and a client. [`macro@entity`] and [`macro@actor`] write all four from
//! one `impl` block, so they cannot disagree. They generate data and tables, and no control flow.
//!
//! The generated code compiles only with the crate `synod`, whose first page has an example of each attribute.

mod attributes;
mod block;
mod boxed;
mod embedded_files;
mod interface;
mod json_type;
mod remote;
mod root;
mod wire;

use proc_macro::TokenStream;
use syn::{DeriveInput, parse_macro_input};

/// Describes a type's form on the wire; with `#[wire(id = "interface.Message")]` it becomes a message.
///
/// Fields whose type has no `Wire` are marked `#[wire(opaque)]`: the type then travels as a named map. So do types with
/// serde's `flatten`, `skip_serializing`, `skip_serializing_if`, `skip_deserializing`, `tag`, `content` and `untagged`, and those that another
/// type or function writes or reads: serde's `from`, `try_from`, `into`, `remote`, `with`, `serialize_with` and `deserialize_with`. The one
/// exception is `with = "synod::wire::slice"`, written out like this. A type with a `Serialize` of its own is marked `#[wire(opaque)]` as a whole.
///
/// Doc comments become descriptions in OpenAPI. `#[wire(doc = "…")]` replaces one, and also works on the parameter of a method.
#[proc_macro_derive(Wire, attributes(wire))]
pub fn derive_wire(input: TokenStream) -> TokenStream {
    wire::derive(&parse_macro_input!(input as DeriveInput)).into()
}

/// Makes an actor callable from other nodes: `#[remote(Kv, Admin, mailbox = 1024, restart(5, "10s"), clients(Kv))]`; instead of `restart`,
/// `restarts = …` takes any policy (`synod::actor::Restarts`).
///
/// `clients` without a list lets clients call all of its interfaces. The derive also implements actix's `Supervised`, by which a
/// panicked actor is replaced by what its factory makes. With `supervised` you implement it, and your `restarting` repairs the same instance.
///
/// `reads(Get, List)` names the messages that change nothing. A request that may only read then reaches no others.
/// With `#[actor]`, they also do not count as effects of a request that fails later.
///
/// `removed("colour")` names fields that earlier versions of its messages had. With `#[actor]`, write `const REMOVED` in the block.
///
/// With `futures = 64`, further messages wait in the mailbox while 64 futures of its handlers run.
#[proc_macro_derive(Remote, attributes(remote))]
pub fn derive_remote(input: TokenStream) -> TokenStream {
    remote::derive(&parse_macro_input!(input as DeriveInput), None).into()
}

/// Declares an interface: `interface!(pub Kv = "kv" { Put, Get });`.
#[proc_macro]
pub fn interface(input: TokenStream) -> TokenStream {
    interface::expand(&parse_macro_input!(input as interface::Interface)).into()
}

/// Makes the `pub` methods of an `impl` block the messages of an entity: `#[entity("cart")] impl Cart { … }`.
///
/// A method takes `&self` to read, or `&mut Live<Self>` to persist, send and remind. `fn apply(&mut self, event: …)` implements `Entity`.
/// The attribute writes the interface `CartApi`, the client `CartRef`, and for `fn add` the message `CartAdd` with the id `cart.Add`.
///
/// `#[index] fn by_item(&self) -> Vec<String>` declares the index `CartByItem`, and is no message.
/// `#[unique("code")] fn code(&self) -> Option<String>` declares the unique value `CART_CODE`, and is none either.
/// A parameter `#[caller] caller: Principal` gets the verified identity of the caller.
///
/// | option | effect |
/// |---|---|
/// | `strict` | says that you have checked a kind that release 0.4.0 or an earlier one stored; a host asks for it where it is needed |
/// | `clients` | opens the kind to clients and to HTTP |
/// | `gateway` | opens only what the routes of the API gateway name |
/// | `was = "old"` | renames the kind, which keeps this name on the disk, on the wire and in rights |
/// | `transact_last` | puts the kind last in transactions, where it holds no lock |
/// | `collections(A, B)` | declares collections that only code outside the block uses |
/// | `messages(A, B)` | adds hand-written messages to the interface |
/// | `derive(Clone)` | derives more traits for the generated messages |
///
/// On a trait it writes only what callers need. `#[entity] impl api::Cart for Basket` then hosts it.
#[proc_macro_attribute]
pub fn entity(options: TokenStream, item: TokenStream) -> TokenStream {
    block::expand(block::Target::Entity, options.into(), item.into()).into()
}

/// Makes the `pub` methods of an `impl` block the messages of a remote actor: `#[actor("counter")] impl Counter { … }`.
///
/// A method takes `&self` or `&mut self`, and `&mut Context<Self>` if it needs that. To answer later it returns `ResponseFuture`,
/// `ResponseActFuture` or `AtomicResponse`. The attribute implements `Actor` with the block's `started`, `stopping` and `stopped`.
///
/// An `async fn` takes no context, and the actor does nothing else until it returns. The factory of such an actor also makes a spare
/// instance, which fills the context meanwhile.
///
/// It writes the same items as [`macro@entity`], and takes its options. It also takes `mailbox`, `futures`, `supervised`, `reads`, `restart` and `restarts` of [`Remote`].
#[proc_macro_attribute]
pub fn actor(options: TokenStream, item: TokenStream) -> TokenStream {
    block::expand(block::Target::Actor, options.into(), item.into()).into()
}

/// Compiles a folder into the program, for `App::files`: `embed_files!("page")`. The path starts at the crate's `Cargo.toml`.
///
/// It skips names that begin with a dot, except `.well-known`, and refuses symbolic links.
/// Cargo notices a changed file. It notices an added one only with the next change of the crate.
#[proc_macro]
pub fn embed_files(input: TokenStream) -> TokenStream {
    embedded_files::expand(&parse_macro_input!(input as syn::LitStr))
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}

/// For synod's own crates: compiles a cold `async fn` where it is defined, for one allocation a call.
///
/// The future has to be `Send`, or the attribute says `#[boxed(local)]`.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn boxed(options: TokenStream, item: TokenStream) -> TokenStream {
    boxed::expand(&options.into(), item.into()).unwrap_or_else(syn::Error::into_compile_error).into()
}

/// Keeps its input. It is `internal::for_entities` of the crates that have entities, where each interface can serve them.
#[doc(hidden)]
#[proc_macro]
pub fn keep(items: TokenStream) -> TokenStream {
    items
}

/// Drops its input. It is `internal::for_entities` of the crates below entities, which cannot name their traits.
#[doc(hidden)]
#[proc_macro]
pub fn omit(_: TokenStream) -> TokenStream {
    TokenStream::new()
}
