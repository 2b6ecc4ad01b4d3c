//! A scripted stand-in for a language model, so that the sample needs no outside service.

use std::time::Duration;

use synod_app::prelude::*;
use synod_app::sockets::ChannelError;

const DRAFT_INTERVAL: Duration = Duration::from_millis(100);

const ABOUT_NODES: &str = "Try it: kill -9 one of the three processes while I write. Each post is stored on all \
    three nodes, so the other two go on with the room. A page whose node has died connects again, names the last \
    post that it has, and gets those that it lacks. It also repeats each post that the room has not confirmed, and \
    the room stores it only once. If I was running on that node, another node begins this answer again.";

const ABOUT_ME: &str = "I am a script that stands in for a language model, and I know two answers. This one \
    streams to everybody in the room, and anybody can stop it. For the other one, ask me what happens when a \
    node dies.";

/// Gives the answer, and passes each longer draft to `publish`. A stop drops this future, and so ends the request.
///
/// **To use a real model, replace this body.** Read the provider's stream, and publish about ten times a second.
pub async fn generate(
    question: &str,
    publish: impl Fn(&str) -> Result<(), ChannelError>,
) -> Result<String, CallError> {
    let script = if question.to_lowercase().contains("node") { ABOUT_NODES } else { ABOUT_ME };
    let mut draft = String::new();
    for word in script.split_inclusive(' ') {
        draft.push_str(word);
        publish(&draft)?;
        tokio::time::sleep(DRAFT_INTERVAL).await;
    }
    Ok(draft)
}
