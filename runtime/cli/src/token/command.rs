//! The subcommands of `synod token`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Serialize;
use synod_commands::connection::new_token;
use synod_http::internal::{Client, Clients, Rights, token_hash};
use synod_proxy::internal::mesh_commands::check_service_name;

use super::file::TokenFile;
use crate::failure::Failure;
use crate::output::{Form, print, print_json, warn};

/// Creates, rotates and revokes the tokens of HTTP and Redis clients.
#[derive(Args, Debug)]
pub(crate) struct TokenCommand {
    #[command(subcommand)]
    action: TokenAction,
}

#[derive(Subcommand, Debug)]
enum TokenAction {
    Create(Create),
    /// Gives a client a new token and prints it. The client keeps its rights and leases.
    ///
    /// Each node refuses the old token a few seconds after it has the changed file.
    Rotate(Listed),
    /// Removes a client from the file.
    ///
    /// Each node refuses the client, and ends its watches, a few seconds after it has the changed file.
    Revoke(Listed),
}

/// Creates a token and prints it.
///
/// The token is stored nowhere: the file of `http.tokens` holds only its hash.
///
/// Without --read, --write, --service and --administer, the token can only read the state of nodes. This is enough for monitoring.
#[derive(Args, Debug)]
#[command(
    after_help = "Example:\n  synod token create --name ci --read orders/ --write orders/ci/ --file tokens.toml >ci.token"
)]
struct Create {
    /// Name of the client in errors and logs. Each client in the file needs another one.
    #[arg(long, value_name = "NAME")]
    name: String,
    /// Allow reads of keys with this prefix; "" stands for all keys. You can repeat this option.
    #[arg(long, value_name = "PREFIX")]
    read: Vec<String>,
    /// Allow writes of keys with this prefix; "" stands for all keys. You can repeat this option.
    #[arg(long, value_name = "PREFIX")]
    write: Vec<String>,
    /// Allow changes of members and leader, backups and snapshots.
    #[arg(long)]
    administer: bool,
    /// Allow `synod sidecar` for exactly this service of the mesh.
    #[arg(long, value_name = "NAME", conflicts_with = "group")]
    service: Option<String>,
    /// Grant the rights for this group, or for every group with '*'. Default: the cluster's first map.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Append the client to this file, the nodes' `http.tokens`. Without it, the command prints the lines to add.
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

/// A client of a file.
#[derive(Args, Debug)]
struct Listed {
    /// Name of the client.
    #[arg(long, value_name = "NAME")]
    name: String,
    /// The nodes' `http.tokens` or `redis.tokens`. Copy it to every node afterwards.
    #[arg(long, value_name = "FILE")]
    file: PathBuf,
}

/// A new token as programs see it.
#[derive(Serialize)]
struct Created<'a> {
    name: &'a str,
    token: &'a str,
    lines: &'a str,
}

impl TokenCommand {
    /// Does it.
    ///
    /// # Errors
    /// The sentence says what was refused or failed.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        match self.action {
            TokenAction::Create(create) => create.run(form),
            TokenAction::Rotate(client) => client.rotate(form),
            TokenAction::Revoke(client) => client.revoke(form),
        }
    }
}

impl Create {
    fn run(self, form: Form) -> Result<(), Failure> {
        self.service.as_deref().map(check_service_name).transpose().map_err(Failure::new)?;
        let token = new_token()?;
        let file = self.file.clone();
        let client = self.client(&token);
        let name = client.name.clone();
        let lines = toml::to_string(&Clients { clients: vec![client] });
        let lines = lines.map_err(|error| Failure::new(format!("cannot write the client down: {error}")))?;
        let wrong = |reason: String| Failure::new(format!("no such client can be: {reason}"));
        Clients::parse(&lines).map_err(wrong)?;
        if let Some(path) = &file {
            TokenFile::open_or_create(path)?.add(&lines)?;
        }
        match (form, file) {
            (Form::Programs, _) => print_json(&Created { name: &name, token: &token, lines: &lines }),
            (Form::People, Some(_)) => print(format!("{token}\n")),
            (Form::People, None) => print(format!(
                "{token}\n\nKeep it: it is not shown again. Add these lines to the file that the nodes have as http.tokens:\n\n{lines}"
            )),
        }
    }

    fn client(self, token: &str) -> Client {
        let hash = Some(token_hash(token));
        let Self { name, read, write, administer, service, group, .. } = self;
        match group {
            None => {
                Client { name, token_sha256: hash, read, write, administer, service, ..Client::default() }
            }
            Some(group) => {
                let groups = BTreeMap::from([(group, Rights { read, write, administer })]);
                Client { name, token_sha256: hash, groups, ..Client::default() }
            }
        }
    }
}

impl Listed {
    fn rotate(&self, form: Form) -> Result<(), Failure> {
        let token = new_token()?;
        TokenFile::open(&self.file)?.replace_hash(&self.name, &token_hash(&token))?;
        match form {
            Form::People => print(format!("{token}\n")),
            Form::Programs => print_json(&serde_json::json!({ "name": self.name, "token": token })),
        }
    }

    fn revoke(&self, form: Form) -> Result<(), Failure> {
        let left = TokenFile::open(&self.file)?.remove(&self.name)?;
        let file = self.file.display();
        if left == 0 {
            warn(&format!(
                "{file} lists no client now, so nodes refuse all clients: add one with `synod token create`"
            ));
        }
        match form {
            Form::People => print(format!("revoked {}: give every node this {file}\n", self.name)),
            Form::Programs => print_json(&serde_json::json!({ "name": self.name, "clients": left })),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    fn create(name: &str, file: &Path) -> Result<(), Failure> {
        let (read, write) = (vec!["orders/".to_owned()], vec!["orders/ci/".to_owned()]);
        let file = Some(file.to_owned());
        Create { name: name.to_owned(), read, write, administer: false, service: None, group: None, file }
            .run(Form::Programs)
    }

    #[test]
    fn a_client_is_added_to_the_file_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("tokens.toml");
        create("ci", &path).unwrap();
        // Edited by hand.
        let text = fs::read_to_string(&path).unwrap();
        fs::write(&path, text.trim_end()).unwrap();
        create("other", &path).unwrap();
        let refused = create("ci", &path).unwrap_err().to_string();
        assert!(refused.contains("a name of its own"), "{refused}");
        let clients = Clients::parse(&fs::read_to_string(&path).unwrap()).unwrap().clients;
        let names: Vec<_> = clients.iter().map(|client| client.name.as_str()).collect();
        assert_eq!(names, ["ci", "other"]);
        assert_eq!(
            (&clients[0].read[..], &clients[0].write[..]),
            (&["orders/".to_owned()][..], &["orders/ci/".to_owned()][..])
        );
    }

    #[test]
    fn rights_in_a_group_stand_under_its_name() {
        let create = Create {
            name: "a".to_owned(),
            read: vec![String::new()],
            write: Vec::new(),
            administer: true,
            service: None,
            group: Some("billing".to_owned()),
            file: None,
        };
        let client = create.client("synod_a");
        let lines = toml::to_string(&Clients { clients: vec![client.clone()] }).unwrap();
        assert_eq!(Clients::parse(&lines).unwrap().clients, std::slice::from_ref(&client));
        assert!(client.read.is_empty() && !client.administer && client.groups["billing"].administer);
    }
}
