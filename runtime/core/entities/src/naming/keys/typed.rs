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

/// A key that is an integer, or ends with one. You can implement it for your own type around an integer, such as `Cents(u64)`.
#[diagnostic::on_unimplemented(
    message = "a sum needs a key that ends with an integer, not `{Self}`",
    note = "a sum of floats depends on their order, so store the amount as an integer, such as cents"
)]
pub trait KeySum {}

macro_rules! integers {
    ($($integer:ty),+) => {$(impl KeySum for $integer {})+};
}

integers!(u8, u16, u32, u64, usize, i8, i16, i32, i64, isize);

macro_rules! tuples {
    ($($($element:ident)+ => $rest:ty;)+) => {$(
        impl<A, $($element),+> KeyTuple for (A, $($element),+) {
            type First = A;
            type Rest = $rest;
        }

        impl<A, $($element),+> KeySum for (A, $($element),+) where $rest: KeySum {}
    )+};
}

tuples! {
    B => B;
    B C => (B, C);
    B C D => (B, C, D);
    B C D E => (B, C, D, E);
    B C D E F => (B, C, D, E, F);
}
