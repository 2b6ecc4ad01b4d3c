//! A scripted stand-in for a language model, so that the sample needs no outside service.

use std::time::Duration;

use synod_app::prelude::*;

const WORD_INTERVAL: Duration = Duration::from_millis(100);

const ABOUT_NODES: &str = "Try it: kill -9 one of the three processes while I write. Each post is stored on all \
    three nodes, so the other two go on with the room. A page whose node has died connects again, names the last \
    post that it has, and gets those that it lacks. It also repeats each post that the room has not confirmed, and \
    the room stores it only once. If I was running on that node, another node begins this answer again.";

const ABOUT_ME: &str = "I am a script that stands in for a language model, and I know two answers. This one \
    streams to everybody in the room, and anybody can stop it. For the other one, ask me what happens when a \
    node dies.";

/// Gives the answer, and passes each new piece to `store`. A stop drops this future, and so ends the request.
///
/// **To use a real model, replace this body.** Read the provider's stream, and store the words that have arrived since the last piece.
pub async fn generate(
    question: &str,
    store: impl AsyncFn(String) -> Result<(), CallError>,
) -> Result<String, CallError> {
    let script = if question.to_lowercase().contains("node") { ABOUT_NODES } else { ABOUT_ME };
    for word in script.split_inclusive(' ') {
        store(word.to_owned()).await?;
        tokio::time::sleep(WORD_INTERVAL).await;
    }
    Ok(script.to_owned())
}
