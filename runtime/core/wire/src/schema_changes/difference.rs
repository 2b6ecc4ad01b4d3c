//! A difference between a stored schema and that of a program.

use std::fmt;

use serde_json::{Value, json};

/// One difference between a stored schema and that of a program, with its class, its path and advice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaDifference {
    pub class: DifferenceClass,
    pub path: String,
    pub text: String,
}

/// The mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DifferenceClass {
    Safe,
    Unchecked,
    /// It would be `Alters`, but the program says that it is meant.
    Accepted,
    /// The earlier program refuses the entities that use it.
    OneWay,
    /// This program refuses the entities that use it.
    Refuses,
    /// An earlier release stored the kind, which could have relied on the lax rules. It stops a host.
    LaxRules,
    /// It may give stored values another meaning. It stops a host until the program accepts it.
    Alters,
    /// It stops a host, so it has to be certain.
    Misreads,
}

impl SchemaDifference {
    /// Whether the program would refuse, alter or misread stored data.
    #[must_use]
    pub fn is_breaking(&self) -> bool {
        self.class >= DifferenceClass::Refuses
    }

    /// Whether the kind only lacks the option `strict`.
    #[must_use]
    pub fn needs_strict(&self) -> bool {
        self.class == DifferenceClass::LaxRules
    }

    /// Whether the program only has to accept it.
    #[must_use]
    pub fn needs_acceptance(&self) -> bool {
        self.class == DifferenceClass::Alters
    }

    /// Whether the program may read a stored value without an error, and get another than was written.
    pub const fn may_misread(&self) -> bool {
        matches!(self.class, DifferenceClass::Alters | DifferenceClass::Misreads)
    }

    /// Its `class`, `path` and `text`.
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!({ "class": self.class.as_str(), "path": self.path, "text": self.text })
    }
}

impl fmt::Display for SchemaDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:9}  {}: {}", self.class.as_str(), self.path, self.text)
    }
}

impl DifferenceClass {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Safe => "safe",
            Self::Unchecked => "unchecked",
            Self::Accepted => "accepted",
            Self::Alters => "alters",
            Self::OneWay => "one-way",
            Self::Refuses => "refuses",
            Self::LaxRules => "lax-rules",
            Self::Misreads => "misreads",
        }
    }
}
