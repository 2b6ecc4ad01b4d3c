//! The directory of a deployment: a folder for each machine, and the files for the operator and the load balancer.
//!
//! A call writes its inventory under another name first, and renames it last. So the next call knows what a failed one has left.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use synod::transport::AUTHORITY_FILE;
use synod_commands::failure::Failure;
use synod_commands::processes::quoted;

use super::credentials::{self, CertificateIssuer, MONITOR_TOKEN_FILE, OPERATOR_TOKEN_FILE, TOKENS_FILE};
use super::files;
use super::inventory::{AUTHORITY, DeployedMachine, Inventory};

pub(super) const VARIABLES_FILE: &str = "operator.env";
const INVENTORY_FILE: &str = "machines.toml";
/// The inventory of an unfinished new cluster. Nothing in the directory is in use then.
const FIRST_INVENTORY_FILE: &str = "machines.toml.first";
/// The inventory of an unfinished later call.
const NEXT_INVENTORY_FILE: &str = "machines.toml.next";

/// No other call changes it meanwhile.
pub(super) struct OutputDirectory {
    /// Absolute.
    root: PathBuf,
    /// The inventory of a call that has not finished.
    pending: PathBuf,
    _lock: File,
}

impl OutputDirectory {
    /// Begins a deployment in a directory that is absent or empty, or has only what a failed call has left.
    pub(super) fn create(path: &Path, inventory: &Inventory) -> Result<Self, Failure> {
        create_private_folder(path)?;
        let directory = Self::lock(path, FIRST_INVENTORY_FILE)?;
        let refusal = |reason: &str| Failure::new(format!("{}: {reason}", path.display()));
        if path.join(INVENTORY_FILE).exists() {
            return Err(refusal(
                "it has a deployment already: use --add for further machines, or another --out for a new cluster",
            ));
        }
        match directory.unfinished(&inventory.program)? {
            Some(unfinished) => directory.remove_cluster(&unfinished)?,
            None if files::is_empty(path)? => {}
            None => return Err(refusal("it is not empty: give another --out")),
        }
        directory.begin(inventory)?;
        files::replace(&path.join(".gitignore"), "# This directory holds keys and tokens.\n*\n")?;
        credentials::create(path, &inventory.program)?;
        Ok(directory)
    }

    pub(super) fn open(path: &Path, program: &str) -> Result<(Self, Inventory), Failure> {
        let file = path.join(INVENTORY_FILE);
        if file.try_exists().is_ok_and(|exists| !exists) {
            let advice = "give --out the directory that the first `deploy` wrote";
            return Err(Failure::new(format!("{}: it has no deployment: {advice}", path.display())));
        }
        let directory = Self::lock(path, NEXT_INVENTORY_FILE)?;
        Ok((directory, read_inventory(&file, program)?))
    }

    /// Removes the folders that a failed call has left for these new machines. Refuses any other, because its key may be in use.
    pub(super) fn make_room(&self, program: &str, new: &[DeployedMachine]) -> Result<(), Failure> {
        let unfinished = self.unfinished(program)?.map(|it| it.machines).unwrap_or_default();
        for DeployedMachine { name, .. } in new {
            let folder = self.root.join(name);
            if unfinished.iter().any(|it| it.name == *name) {
                files::remove(&folder)?;
            } else if folder.symlink_metadata().is_ok() {
                let reason = "exists and is not overwritten: move it away, or choose another name";
                return Err(Failure::new(format!("{} {reason}", folder.display())));
            }
        }
        Ok(())
    }

    /// Records the inventory that this call wants, before it writes the folders.
    pub(super) fn begin(&self, inventory: &Inventory) -> Result<(), Failure> {
        let text = toml::Table::try_from(inventory).map_err(Failure::of)?;
        files::replace(&self.pending, &format!("{}{text}", heading(inventory)))
    }

    /// Makes the inventory of [`OutputDirectory::begin`] that of the deployment.
    pub(super) fn commit(self) -> Result<(), Failure> {
        let file = self.root.join(INVENTORY_FILE);
        fs::rename(&self.pending, &file).map_err(|error| Failure::at(&file, "write it", error))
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

    /// Writes the files that list the inventory's machines.
    pub(super) fn write_lists(&self, inventory: &Inventory) -> Result<(), Failure> {
        let heading = heading(inventory);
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
        let addresses = inventory.public_addresses();
        if addresses.is_empty() {
            return Ok(());
        }
        let servers = |options: &str| -> String {
            addresses.iter().map(|address| format!("    server {address} {options};\n")).collect()
        };
        let upstream = include_str!("templates/upstream.conf")
            .replace("@PROGRAM@", program)
            .replace("@SERVERS@\n", &servers("max_fails=3 fail_timeout=5s"))
            .replace("@BACKUPS@\n", &servers("backup max_fails=0"));
        let upstream = format!("{heading}{upstream}");
        files::replace(&self.root.join(format!("{program}-upstream.conf")), &upstream)?;
        let site = self.root.join(format!("{program}-site.conf"));
        if site.exists() {
            return Ok(());
        }
        files::create(&site, &include_str!("templates/site.conf").replace("@PROGRAM@", program))
    }

    /// The inventory of the last call, if that has failed.
    fn unfinished(&self, program: &str) -> Result<Option<Inventory>, Failure> {
        self.pending.exists().then(|| read_inventory(&self.pending, program)).transpose()
    }

    /// Removes the keys and tokens of an unfinished new cluster.
    fn remove_cluster(&self, unfinished: &Inventory) -> Result<(), Failure> {
        let shared = [AUTHORITY, TOKENS_FILE, OPERATOR_TOKEN_FILE, MONITOR_TOKEN_FILE];
        let mut names = unfinished.machines.iter().map(|it| it.name.as_str()).chain(shared);
        names.try_for_each(|name| files::remove(&self.root.join(name)))
    }

    fn lock(path: &Path, pending: &str) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::at(path, "open it", error);
        let lock = File::open(path).map_err(failed)?;
        lock.lock().map_err(failed)?;
        let root = path.canonicalize().map_err(failed)?;
        Ok(Self { pending: root.join(pending), root, _lock: lock })
    }
}

fn read_inventory(file: &Path, program: &str) -> Result<Inventory, Failure> {
    let unusable = |reason: &str| Failure::at(file, "use it", reason.replace('\n', " "));
    let table = files::read(file)?.parse::<toml::Table>().map_err(|error| unusable(error.message()))?;
    let inventory =
        toml::Value::Table(table).try_into::<Inventory>().map_err(|error| unusable(error.message()))?;
    if inventory.program != program {
        return Err(unusable(&format!("it belongs to the program {:?}", inventory.program)));
    }
    for machine in &inventory.machines {
        machine.peer_name().map_err(|failure| unusable(&failure.to_string()))?;
    }
    Ok(inventory)
}

fn heading(inventory: &Inventory) -> String {
    format!("# Each `{} deploy` writes this file again.\n", inventory.program)
}

fn create_private_folder(path: &Path) -> Result<(), Failure> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(|error| Failure::at(path, "create it", error))
}
