//! A difference between a stored schema and that of a program.

/// The mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DifferenceClass {
    Safe,
    Unchecked,
    /// The earlier program refuses the entities that use it.
    OneWay,
    /// This program refuses the entities that use it.
    Refuses,
    /// It stops a host, so it has to be certain.
    Misreads,
}
