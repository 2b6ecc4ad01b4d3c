//! Empty. Cargo reads `[build-dependencies]`, which unify the features of macros, only if there is a build script.

fn main() {}
