//! The server processes of each system, and the memory and processor time that they take. They listen only on loopback.

use std::env::current_exe;
use std::ffi::OsStr;
use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use rustix::process::Signal;
use synod_commands::processes::{Children, Place, Root, choose_http, choose_quic, last_words, prepare};

use crate::Failure;

const NODES: u16 = 3;
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Lets the servers connect to each other, and finish the work of their start.
const SETTLE_TIME: Duration = Duration::from_secs(2);
/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum System {
    Synod,
    SocketIo,
    ActixWs,
}

/// The running processes of one system. Dropping it ends them.
pub(crate) struct Servers {
    pub(crate) system: System,
    /// The ports for WebSockets.
    pub(crate) addresses: Vec<SocketAddr>,
    /// For Socket.IO, the last one is Redis.
    children: Children,
    processes: usize,
    _root: Root,
}

/// Installs the pinned packages of Socket.IO and its server into a temporary directory.
pub(crate) fn install_socket_io() -> Result<Root, Failure> {
    let root = Root::open(None, "socket-io")?;
    fs::write(root.path().join("package.json"), include_str!("../socket-io/package.json"))?;
    fs::write(root.path().join("package-lock.json"), include_str!("../socket-io/package-lock.json"))?;
    fs::write(root.path().join("server.js"), include_str!("../socket-io/server.js"))?;
    let mut npm = Command::new("npm");
    npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]);
    let status = npm.current_dir(root.path()).stdout(Stdio::null()).status();
    let status = status.map_err(|error| format!("cannot start npm: {error}"))?;
    if status.success() { Ok(root) } else { Err("npm cannot install Socket.IO".into()) }
}

impl Servers {
    /// `socket_io` is the directory of [`install_socket_io`].
    pub(crate) fn start(system: System, socket_io: &Path) -> Result<Self, Failure> {
        let (root, program) = (Root::open(None, "versus")?, current_exe()?);
        let (processes, listeners) = match system {
            System::Synod => (NODES, NODES),
            System::SocketIo => (NODES + 1, NODES),
            System::ActixWs => (1, 1),
        };
        let mut addresses = choose_http(2 * processes)?;
        let operator_addresses = addresses.split_off(processes.into());
        let mut places = Place::all(root.path(), &operator_addresses, &choose_quic(processes)?);
        places.iter_mut().zip(&addresses).for_each(|(place, address)| place.app = Some(*address));
        prepare(root.path(), &places)?;
        let redis_port = addresses[addresses.len() - 1].port().to_string();
        let mut children = Children::start(&places, Duration::ZERO, |place| {
            let address = place.app.expect("each place has got an address");
            let port = address.port().to_string();
            let mut command;
            match system {
                System::Synod => {
                    command = child_command(&program);
                    command.arg("--config").arg(place.config());
                }
                System::SocketIo if port == redis_port => {
                    command = child_command("redis-server");
                    command.args(["--bind", "127.0.0.1", "--port", &port, "--save", ""]);
                }
                System::SocketIo => {
                    command = child_command("node");
                    command.arg(socket_io.join("server.js")).args([&port, &redis_port]);
                    command.env("NODE_ENV", "production");
                }
                System::ActixWs => {
                    command = child_command(program.with_file_name("bare-broadcast"));
                    command.arg(address.to_string());
                }
            }
            command.current_dir(&place.directory);
            command
        })?;
        let deadline = Instant::now() + START_TIMEOUT;
        for (index, place) in places.iter().enumerate().rev() {
            while TcpStream::connect(addresses[index]).is_err() {
                if children.ended(index).is_some() || Instant::now() > deadline {
                    return Err(
                        format!("a server of {system:?} does not start: {}", last_words(place)).into()
                    );
                }
                sleep(Duration::from_millis(20));
            }
        }
        sleep(SETTLE_TIME);
        addresses.truncate(listeners.into());
        Ok(Self { system, addresses, children, processes: places.len(), _root: root })
    }

    pub(crate) fn signal(&self, server: usize, signal: Signal) {
        self.children.signal(server, signal);
    }

    /// The user and system time of all processes so far.
    pub(crate) fn processor_time(&self) -> Result<Duration, Failure> {
        let ticks = self.sum("stat", |text| {
            let mut fields = text.rsplit_once(')')?.1.split_whitespace().skip(11);
            Some(fields.next()?.parse::<u32>().ok()? + fields.next()?.parse::<u32>().ok()?)
        })?;
        Ok(TICK * ticks)
    }

    /// The resident memory of all processes, which excludes the kernel's buffers.
    pub(crate) fn resident_bytes(&self) -> Result<f64, Failure> {
        let kib =
            self.sum("status", |text| text.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok())?;
        Ok(f64::from(kib) * 1024.0)
    }

    fn sum(&self, file: &str, figure: fn(&str) -> Option<u32>) -> Result<u32, Failure> {
        let read = |index| {
            let path = format!("/proc/{}/{file}", self.children.pid(index));
            let text = fs::read_to_string(&path).ok();
            text.as_deref()
                .and_then(figure)
                .ok_or_else(|| format!("{path} has no figure: a server has ended").into())
        };
        (0..self.processes).map(read).sum()
    }
}

/// A command that ends with this process, also when that is killed. It inherits no variable that could change a setting or export traces.
fn child_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]).arg(program);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}
