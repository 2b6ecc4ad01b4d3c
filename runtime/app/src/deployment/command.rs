//! The options of `deploy`, and the order of its steps. All input is checked before a file is written.

use std::path::PathBuf;

use clap::{Args, value_parser};
use synod_commands::failure::Failure;
use synod_commands::output::Form;

use super::credentials::{AUTHORITY_DAYS, CertificateIssuer};
use super::files;
use super::instructions::Instructions;
use super::inventory::{DeployedMachine, Inventory, MachinePorts, founders_among, parse_machine};
use super::node_file::{self, PROBE_PATH};
use super::output_directory::OutputDirectory;
use crate::development::{GATEWAY_OFFSET, check_name};
use crate::ip_network::Network;
use crate::microservice::{GATEWAY_LISTEN_KEY, Microservice};

const OF_NEW_MACHINES: [&str; 8] =
    ["machines", "add", "service", "settings", "trusted_proxies", "port", "http_port", "quic_port"];
const NO_BACKUPS: &str = "These settings have no place for backups, so the cluster takes none.\n\
    Set `backup.directory` in the node.toml of each voter, for example to \"s3://BUCKET/PREFIX\".";
const NO_PROXIES: &str = "Without --trusted-proxies, the nodes count all anonymous clients of a load balancer as one.\n\
    Add its address to `listen.trusted_proxies` in each node.toml, if it sets X-Forwarded-For as these files for nginx do.";

/// Writes a folder for each machine of a cluster: settings, certificate, tokens and a unit for systemd.
///
/// It contacts no machine, and never overwrites a key. It prints the commands that copy and start the nodes.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  deploy node-1=10.0.0.1 node-2=10.0.0.2 node-3=10.0.0.3 --trusted-proxies 10.0.0.9
  deploy --add node-4=10.0.0.4
  deploy --renew")]
pub(crate) struct DeployCommand {
    /// The name of each node, and the IP address or DNS name of its machine. For a trial, all may have 127.0.0.1.
    #[arg(value_name = "NAME=ADDRESS", required_unless_present_any = ["renew", "remove"])]
    machines: Vec<String>,
    /// Directory of the deployment. Keep it: later calls need its keys.
    #[arg(long, value_name = "DIR", default_value = "deployment")]
    out: PathBuf,
    /// Add the machines to an existing deployment. By default, they get the ports and settings of the last one.
    #[arg(long)]
    add: bool,
    /// Give all machines new certificates for their keys, also if the old ones have expired.
    #[arg(long, conflicts_with_all = OF_NEW_MACHINES)]
    renew: bool,
    /// Take a machine off the lists of the operator and the load balancer, after it has left the cluster.
    #[arg(long, value_name = "NAME", conflicts_with_all = OF_NEW_MACHINES, conflicts_with_all = ["renew", "days"])]
    remove: Option<String>,
    /// The service that these machines run. Default: the whole program.
    #[arg(long, value_name = "NAME")]
    pub(crate) service: Option<String>,
    /// TOML to add to the file of each of these nodes, such as the sections `[app]` and `[backup]`.
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
    /// The addresses or networks of your load balancers, such as nginx. The nodes take a client's address from their X-Forwarded-For.
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',')]
    trusted_proxies: Vec<Network>,
    /// TCP port of the program's routes. A gateway beside them takes this port plus 1000. Default 8000.
    #[arg(long, value_parser = value_parser!(u16).range(1024..))]
    port: Option<u16>,
    /// TCP port of the HTTP API and the dashboard. Default 8080.
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1024..))]
    http_port: Option<u16>,
    /// UDP port for the other nodes. Default 7400.
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1024..))]
    quic_port: Option<u16>,
    /// Days for which the certificates are valid. Maximum 3650.
    #[arg(long, default_value_t = 365, value_parser = value_parser!(u32).range(1..=i64::from(AUTHORITY_DAYS)))]
    days: u32,
}

