//! [`DataCheck`]: whether a program may use the data that its cluster has stored.

/// The result of comparing a program with the stored data of a service. Of several, the greatest counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum DataCheck {
    /// Nothing speaks against the program.
    Passed,
    /// The service answers nothing until an operator acts, for which the node has to keep running. The text has the reason and the way out.
    Blocked(String),
    /// The cluster has not answered yet.
    Pending,
    /// The service does not run with this program. The text has the reason and the way out.
    Refused(String),
}
