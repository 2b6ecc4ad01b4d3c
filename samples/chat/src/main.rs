//! Runs the chat. The program is a library, so that its tests can start it in a simulation.

fn main() -> std::process::ExitCode {
    chat::app().run()
}