impl DeployCommand {
    /// New machines run `service`, which may be the whole program.
    pub(crate) fn run(&self, program: &str, service: &Microservice, form: Form) -> Result<(), Failure> {
        check_name(program, "a cluster")?;
        check_name(service.app.name, "a service")?;
        match &self.remove {
            Some(name) => self.remove_machine(program, name, form),
            None if self.renew => self.renew_certificates(program, form),
            None if self.add => self.add_machines(program, service, form),
            None => self.create_cluster(program, service, form),
        }
    }

    fn create_cluster(&self, program: &str, service: &Microservice, form: Form) -> Result<(), Failure> {
        let mut inventory = Inventory {
            program: program.to_owned(),
            founders: Vec::new(),
            trusted_proxies: Vec::new(),
            machines: Vec::new(),
        };
        let node_files = self.plan(&mut inventory, service)?;
        if inventory.founders.len() == 2 {
            return Err(Failure::new(
                "a cluster of two machines stops when either fails: give three, or one for a trial",
            ));
        }
        let directory = OutputDirectory::create(&self.out, &inventory)?;
        let instructions = self.write(&directory, &inventory, &node_files, service)?;
        finish(directory, &inventory, &instructions, form)
    }

    fn add_machines(&self, program: &str, service: &Microservice, form: Form) -> Result<(), Failure> {
        let (directory, mut inventory) = OutputDirectory::open(&self.out, program)?;
        let node_files = self.plan(&mut inventory, service)?;
        let mut instructions = self.write(&directory, &inventory, &node_files, service)?;
        if let [founder] = &inventory.founders[..] {
            instructions.say(format!(
                "{founder} founded the cluster alone. Give two more nodes a vote with `synod member add NAME`.\n\
                 Also add them to `join` in the file of {founder}, or it founds a second cluster when it loses its disk."
            ));
        }
        finish(directory, &inventory, &instructions, form)
    }

    fn renew_certificates(&self, program: &str, form: Form) -> Result<(), Failure> {
        let (directory, inventory) = OutputDirectory::open(&self.out, program)?;
        let issuer = CertificateIssuer::load(&self.out, self.days)?;
        issuer.renew(&inventory.machines)?;
        directory.begin(&inventory)?;
        let mut instructions = Instructions::new(&inventory, &self.out);
        instructions.say(format!("The new certificates are valid until {}.", issuer.expiry()));
        instructions.copy_certificates();
        instructions.check();
        finish(directory, &inventory, &instructions, form)
    }

    fn remove_machine(&self, program: &str, name: &str, form: Form) -> Result<(), Failure> {
        let (directory, mut inventory) = OutputDirectory::open(&self.out, program)?;
        inventory.remove(name)?;
        directory.begin(&inventory)?;
        let mut instructions = Instructions::new(&inventory, &self.out);
        instructions.say(format!("{name} is off the lists, and its folder stays. If it is still a member, run `synod nodes drain {name}`."));
        instructions.check();
        instructions.balance(&["upstream"]);
        finish(directory, &inventory, &instructions, form)
    }

    /// Appends the new machines to the inventory, and gives the node's file of each.
    fn plan(&self, inventory: &mut Inventory, service: &Microservice) -> Result<Vec<String>, Failure> {
        let given = self.machines.iter().map(|text| parse_machine(text)).collect::<Result<Vec<_>, _>>()?;
        let founders = founders_among(given.iter().map(|(name, _)| name.clone()).collect());
        if !self.add {
            inventory.founders.clone_from(&founders);
        }
        if !self.trusted_proxies.is_empty() {
            inventory.trusted_proxies.clone_from(&self.trusted_proxies);
        }
        let earlier = inventory.machines.iter().rfind(|it| it.service == self.service);
        let ports = self.ports(earlier.or(inventory.machines.last()), service)?;
        let pool_founders = earlier.map_or(founders, |it| it.pool_founders.clone());
        let settings = match &self.settings {
            Some(path) => files::read(path)?,
            None => earlier.map(|it| it.settings.clone()).unwrap_or_default(),
        };
        // Of several services, only a gateway takes requests from outside.
        let is_public = node_file::has_gateway(service) || (self.service.is_none() && service.has_port());
        let known = inventory.machines.len();
        for (name, host) in given {
            inventory.add(DeployedMachine {
                name,
                host,
                ports,
                service: self.service.clone(),
                is_public,
                pool_founders: pool_founders.clone(),
                settings: settings.clone(),
            })?;
        }
        inventory.machines[known..]
            .iter()
            .map(|machine| node_file::text(inventory, machine, service))
            .collect()
    }

