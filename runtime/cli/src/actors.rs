//! `synod actors`

use clap::Args;
use synod::services::ActorList;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::read;
use crate::output::{Form, print, print_json};
use crate::shards::columns;
use crate::table::printable;

/// Lists the actors of one node: Raft, Paxos, failure detector, cache, shard, and those of the program.
///
/// The shards of a pool share one row. Among the program's actors, failed ones and long queues come first.
#[derive(Args, Debug)]
pub(crate) struct ActorsCommand {
    /// Maximum number of rows for each role. Default 100, at most 10000.
    #[arg(long, value_name = "N")]
    limit: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

impl ActorsCommand {
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let mut path = Path::new("/admin/actors");
        if let Some(limit) = self.limit {
            path = path.with("limit", limit);
        }
        let request = Request::read(path);
        let answer = Client::new(&self.connection)?.call(&request, TimeLimit::of(&self.connection))?;
        if answer.status == 404 {
            return Err(Failure::new("the node does not serve /admin/actors: upgrade it to list its actors"));
        }
        let list: ActorList = read(&answer)?;
        match form {
            Form::People => print(render(&list)),
            Form::Programs => print_json(&list),
        }
    }
}

fn render(list: &ActorList) -> String {
    let ActorList { node, actors, total, unnamed, internal, .. } = list;
    let mut table = columns(&["role", "name", "state", "type"], &["queued"]);
    for actor in actors {
        table.row(vec![
            actor.role.clone(),
            actor.name.clone(),
            actor.state.clone(),
            actor.type_name.as_deref().unwrap_or("-").to_owned(),
            actor.queued.map_or_else(|| "-".to_owned(), |queued| queued.to_string()),
        ]);
    }
    let (table, node, shown) = (table.render(), printable(node), actors.len());
    let mut text = format!("{table}\n{node} also runs {unnamed} unnamed and {internal} internal actors.\n");
    if shown < *total {
        text += &format!("These are {shown} of {total} rows. Raise --limit to see more.\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fake_node::{FakeNode, FakeReply, FakeRequest};

    #[test]
    fn an_older_node_is_named_as_the_reason() {
        let node = FakeNode::start(|_: &FakeRequest| FakeReply::Answer(404, Vec::new(), Vec::new()));
        let connection =
            Connection { addr: node.address.parse().unwrap(), ca: None, token_file: None, timeout: None };
        let failure = ActorsCommand { limit: Some(7), connection }.run(Form::People).unwrap_err();
        assert!(format!("{failure:?}").contains("upgrade it"), "{failure:?}");
        assert!(node.asked()[0].line.contains("/admin/actors?limit=7"));
    }

    #[test]
    fn the_table_counts_what_it_leaves_out() {
        let actor =
            json!({ "role": "program", "name": "desk", "state": "running", "type": "Desk", "queued": 4 });
        let list = json!({ "node": "a", "actors": [actor], "total": 9, "unnamed": 2, "internal": 3 });
        let text = render(&serde_json::from_value(list).unwrap());
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in ["program desk running Desk 4", "2 unnamed and 3 internal", "1 of 9 rows"] {
            assert!(words.contains(part), "{text}");
        }
    }
}
