//! The example in the README of 815b648. That of dea9174 differs only in comments and layout.

use synod::prelude::*;

#[derive(Message, Wire, Serialize, Deserialize)] // a plain actix message that can travel
#[rtype(result = "String")]
#[wire(id = "greeter.Greet")]
struct Greet {
    name: String,
}

interface!(Greeting = "greeter" { Greet }); // all that a caller has to know

#[derive(Remote)] // the one extra line on an actor
#[remote(Greeting)]
struct Greeter;
impl Actor for Greeter {
    type Context = Context<Self>;
}
impl Handler<Greet> for Greeter {
    type Result = String;
    fn handle(&mut self, greet: Greet, _: &mut Context<Self>) -> String {
        format!("Hello, {}!", greet.name)
    }
}

#[actix::main]
pub async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let authority = Authority::create("town", Validity::days(1))?;
    let host = Node::builder("town", "host").tls(Identity::brief(&authority, "host")?).start().await?;
    host.spawn("greeter", || Greeter).await?; // supervised, found by its name

    let guest = Node::builder("town", "guest").tls(Identity::brief(&authority, "guest")?);
    let guest = guest.join([host.address().to_string()]).start().await?;
    let greeter: ActorRef<Greeting> = guest.lookup("greeter").await?;
    let greeting = greeter.ask(Greet { name: "Ada".into() }).await?; // an error says: not executed, or unknown
    assert_eq!(greeting, "Hello, Ada!");
    Ok(())
}
