//! A signal with an argument of a strict route.

use std::time::Duration;

use bytes::BytesMut;
use serde_json::json;
use synod::internal::wire::with_argument;
use synod::prelude::*;
use synod::sim::SimCluster;
use synod::wire::{Form, encode};

use crate::entities::repetitions::host;

#[derive(Deserialize)]
struct DeedSignature {
    owner: String,
}

#[derive(Default, Serialize, Deserialize)]
struct TitleDeed;

#[entity("deed")]
impl TitleDeed {
    fn apply(&mut self, (): ()) {}

    pub(crate) async fn sign(flow: Workflow<Self>) -> Result<Option<String>, StepError> {
        let signature: Option<DeedSignature> = flow.signal("signed", Duration::from_secs(60)).await?;
        Ok(signature.map(|it| it.owner))
    }
}

#[test]
fn a_client_does_not_set_a_renamed_field() {
    let start = |boot| host(boot, Kinds::default().entity::<TitleDeed>());
    SimCluster::run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        let run = node.entities_of::<TitleDeed>().unwrap().get("1").sign().start("1").await.unwrap();
        cluster.sleep(Duration::from_secs(1)).await;
        let raw = node.entities().unwrap().workflow("deed", "1", "1");
        for (argument, value, is_taken) in [
            ("user", json!({ "user": "eve", "owner": "ann" }), false),
            ("owner", json!({ "owner": "eve" }), true),
        ] {
            let mut body = BytesMut::new();
            encode(&value, Form::Named, &mut body).unwrap();
            assert_eq!(raw.signal("signed", with_argument(&body.freeze(), argument)).await.is_ok(), is_taken);
        }
        assert_eq!(run.result().await.unwrap().as_deref(), Some("eve"));
    });
}
