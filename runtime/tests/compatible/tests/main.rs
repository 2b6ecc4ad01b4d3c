//! Asserts that public futures are `Send`, which programs under tokio need. That it compiles is the test.
//!
//! The lists have `async fn`s, returned `impl Future`s, and types that are futures or streams.
//! A parameter has `Send` or `Sync` only where the future needs it, so a stricter bound fails too.

#![allow(dead_code, reason = "nothing here runs")]

/// Takes groups of `[generic parameters] where [bounds] { futures }`. `A1`, `A2`, … stand for `impl Trait` arguments.
macro_rules! assert_send {
    ($([$($parameters:tt)*] $(where [$($bounds:tt)*])? { $($future:expr),+ $(,)? })*) => {$(
        const _: () = {
            fn check<$($parameters)*>() $(where $($bounds)*)? {
                $(crate::is_send($future);)+
            }
        };
    )*};
}

mod extensions;
mod runtime;
mod services;

fn is_send(_: impl Send) {}

/// An argument of any type.
fn any<T>() -> T {
    unreachable!("the assertions are only compiled")
}
