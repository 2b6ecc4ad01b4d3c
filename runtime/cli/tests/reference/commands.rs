//! Generates the page of commands from `--help`.

use std::process::Command;

use synod_testkit::run;

use super::repository::assert_generated;

const HEAD: &str = "# Commands

This is the `--help` of every command. A subcommand omits the options that stand at its parent. [Errors](errors.md) has the exit codes.
";

#[test]
fn the_page_has_the_help_of_every_command() {
    assert_generated("docs/reference/commands.md", &format!("{HEAD}{}", section(&["synod"], &[])));
}

/// The text for a command and all its subcommands.
fn section(words: &[&str], inherited: &[String]) -> String {
    let help =
        run(Command::new(env!("CARGO_BIN_EXE_synod")).args(&words[1..]).arg("--help").env_clear()).success();
    let (description, rest) = help.split_once("Usage: ").unwrap();
    let (usage, rest) = rest.split_once("\n\n").unwrap();
    let Lists { subcommands, arguments, notes } = Lists::parse(rest);
    let (level, name) = ("#".repeat(words.len().max(2)), words.join(" "));
    let mut text =
        format!("\n{level} {name}\n\n{}```text\nUsage: {usage}\n{notes}```\n", escape(description));
    let is_own = |it: &&String| !inherited.contains(it) && !it.contains("--help`");
    let rows: String = arguments.iter().filter(is_own).map(|it| format!("- {it}\n")).collect();
    if !rows.is_empty() {
        text += &format!("\n{rows}");
    }
    let inherited = [inherited, &arguments].concat();
    for subcommand in subcommands.into_iter().filter(|it| *it != "help") {
        text += &section(&[words, &[subcommand]].concat(), &inherited);
    }
    text
}

/// What follows the usage in a help text.
#[derive(Default)]
struct Lists<'a> {
    subcommands: Vec<&'a str>,
    /// One line of Markdown for each argument and option.
    arguments: Vec<String>,
    notes: String,
}

impl<'a> Lists<'a> {
    /// clap indents the name of an argument by less than this, and its further lines by at least this.
    const CONTINUATION: usize = 10;

    fn parse(help: &'a str) -> Self {
        let (mut lists, mut heading) = (Self::default(), "");
        for line in help.lines().filter(|it| !it.trim().is_empty()) {
            let (text, indent) = (line.trim(), line.len() - line.trim_start().len());
            if indent == 0 {
                heading = text;
            }
            let (name, description) = text.split_once("  ").unwrap_or((text, ""));
            match (heading, indent) {
                ("Commands:" | "Arguments:" | "Options:", 0) => {}
                ("Commands:", _) => lists.subcommands.push(name),
                ("Arguments:" | "Options:", Self::CONTINUATION..) => {
                    let argument = lists.arguments.last_mut().unwrap();
                    let gap =
                        if text == "Possible values:" || argument.contains("<br>") { "<br>" } else { " " };
                    *argument += &format!("{gap}{}", escape(text));
                }
                ("Arguments:" | "Options:", _) => {
                    lists
                        .arguments
                        .push(format!("`{name}`: {}", escape(description.trim())).trim_end().to_owned());
                }
                (_, 0) => lists.notes += &format!("\n{line}\n"),
                _ => lists.notes += &format!("{line}\n"),
            }
        }
        lists
    }
}

/// Escapes what Markdown would take for a tag or for emphasis, outside code spans.
fn escape(text: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(String::from).collect();
    for prose in parts.iter_mut().step_by(2) {
        *prose = prose.replace('<', "\\<").replace('*', "\\*");
    }
    parts.join("`")
}