    fn ports(
        &self,
        earlier: Option<&DeployedMachine>,
        service: &Microservice,
    ) -> Result<MachinePorts, Failure> {
        let usual = earlier.map_or(MachinePorts::DEFAULT, |it| it.ports);
        let app = self.port.unwrap_or(usual.app);
        let has_both = service.app.has_gateway && service.listen_key != Some(GATEWAY_LISTEN_KEY);
        let too_high = || {
            Failure::new(format!(
                "--port: the gateway needs the port {app} + {GATEWAY_OFFSET}, so give a lower one"
            ))
        };
        Ok(MachinePorts {
            quic: self.quic_port.unwrap_or(usual.quic),
            http: self.http_port.unwrap_or(usual.http),
            app,
            gateway: has_both.then(|| app.checked_add(GATEWAY_OFFSET).ok_or_else(too_high)).transpose()?,
        })
    }

    /// Writes the folders of the inventory's last machines, one for each of `node_files`.
    fn write<'a>(
        &self,
        directory: &OutputDirectory,
        inventory: &'a Inventory,
        node_files: &[String],
        service: &Microservice,
    ) -> Result<Instructions<'a>, Failure> {
        let (earlier, new) = inventory.machines.split_at(inventory.machines.len() - node_files.len());
        let issuer = CertificateIssuer::load(&self.out, self.days)?;
        directory.make_room(&inventory.program, new)?;
        directory.begin(inventory)?;
        for (machine, node_file) in new.iter().zip(node_files) {
            directory.write_machine(&inventory.program, machine, node_file, &issuer)?;
        }

        let mut instructions = Instructions::new(inventory, &self.out);
        instructions.say(format!(
            "Wrote {} to {}. Keep that directory, and keep it secret.\nRun `deploy --renew` before {}.",
            new.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(", "),
            self.out.display(),
            issuer.expiry(),
        ));
        instructions.start(new);
        instructions.check();
        if new.iter().any(|it| it.is_public) {
            let has_site = earlier.iter().any(|it| it.is_public);
            instructions.balance(if has_site { &["upstream"] } else { &["upstream", "site"] });
            let port = if node_file::has_probe(service) { "the same port" } else { "the HTTP API, by HTTPS" };
            instructions
                .say(format!("A load balancer can probe GET {PROBE_PATH} on {port}, without a token."));
            if inventory.trusted_proxies.is_empty() && !inventory.is_local() {
                instructions.say(NO_PROXIES.to_owned());
            }
        }
        if !inventory.machines.iter().any(node_file::has_backups) {
            instructions.say(NO_BACKUPS.to_owned());
        }
        Ok(instructions)
    }
}

/// The call counts only once the operator has its steps. Until then, it can be repeated.
fn finish(
    directory: OutputDirectory,
    inventory: &Inventory,
    instructions: &Instructions<'_>,
    form: Form,
) -> Result<(), Failure> {
    directory.write_lists(inventory)?;
    let printed = instructions.print(form);
    // A reader such as `head` has taken what it wanted.
    if printed.is_ok() || printed == Err(Failure::reader_gone()) {
        directory.commit()?;
    }
    printed
}
