//! `synod machine`

use clap::{Args, Subcommand};
use serde_json::Value;
use ureq::http::Method;

use crate::client::{Client, Connection, Path, Request, TimeLimit};
use crate::failure::Failure;
use crate::nodes::{change, read};
use crate::output::{Form, print, print_json};

/// Repairs the replicas of a program's state machine.
#[derive(Args, Debug)]
pub(crate) struct MachineCommand {
    #[command(subcommand)]
    action: MachineAction,
}

#[derive(Subcommand, Debug)]
enum MachineAction {
    /// Prints the state that one node has, as JSON.
    Show {
        /// The name that the program gives to `App::state_machine`.
        name: String,
        /// The voter whose state to print.
        #[arg(long, value_name = "NODE")]
        from: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replaces the state of all replicas by the one on a node. The other states are lost.
    Adopt {
        /// The name that the program gives to `App::state_machine`.
        name: String,
        /// The voter whose state to keep. It becomes the leader of the state machine.
        #[arg(long, value_name = "NODE")]
        from: String,
        #[command(flatten)]
        connection: Connection,
    },
}

impl MachineCommand {
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (answer, text) = match self.action {
            MachineAction::Show { name, from, connection } => {
                let path = Path::new("/admin/machines/state").with("name", &name).with("from", &from);
                let answer = call(&connection, &Request::read(path))?;
                let text = format!("{answer:#}\n");
                (answer, text)
            }
            MachineAction::Adopt { name, from, connection } => {
                let path = Path::new("/admin/machines/adopt").with("name", &name).with("from", &from);
                let answer = call(&connection, &change(Method::POST, path))?;
                let text = format!("{name} has the state of {from} from index {} on\n", answer["index"]);
                (answer, text)
            }
        };
        match form {
            Form::People => print(text),
            Form::Programs => print_json(&answer),
        }
    }
}

fn call(connection: &Connection, request: &Request) -> Result<Value, Failure> {
    read(&Client::new(connection)?.call(request, TimeLimit::of(connection))?)
}
