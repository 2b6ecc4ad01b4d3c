//! The steps that remain for the operator, with commands that a shell takes as they are.

use std::path::{Path, PathBuf};

use serde_json::json;
use synod_commands::failure::Failure;
use synod_commands::output::{Form, print, print_json};
use synod_commands::processes::quoted;

use super::inventory::{DeployedMachine, Inventory};
use super::output_directory::VARIABLES_FILE;

/// Debian's 768 connections are enough for 383 open pages.
const FIRST_NGINX_STEPS: &str =
    ", remove its default site,\nset worker_connections and worker_rlimit_nofile to 32768 in nginx.conf";

pub(super) struct Instructions<'a> {
    inventory: &'a Inventory,
    root: PathBuf,
    /// Each is a text and its commands.
    steps: Vec<(String, Vec<String>)>,
}

impl<'a> Instructions<'a> {
    pub(super) fn new(inventory: &'a Inventory, root: &Path) -> Self {
        // Without `./`, scp would take some paths for an option or a host.
        let root = if root.starts_with(".") { root.to_owned() } else { Path::new(".").join(root) };
        Self { inventory, root, steps: Vec::new() }
    }

    pub(super) fn say(&mut self, text: String) {
        self.steps.push((text, Vec::new()));
    }

    pub(super) fn start(&mut self, machines: &[DeployedMachine]) {
        let program = &self.inventory.program;
        let binary = std::env::current_exe().map_or_else(|_| program.clone(), |path| quoted(&path));
        let mut commands = Vec::new();
        for machine in machines {
            let DeployedMachine { name, host, .. } = machine;
            let folder = self.path(name);
            if host.is_loopback() {
                commands.push(format!(
                    "{binary} --config {folder}/node.toml{} 2>{folder}/log &",
                    machine.arguments()
                ));
            } else {
                commands.push(format!("scp {binary} {}/usr/local/bin/{program}", scp_target(machine)));
                commands.push(format!("scp -rp {folder} {}", scp_target(machine)));
                commands.push(format!("ssh root@{host} sh {name}/install.sh"));
            }
        }
        let text = if self.inventory.is_local() { "Start each node:" } else { "Copy and start each node:" };
        self.steps.push((text.to_owned(), commands));
    }

    pub(super) fn copy_certificates(&mut self) {
        if self.inventory.is_local() {
            return self.say("Running nodes take them within seconds.".to_owned());
        }
        let copy = |machine: &DeployedMachine| {
            let file = self.path(&format!("{0}/{0}.pem", machine.name));
            format!("scp {file} {}/etc/{}/", scp_target(machine), self.inventory.program)
        };
        let commands = self.inventory.machines.iter().map(copy).collect();
        self.steps.push(("Copy them. The nodes need no restart:".to_owned(), commands));
    }

    pub(super) fn check(&mut self) {
        let commands = vec![format!(". {}", self.path(VARIABLES_FILE)), "synod status".to_owned()];
        self.steps.push(("Check the cluster from here:".to_owned(), commands));
    }

    /// Names these files for nginx, such as `upstream`.
    pub(super) fn balance(&mut self, files: &[&str]) {
        let addresses = self.inventory.public_addresses().join(", ");
        if addresses.is_empty() {
            return;
        }
        let path = |file: &&str| self.path(&format!("{}-{file}.conf", self.inventory.program));
        let first_steps = if files.contains(&"site") { FIRST_NGINX_STEPS } else { "" };
        let files = files.iter().map(path).collect::<Vec<_>>().join(" and ");
        self.say(format!(
            "Let a load balancer send plain HTTP to {addresses}.\n\
             For nginx, copy {files} to /etc/nginx/conf.d{first_steps}, and run `nginx -s reload`."
        ));
    }

    pub(super) fn print(&self, form: Form) -> Result<(), Failure> {
        match form {
            Form::People => {
                let paragraph = |(text, commands): &(String, Vec<String>)| {
                    format!("{text}\n{}", commands.iter().map(|it| format!("  {it}\n")).collect::<String>())
                };
                print(self.steps.iter().map(paragraph).collect::<Vec<_>>().join("\n"))
            }
            Form::Programs => {
                let steps =
                    self.steps.iter().map(|(text, commands)| json!({ "text": text, "commands": commands }));
                print_json(&json!({
                    "directory": self.root.to_string_lossy(),
                    "machines": self.inventory.machines.iter().map(|it| &it.name).collect::<Vec<_>>(),
                    "upstream": self.inventory.public_addresses(),
                    "steps": steps.collect::<Vec<_>>(),
                }))
            }
        }
    }

    fn path(&self, name: &str) -> String {
        quoted(&self.root.join(name))
    }
}

fn scp_target(machine: &DeployedMachine) -> String {
    let host = &machine.host;
    if host.is_ipv6() { format!("'root@[{host}]':") } else { format!("root@{host}:") }
}
