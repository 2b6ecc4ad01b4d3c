//! Lets an operator read the schemas that a pool keeps, and forget those of a kind.

use serde_json::Value;
use synod_cluster::kv::Consistency;
use synod_cluster::schema_rows::SchemaRows;
use synod_macros::boxed;

use crate::model::stored_schema::checked_kinds::{CheckedKinds, mark_of};
use crate::routing::handle::Entities;
use crate::routing::placement_error::PlacementError;

impl Entities {
    /// For each kind: the texts of its `schemas`, the oldest first, their `facts` with its mark, and the `changes` of the newest.
    ///
    /// # Errors
    /// The node is in no cluster, or the first map did not answer.
    #[doc(hidden)]
    #[boxed]
    pub async fn stored_schemas(&self) -> Result<Value, PlacementError> {
        let cluster = self.placements().cluster.as_ref().ok_or(PlacementError::NoCluster)?;
        let (map, pool) = (cluster.map(), &self.placements().pool);
        let schemas = SchemaRows::read(map, SchemaRows::keys(pool.as_str())).await?;
        let checked = map.get(&CheckedKinds::key(pool), Consistency::Linearizable).await?.value;
        let mut report = schemas.report();
        for kind in CheckedKinds::of_row(checked).covered(&schemas.trees()) {
            if let Some(Value::Array(facts)) = report.get_mut(kind).map(|it| &mut it["facts"]) {
                facts.push(mark_of(kind).to_string().into());
            }
        }
        Ok(report)
    }

    /// The pool adopts the kind's schema from the next host that starts. Says whether it had any.
    ///
    /// # Errors
    /// As [`Entities::stored_schemas`].
    #[doc(hidden)]
    #[boxed]
    pub async fn forget_schemas(&self, kind: &str) -> Result<bool, PlacementError> {
        let cluster = self.placements().cluster.as_ref().ok_or(PlacementError::NoCluster)?;
        loop {
            let mut schemas =
                SchemaRows::read(cluster.map(), SchemaRows::keys(self.placements().pool.as_str())).await?;
            let had_any = schemas.forget(kind);
            if schemas.write(cluster.map(), Vec::new()).await? {
                return Ok(had_any);
            }
        }
    }
}
