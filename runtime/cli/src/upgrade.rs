//! `synod upgrade`

use clap::{Args, Subcommand};
use ureq::http::Method;

use crate::client::{Client, Connection, Path, TimeLimit};
use crate::failure::Failure;
use crate::nodes::{change, read};
use crate::output::{Form, print, print_json};

/// Finishes the upgrade of a cluster to a new version.
#[derive(Args, Debug)]
pub(crate) struct UpgradeCommand {
    #[command(subcommand)]
    action: UpgradeAction,
}

#[derive(Subcommand, Debug)]
enum UpgradeAction {
    /// Lets the cluster write the formats of its new version. You cannot go back afterwards.
    ///
    /// All members have to be up and upgraded. Until then, `synod status` names the fixes that wait. Repeating it is safe.
    Finish {
        #[command(flatten)]
        connection: Connection,
    },
}

impl UpgradeCommand {
    /// Runs the command.
    ///
    /// # Errors
    /// Names a member that is down or not upgraded.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let UpgradeAction::Finish { connection } = self.action;
        let request = change(Method::POST, Path::new("/admin/upgrade/finish"));
        let answer: serde_json::Value =
            read(&Client::new(&connection)?.call(&request, TimeLimit::of(&connection))?)?;
        match form {
            Form::People => {
                print("The upgrade is finished. The cluster refuses nodes of earlier versions.\n")
            }
            Form::Programs => print_json(&answer),
        }
    }
}
