//! With `arbitrary_precision`, a retry finds the idempotency key that release 0.3.0 has stored, and the reverse.

use bytes::BytesMut;
use serde_json::Value;
use synod::internal::wire::JSON_NUMBER;
use synod::internal::wire::json::untyped::json_of;
use synod::services::entities::IdempotencyError;
use synod::wire::{Form, encode};
use synod_app::prelude::*;
use synod_testkit::TIMEOUT;

#[derive(Default, Serialize, Deserialize)]
struct Inbox(u32);

#[entity("inbox", clients)]
impl Inbox {
    const REMOVED: &[&str] = &["attempt"];

    fn apply(&mut self, added: u32) {
        self.0 += added;
    }

    pub(crate) fn receive_hook(inbox: &mut Live<Self>, text: String, payload: Value) -> u32 {
        inbox.persist(u32::from(payload.is_number() && !text.is_empty()));
        inbox.0
    }
}

/// A number as 0.3.0 wrote it.
fn spelt(digits: &str) -> Value {
    Value::Object([(JSON_NUMBER.to_owned(), digits.into())].into_iter().collect())
}

async fn call_once(node: &Node, key: &str, request: Value) -> Result<Value, IdempotencyError> {
    let (entities, mut body) = (node.entities().unwrap(), BytesMut::new());
    encode(&request, Form::Named, &mut body).unwrap();
    let answer =
        entities.call_once(("inbox", "one"), key, "inbox.ReceiveHook", body.freeze(), TIMEOUT).await?;
    Ok(json_of(&answer).unwrap())
}

/// Of a long request, only the fingerprint is kept. The kind has removed the parameter `attempt`.
fn request(text: &str, payload: &Value, attempt: &Value) -> Value {
    let fields = [("attempt", attempt.clone()), ("payload", payload.clone()), ("text", text.into())];
    Value::Object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

#[tokio::test]
async fn a_retry_has_the_first_answer_in_either_form_of_its_numbers() {
    let node = App::start_temporary(|| App::new("demo").entity::<Inbox>()).await.unwrap();
    let long = "t".repeat(1_000);
    let old = request(&long, &spelt("7"), &spelt("1"));
    let new = request(&long, &json!(7), &json!(1));
    let rounded = [request("t", &spelt("1.50"), &spelt("1")), request("t", &json!(1.5), &json!(1))];
    let cases = [("upgrade", [old.clone(), new.clone()]), ("back", [new, old]), ("rounded", rounded)];
    for (count, (key, attempts)) in (1_u32..).zip(cases) {
        for attempt in attempts {
            assert_eq!(call_once(&node, key, attempt).await, Ok(json!(count)), "{key}");
        }
        let other = request(&long, &json!(8), &json!(1));
        assert_eq!(call_once(&node, key, other).await, Err(IdempotencyError::Conflict), "{key}");
    }
    let inbox = node.entities_of::<Inbox>().unwrap().get("one");
    assert_eq!(inbox.receive_hook(long.clone(), json!(7)).idempotent("rust").await, Ok(4));
    let mut old = request(&long, &spelt("7"), &Value::Null);
    old.as_object_mut().unwrap().remove("attempt");
    assert_eq!(call_once(&node, "rust", old).await, Ok(json!(4)));
    node.shutdown(TIMEOUT).await;
}
