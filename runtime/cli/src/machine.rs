//! `synod machine`

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use ureq::http::Method;

use crate::client::{Client, Connection, Path, TimeLimit};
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

#[derive(Serialize, Deserialize)]
struct AdoptedState {
    name: String,
    from: String,
    index: u64,
}

impl MachineCommand {
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let MachineAction::Adopt { name, from, connection } = self.action;
        let path = Path::new("/admin/machines/adopt").with("name", &name).with("from", &from);
        let answer =
            Client::new(&connection)?.call(&change(Method::POST, path), TimeLimit::of(&connection))?;
        if answer.status == 404 {
            return Err(Failure::new(
                "the node runs an earlier release, which compares no replicas: upgrade it first",
            ));
        }
        let adopted: AdoptedState = read(&answer)?;
        match form {
            Form::People => {
                print(format!("{name} has the state of {from} from index {} on\n", adopted.index))
            }
            Form::Programs => print_json(&adopted),
        }
    }
}
