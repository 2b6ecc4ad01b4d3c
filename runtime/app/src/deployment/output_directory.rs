//! The directory of a deployment: a folder for each machine, and the files for the operator and the load balancer.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use synod::transport::AUTHORITY_FILE;

use super::credentials::{self, CertificateIssuer, OPERATOR_TOKEN_FILE, TOKENS_FILE};
use super::files;
use super::inventory::{AUTHORITY, DeployedMachine, Inventory};
use crate::cli::failure::Failure;
use crate::cli::processes::quoted;

pub(super) const VARIABLES_FILE: &str = "operator.env";
const INVENTORY_FILE: &str = "machines.toml";

/// No other call changes it meanwhile.
pub(super) struct OutputDirectory {
    /// Absolute.
    root: PathBuf,
    _lock: File,
}

impl OutputDirectory {
    /// Begins a deployment in a directory that is absent or empty.
    pub(super) fn create(path: &Path, program: &str) -> Result<Self, Failure> {
        create_private_folder(path)?;
        let directory = Self::lock(path)?;
        let refusal = |reason: &str| Failure::new(format!("{}: {reason}", path.display()));
        if path.join(INVENTORY_FILE).exists() {
            return Err(refusal(
                "it has a deployment already: use --add for further machines, or another --out for a new cluster",
            ));
        }
        if fs::read_dir(path).map_err(|error| Failure::at(path, "read it", error))?.next().is_some() {
            return Err(refusal("it is not empty: give another --out"));
        }
        files::create(&path.join(".gitignore"), "# This directory holds keys and tokens.\n*\n")?;
        credentials::create(path, program)?;
        Ok(directory)
    }

    pub(super) fn open(path: &Path, program: &str) -> Result<(Self, Inventory), Failure> {
        let file = path.join(INVENTORY_FILE);
        if file.try_exists().is_ok_and(|exists| !exists) {
            let advice = "give --out the directory that the first `deploy` wrote";
            return Err(Failure::new(format!("{}: it has no deployment: {advice}", path.display())));
        }
        let directory = Self::lock(path)?;
        let unusable = |reason: &str| Failure::at(&file, "use it", reason.replace('\n', " "));
        let table = files::read(&file)?.parse::<toml::Table>().map_err(|error| unusable(error.message()))?;
        let inventory =
            toml::Value::Table(table).try_into::<Inventory>().map_err(|error| unusable(error.message()))?;
        if inventory.program != program {
            return Err(unusable(&format!("it belongs to the program {:?}", inventory.program)));
        }
        for machine in &inventory.machines {
            machine.peer_name().map_err(|failure| unusable(&failure.to_string()))?;
        }
        Ok((directory, inventory))
    }

    /// Refuses a name whose folder exists, because it may hold a key.
    pub(super) fn check_unused(&self, name: &str) -> Result<(), Failure> {
        let folder = self.root.join(name);
        if folder.symlink_metadata().is_ok() {
            let reason = "exists and is not overwritten: move it away, or choose another name";
            return Err(Failure::new(format!("{} {reason}", folder.display())));
        }
        Ok(())
    }

    pub(super) fn write_machine(
        &self,
        program: &str,
        machine: &DeployedMachine,
        node_file: &str,
        issuer: &CertificateIssuer,
    ) -> Result<(), Failure> {
        let folder = self.root.join(&machine.name);
        let tokens = files::read(&self.root.join(TOKENS_FILE))?;
        create_private_folder(&folder)?;
        issuer.issue(machine)?;
        files::create(&folder.join("node.toml"), node_file)?;
        // With a link, `synod token` changes the file in all folders. Some file systems have none.
        if fs::hard_link(self.root.join(TOKENS_FILE), folder.join(TOKENS_FILE)).is_err() {
            files::create(&folder.join(TOKENS_FILE), &tokens)?;
        }
        let unit = include_str!("templates/node.service").replace("@ARGUMENTS@", &machine.arguments());
        files::create(&folder.join(format!("{program}.service")), &unit.replace("@PROGRAM@", program))?;
        let script = include_str!("templates/install.sh").replace("@NODE@", &machine.name);
        files::create(&folder.join("install.sh"), &script.replace("@PROGRAM@", program))
    }

    /// Writes the inventory, and the files that list its machines.
    pub(super) fn save(&self, inventory: &Inventory) -> Result<(), Failure> {
        let text = toml::Table::try_from(inventory).map_err(Failure::of)?;
        let heading = format!("# Each `{} deploy` writes this file again.\n", inventory.program);
        files::replace(&self.root.join(INVENTORY_FILE), &format!("{heading}{text}"))?;
        files::replace(&self.root.join(VARIABLES_FILE), &format!("{heading}{}", self.variables(inventory)))?;
        self.write_nginx_files(inventory, &heading)
    }

    fn variables(&self, inventory: &Inventory) -> String {
        let address = |it: &DeployedMachine| format!("https://{}", it.host.with_port(it.ports.http));
        format!(
            "export SYNOD_ADDR='{}'\nexport SYNOD_CA={}\nexport SYNOD_TOKEN_FILE={}\nunset SYNOD_TOKEN\n",
            inventory.machines.iter().map(address).collect::<Vec<_>>().join(","),
            quoted(&self.root.join(AUTHORITY).join(AUTHORITY_FILE)),
            quoted(&self.root.join(OPERATOR_TOKEN_FILE)),
        )
    }

    fn write_nginx_files(&self, inventory: &Inventory, heading: &str) -> Result<(), Failure> {
        let program = &inventory.program;
        let servers: String =
            inventory.public_addresses().iter().map(|it| format!("    server {it};\n")).collect();
        if servers.is_empty() {
            return Ok(());
        }
        // The program's port closes an idle connection after five seconds, so nginx has to do it first.
        let upstream = format!(
            "{heading}upstream {program} {{\n{servers}    keepalive 32;\n    keepalive_timeout 4s;\n}}\n"
        );
        files::replace(&self.root.join(format!("{program}-upstream.conf")), &upstream)?;
        let site = self.root.join(format!("{program}-site.conf"));
        if site.exists() {
            return Ok(());
        }
        files::create(&site, &include_str!("templates/site.conf").replace("@PROGRAM@", program))
    }

    fn lock(path: &Path) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::at(path, "open it", error);
        let lock = File::open(path).map_err(failed)?;
        lock.lock().map_err(failed)?;
        Ok(Self { root: path.canonicalize().map_err(failed)?, _lock: lock })
    }
}

fn create_private_folder(path: &Path) -> Result<(), Failure> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(|error| Failure::at(path, "create it", error))
}
