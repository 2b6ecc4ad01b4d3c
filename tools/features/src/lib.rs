//! Gives each foreign package the same features, whichever member of the workspace cargo builds.
//!
//! It has no code. Cargo unifies features only among the members that one command selects, and compiles a package again for
//! each set. Our programs and tests depend on this crate, whose manifest asks for the union. Libraries do not, so applications
//! get no feature that they do not need.
