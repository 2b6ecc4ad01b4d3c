//! The JSON schemas of an actor's messages, against which the API gateway checks its routes.

use actix::Message;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use synod_macros::{Wire, boxed, interface};
use synod_wire::error::Cause;
use synod_wire::{JsonDirection, JsonForm, SchemaBuilder};

use super::system::ActorSystem;
use super::untyped::UntypedRef;

/// The name of the actor on each member that answers.
pub const FACTS_ACTOR: &str = "synod/facts";

/// Gives JSON, or `None` if there is no such actor.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<String>")]
#[wire(id = "synod.actors.Schemas")]
pub struct AskActorSchemas {
    actor: u64,
    interface: String,
    is_strict: bool,
}

interface!(pub ActorSchemaApi = "synod.actors.schemas" { AskActorSchemas });

impl ActorSystem {
    /// In the form of a kind's schemas, without answers. `false` if its node cannot describe actors, and `None` without an answer.
    #[doc(hidden)]
    #[boxed]
    pub async fn request_schemas(&self, of: &UntypedRef, form: JsonForm) -> Option<Value> {
        let is_strict = form == JsonForm::Strict;
        let ask = AskActorSchemas { actor: of.target.actor, interface: of.interface.to_string(), is_strict };
        match self.find_on::<ActorSchemaApi>(of.node().as_str(), FACTS_ACTOR).await {
            Ok(server) => serde_json::from_str(&server.ask(ask).await.ok()??).ok(),
            Err(cause) => matches!(cause, Cause::Unsupported | Cause::NoSuchActor).then_some(false.into()),
        }
    }
}

impl AskActorSchemas {
    pub fn answer(&self, system: &ActorSystem) -> Option<String> {
        let mailbox = system.core.registry.find(self.actor).ok()?;
        let offered = mailbox.offer.interfaces.iter().filter(|it| it.name == self.interface);
        let form = if self.is_strict { JsonForm::Strict } else { JsonForm::Loose };
        let (mut requests, mut all) = (SchemaBuilder::new(JsonDirection::Request, form), Value::Null);
        for (id, message) in
            offered.flat_map(|it| &it.named_asks).filter_map(|it| Some((it.id, it.ruled.as_ref()?)))
        {
            all["calls"][id]["request"] = requests.in_place((message.codec.json_type)());
            all["calls"][id]["may_write"] = (!message.is_reading).into();
            if !message.removed.is_empty() {
                all["calls"][id]["removed"] = message.removed.into();
            }
        }
        all["request_types"] = requests.take_types();
        all["has_all_fields"] = true.into();
        Some(all.to_string())
    }
}
