//! The keys of a target that make live reads.

use crate::document::error::{Checked, absent};
use crate::document::syntax::{Key, TargetSyntax};

/// What a live route sends after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LiveMode {
    /// The whole answer.
    Latest,
    /// The page after the reader's last row. A reader without a cursor begins with the last `tail` rows.
    Follow { tail: Option<usize> },
}

impl LiveMode {
    pub(super) fn of(syntax: &TargetSyntax) -> Option<Self> {
        let tail = syntax.tail.as_ref().map(|it| *it.get_ref());
        is_set(&syntax.live).then_some(if is_set(&syntax.follow) {
            Self::Follow { tail }
        } else {
            Self::Latest
        })
    }
}

/// Checks the keys, and says whether the target carries the reads of other routes.
pub(super) fn carries_reads(syntax: &TargetSyntax) -> Checked<bool> {
    if syntax.entity.is_none() || (syntax.message.is_none() && syntax.index.is_none()) {
        absent(syntax.live.as_ref(), "live needs an entity and a message, or an index")?;
    }
    if syntax.index.is_some() {
        absent(syntax.follow.as_ref(), "follow does not apply to an index")?;
    }
    if !is_set(&syntax.live) {
        absent(syntax.follow.as_ref(), "follow needs live = true")?;
    }
    if !is_set(&syntax.follow) {
        absent(syntax.tail.as_ref(), "tail needs follow = true")?;
    }
    let names = [&syntax.service, &syntax.actor, &syntax.entity, &syntax.redirect, &syntax.file];
    if names.iter().any(|it| it.is_some())
        || syntax.addresses.is_some()
        || syntax.status.is_some()
        || syntax.openapi.is_some()
        || syntax.sign_in.is_some()
    {
        absent(syntax.live_reads.as_ref(), "live_reads is a target of its own: for one read, set live")?;
    }
    Ok(is_set(&syntax.live_reads))
}

fn is_set(key: &Key<bool>) -> bool {
    key.as_ref().is_some_and(|it| *it.get_ref())
}
