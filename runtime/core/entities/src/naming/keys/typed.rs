//! The traits by which the compiler checks keys and their prefixes.

use serde::Serialize;

/// An argument that stands for a key of type `K`: the key, a reference to it, or `&str` for `String`.
#[diagnostic::on_unimplemented(message = "the key has the type `{K}` here, not `{Self}`")]
pub trait KeyLike<K>: Serialize {}

impl<K: Serialize> KeyLike<K> for K {}
impl<K: Serialize> KeyLike<K> for &K {}
impl KeyLike<String> for &str {}

/// A key that is a tuple, whose first element can be a prefix.
#[diagnostic::on_unimplemented(message = "`{Self}` is no tuple, so it has no prefix")]
pub trait KeyTuple {
    /// The first element.
    type First;
    /// The second element of a pair, or else the tuple of the other elements.
    type Rest;
}

macro_rules! tuples {
    ($($($element:ident)+ => $rest:ty;)+) => {$(
        impl<A, $($element),+> KeyTuple for (A, $($element),+) {
            type First = A;
            type Rest = $rest;
        }
    )+};
}

tuples! {
    B => B;
    B C => (B, C);
    B C D => (B, C, D);
    B C D E => (B, C, D, E);
    B C D E F => (B, C, D, E, F);
}
