//! `synod kv lease`

use std::time::Duration;

use clap::{Args, Subcommand};
use synod_http::internal::Granted;

use crate::client::{Answer, Client, Connection, Path, Request, TimeLimit};
use crate::duration::seconds;
use crate::failure::Failure;
use crate::output::{Form, print, print_json};

/// Grants, renews and revokes leases.
///
/// Keys written with `synod kv put --lease` are deleted together when their lease ends.
#[derive(Args, Debug)]
pub(crate) struct Lease {
    #[command(subcommand)]
    action: LeaseAction,
}

#[derive(Subcommand, Debug)]
enum LeaseAction {
    /// Grants a lease and prints its number.
    Grant {
        /// Time to live, in seconds. Renew the lease before it ends.
        #[arg(value_name = "SECONDS", value_parser = seconds)]
        ttl: Duration,
    },
    /// Renews a lease once, for its whole time to live.
    KeepAlive {
        /// Number of the lease, as `grant` printed it.
        lease: u64,
    },
    /// Ends a lease and deletes its keys.
    Revoke {
        /// Number of the lease, as `grant` printed it.
        lease: u64,
    },
}

impl Lease {
    pub(super) fn run(self, connection: &Connection, form: Form) -> Result<(), Failure> {
        let client = Client::new(connection)?;
        let key = client.idempotency_key();
        let (request, wanted) = match self.action {
            LeaseAction::Grant { ttl } => {
                (Request::post(Path::new("/leases").with("ttl", ttl.as_secs_f64()), key), 201)
            }
            LeaseAction::KeepAlive { lease } => (Request::put(Path::of_lease(lease), key, Vec::new()), 204),
            LeaseAction::Revoke { lease } => (Request::delete(Path::of_lease(lease), key), 204),
        };
        let answer = client.call(&request, TimeLimit::of(connection))?;
        if answer.status != wanted {
            return Err(refused(&answer));
        }
        match (self.action, form) {
            (LeaseAction::Grant { .. }, Form::People) => print(format!("{}\n", granted(&answer)?.lease)),
            (LeaseAction::Grant { .. }, Form::Programs) => print_json(&serde_json::json!(granted(&answer)?)),
            (LeaseAction::KeepAlive { lease }, Form::People) => {
                print(format!("lease {lease} is kept alive\n"))
            }
            (LeaseAction::Revoke { lease }, Form::People) => print(format!("lease {lease} has ended\n")),
            (LeaseAction::KeepAlive { lease } | LeaseAction::Revoke { lease }, Form::Programs) => {
                print_json(&serde_json::json!({ "lease": lease }))
            }
        }
    }
}

fn granted(answer: &Answer) -> Result<Granted, Failure> {
    serde_json::from_slice(&answer.body)
        .map_err(|error| Failure::new(format!("the node's answer names no lease: {error}")))
}

fn refused(answer: &Answer) -> Failure {
    Failure::new(match answer.status {
        404 => answer.error(),
        status => format!("refused with status {status}: {}", answer.error()),
    })
}
