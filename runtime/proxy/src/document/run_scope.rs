//! The runs of an entity that a route to a workflow reaches. A host finds a run by its id alone, so the id has the limits.

use crate::document::error::{Checked, absent};
use crate::document::syntax::TargetSyntax;
use crate::document::template::TemplateScope;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunScope {
    /// The caller's runs of the route's workflow.
    Caller,
    /// The runs of the route's workflow that all callers share.
    Shared,
    /// The run with the id as written, of any workflow.
    Exact,
    /// The same, and only for kinds that are open to clients.
    Unstated,
}

impl RunScope {
    pub(super) fn read(syntax: &TargetSyntax, scope: TemplateScope<'_>) -> Checked<Self> {
        let exact = syntax.exact_run.as_ref().filter(|it| *it.get_ref());
        let Some(per_caller) = &syntax.per_caller else {
            return Ok(exact.map_or(Self::Unstated, |_| Self::Exact));
        };
        absent(exact, "a target has per_caller or exact_run, not both")?;
        absent(Some(per_caller).filter(|it| *it.get_ref() && !scope.has_client), "per_caller needs auth")?;
        Ok(if *per_caller.get_ref() { Self::Caller } else { Self::Shared })
    }
}
