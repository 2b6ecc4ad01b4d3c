//! A PostgreSQL server of a test's own, which listens on a socket in a temporary folder.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::polling::until;
use crate::process::Process;

/// PostgreSQL does not run as root.
const NOBODY: u32 = 65_534;

/// The folder with the data and the socket of a server. Its user is `shop`.
pub struct PostgresFolder<'a>(&'a Path);

/// Dropping it stops the server as a crash does.
pub struct PostgresServer(Process);

impl<'a> PostgresFolder<'a> {
    /// Creates a database in an empty folder.
    pub fn create(path: &'a Path) -> Self {
        if path.metadata().unwrap().uid() == 0 {
            chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
        }
        let arguments = ["-D", "data", "-U", "shop", "-A", "trust", "-N", "--no-locale", "-E", "UTF8"];
        let created = Self(path).program("initdb").args(arguments).output();
        assert!(created.as_ref().is_ok_and(|it| it.status.success()), "initdb: {created:?}");
        Self(path)
    }

    /// Waits until the server answers.
    pub fn start(&self) -> PostgresServer {
        let mut server = self.program("postgres");
        server.args(["-D", "data", "-c", "listen_addresses=", "-p", "5432", "-k"]).arg(self.0);
        let server = PostgresServer(Process::spawn(&mut server));
        until("PostgreSQL is ready", || self.sql("SELECT 1"));
        server
    }

    /// What `psql` prints. `None` if it fails.
    pub fn sql(&self, text: &str) -> Option<String> {
        let output = self.program("psql").args(["-XAt", "-c", text, &self.address()]).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap().trim().to_owned())
    }

    /// For a client.
    pub fn address(&self) -> String {
        format!("host={} port=5432 user=shop dbname=postgres", self.0.display())
    }

    /// A program from Debian's folder, or else from `PATH`. It runs as the owner of the folder.
    fn program(&self, name: &str) -> Command {
        let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let bin = versions.map(|it| it.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max();
        let (mut command, owner) =
            (Command::new(bin.unwrap_or_default().join(name)), self.0.metadata().unwrap());
        command.current_dir(self.0).uid(owner.uid()).gid(owner.gid()).stdin(Stdio::null());
        command
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        self.0.signal(Signal::QUIT);
        self.0.wait();
    }
}
