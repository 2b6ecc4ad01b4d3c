//! Reads a document again with the stored names of renamed kinds, so that each rule for a kind covers the routes of both names.

use synod::services::entities::Pools;

use crate::document::error::Checked;
use crate::document::syntax::{DocumentSyntax, TargetSyntax};
use crate::document::table::RouteTable;
use crate::document::values::OneOrMany;

impl RouteTable {
    /// `None` if no route has the new name of a kind.
    pub(crate) fn with_stored_kinds(&self, pools: Option<&Pools>) -> Checked<Option<Self>> {
        let Some(pools) = pools else { return Ok(None) };
        let mut kinds = self.routes.iter().flat_map(|it| &it.targets).filter_map(|it| it.target.kind());
        if kinds.all(|kind| pools.alias(kind).is_none()) {
            return Ok(None);
        }
        let mut syntax = DocumentSyntax::clone(&self.syntax);
        let routes = syntax.route.iter_mut().map(|it| it.get_mut()).chain([&mut syntax.defaults]);
        for to in routes.filter_map(|route| route.to.as_mut()) {
            match to.get_mut() {
                OneOrMany::One(target) => rename(target, pools),
                OneOrMany::Many(targets) => targets.iter_mut().for_each(|it| rename(it.get_mut(), pools)),
            }
        }
        Self::read(&syntax).map(Some)
    }
}

fn rename(target: &mut TargetSyntax, pools: &Pools) {
    let Some(kind) = &mut target.entity else { return };
    let Some(alias) = pools.alias(kind.get_ref()) else { return };
    for id in target.message.iter_mut().chain(&mut target.workflow) {
        *id.get_mut() = alias.stored_message(id.get_ref());
    }
    *kind.get_mut() = alias.stored;
}
