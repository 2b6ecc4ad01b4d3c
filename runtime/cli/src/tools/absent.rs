//! Hidden commands in place of the tools, which say how to install them.

use std::ffi::OsString;

use clap::{Arg, ArgMatches, Command, value_parser};
use synod_app::App;

use crate::failure::Failure;
use crate::output::Form;

/// The last line of `synod --help`.
pub(crate) const HELP: &str = "This build has no development tools, such as `sim`, `chaos` and `bench`.";

const NAMES: [&str; 8] = ["sim", "scenario", "bench", "chaos", "check", "lab", "cache", "hash"];
/// The exit code of a missing tool (`EX_UNAVAILABLE`). 1 and 2 are verdicts of some tools.
const UNAVAILABLE: u8 = 69;

pub(super) fn add_commands(command: Command) -> Command {
    let rest = Arg::new("rest").num_args(1..).allow_hyphen_values(true).value_parser(value_parser!(OsString));
    command.subcommands(NAMES.map(|name| Command::new(name).hide(true).disable_help_flag(true).arg(&rest)))
}

pub(super) fn run(matches: &ArgMatches, _: Form) -> Result<(), Failure> {
    Err(refusal(matches.subcommand_name().unwrap_or_default()))
}

/// Refuses to start a node for `synod chaos`.
pub(crate) fn host(_: &str, _: App) -> Result<App, Failure> {
    Err(refusal("chaos"))
}

fn refusal(tool: &str) -> Failure {
    let install = "cargo install --locked --path runtime/cli";
    let sentence =
        format!("this build has no `{tool}`: run `{install}` in a checkout of synod to get the tools");
    Failure::new(sentence).with_code(UNAVAILABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tool_says_how_to_install_it_whatever_its_arguments() {
        for name in NAMES {
            for rest in [&[][..], &["--help"], &["raft", "--seeds", "0..5"], &["--for", "5", "-"]] {
                let line = ["synod", name].into_iter().chain(rest.iter().copied());
                let matches = add_commands(Command::new("synod")).try_get_matches_from(line).unwrap();
                assert_eq!(run(&matches, Form::People), Err(refusal(name)));
            }
        }
        assert_eq!(host("entities", App::new("synod")).err(), Some(refusal("chaos")));
        assert!(HELP.contains("no development tools"));
    }

    #[cfg(feature = "tools")]
    #[test]
    fn the_names_are_those_of_the_tools() {
        let tools = crate::tools::present::add_commands(Command::new("synod"));
        let names: std::collections::BTreeSet<_> = tools.get_subcommands().map(Command::get_name).collect();
        assert_eq!(names, NAMES.into());
    }
}
