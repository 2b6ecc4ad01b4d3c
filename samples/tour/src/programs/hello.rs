//! One actor, two processes: the second one looks the actor up by name, over QUIC with mutual TLS, and asks it.
//!
//! ```sh
//! cargo run -p synod-samples -- hello
//! cargo run -p synod-samples -- hello --sim --seed 7
//! ```

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use synod::prelude::*;
use synod::transport::{AUTHORITY_FILE, Role};
use synod_samples::{Mode, run};

#[derive(Default)]
struct Greeter {
    guests: u64,
}

// Other nodes can call each public method. The attribute writes the client `GreeterRef`, the interface `GreeterApi` and the
// message `GreeterGreet`.
#[actor("greeter", derive(Clone))]
impl Greeter {
    pub(crate) fn greet(&mut self, name: String) -> String {
        self.guests += 1;
        format!("Hello, {name}! You are guest number {}.", self.guests)
    }
}

const HOST: &str = "host";
const GUEST: &str = "guest";
const EXPECTED: &str = "Hello, guest! You are guest number 1.";

pub(crate) fn main(arguments: &[String]) -> Result<(), Box<dyn Error>> {
    // The second process is this program again, told where the first one listens and where its own credential lies.
    match arguments {
        [word, address, directory] if word == "visit" => visit(address, Path::new(directory)),
        _ => run(arguments, &[HOST, GUEST], hello),
    }
}

async fn hello(mode: Mode) -> Result<(), Box<dyn Error>> {
    match mode {
        Mode::Real => two_processes().await,
        Mode::Simulated(simulation) => two_nodes(&simulation).await,
    }
}

/// The first process: hosts the actor, and lets a second process visit it.
async fn two_processes() -> Result<(), Box<dyn Error>> {
    // An authority that lives as long as this program. A real cluster keeps one: `synod ca init`, `synod ca issue`.
    let authority = Authority::create("hello", Validity::days(1))?;
    let node = Node::builder("hello", HOST).tls(Identity::brief(&authority, HOST)?).start().await?;
    node.spawn("greeter", Greeter::default).await?;

    // The guest's credential goes through files, as it would between machines.
    let directory = tempfile::tempdir()?;
    let guest = PeerName::new(GUEST).ok_or("the guest's name is no name")?;
    authority.issue(&guest, Role::Member, Validity::days(1))?.save(directory.path())?;
    println!("process {} hosts the actor `greeter` at {}", std::process::id(), node.address());
    let mut visit = Command::new(std::env::current_exe()?);
    visit.args(["hello", "visit"]).arg(node.address().to_string()).arg(directory.path());
    let mut guest = visit.spawn()?;
    // The node's work goes on meanwhile: its network and its actors have threads of their own.
    let status = guest.wait()?;
    node.shutdown(Duration::from_secs(1)).await;
    if status.success() { Ok(()) } else { Err(format!("the second process failed: {status}").into()) }
}

/// The second process: a node of its own, that knows one address.
fn visit(address: &str, directory: &Path) -> Result<(), Box<dyn Error>> {
    System::new().block_on(async {
        let file = |name: &str| directory.join(name);
        let identity = Identity::load(
            &file(&format!("{GUEST}.pem")),
            &file(&format!("{GUEST}-key.pem")),
            &file(AUTHORITY_FILE),
        )?;
        let builder = Node::builder("hello", GUEST).tls(identity);
        let node = builder.join([address]).start().await?;
        let greeting = ask_for_greeting(&node).await?;
        println!("process {} was told: {greeting}", std::process::id());
        node.shutdown(Duration::from_secs(1)).await;
        Ok(())
    })
}

/// The same two nodes in virtual time: only what the builder is given differs.
async fn two_nodes(simulation: &Simulation) -> Result<(), Box<dyn Error>> {
    let [host, guest] = simulation.names() else { return Err("two nodes were announced".into()) };
    let node = Node::builder("hello", HOST).env(simulation.boot(host)).start().await?;
    node.spawn("greeter", Greeter::default).await?;
    let builder = Node::builder("hello", GUEST).env(simulation.boot(guest));
    let visitor = builder.join([node.address().to_string()]).start().await?;
    println!("the guest was told: {}", ask_for_greeting(&visitor).await?);
    Ok(())
}

async fn ask_for_greeting(node: &Node) -> Result<String, Box<dyn Error>> {
    let greeter = GreeterRef::from(node.lookup("greeter").await?);
    // An ask that fails says why, and whether the message may have taken effect all the same.
    let greeting = greeter.greet(node.name().as_str()).await?;
    // Each request goes to an actor with this name that can be reached, on whichever node it is.
    let greeter = node.named::<GreeterApi>("greeter");
    greeter.ask(GreeterGreet { name: node.name().to_string() }).await?;
    if greeting == EXPECTED { Ok(greeting) } else { Err(format!("not what was expected: {greeting}").into()) }
}
