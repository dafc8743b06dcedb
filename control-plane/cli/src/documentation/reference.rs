//! Generates the command-line and settings reference from the clap definitions.
//!
//! The test fails if a page is stale. With `UPDATE_DOCS=1` it rewrites the pages instead.

use std::path::Path;

use clap::{Arg, Command, CommandFactory as _};

use crate::cli::Cli;

const REGENERATE: &str = "UPDATE_DOCS=1 tests/run.sh rust reference_pages_are_current";

const CLI_INTRODUCTION: &str = "\
`sluice` is the command-line client of a Sluice cluster. Each section below is also available as `sluice COMMAND --help`.
See [operators](operators.md) for how to connect and authenticate, and [settings](settings.md) for the daemons.";

const SETTINGS_INTRODUCTION: &str = "\
These are the settings of [`sluice-control`](#sluice-control) and [`sluice-data`](#sluice-data). Each row shows the flag, the
environment variable and the key in the configuration file; `listen.http` means `http` in the table `[listen]`. The
[reference](reference.md#settings) explains precedence and units.";

#[test]
fn reference_pages_are_current() {
    for (page, expected) in [("deploy/docs/cli.md", cli_page()), ("deploy/docs/settings.md", settings_page())] {
        let path = Path::new("../..").join(page);
        if std::env::var_os("UPDATE_DOCS").is_some_and(|value| value == "1") {
            std::fs::write(&path, &expected).unwrap();
        }
        let found = std::fs::read_to_string(&path).unwrap_or_default();
        assert!(found == expected, "{page} does not match the help texts; regenerate it with `{REGENERATE}`");
    }
}

fn cli_page() -> String {
    let mut cli = Cli::command();
    cli.build();
    let index = subcommands(&cli).map(|command| {
        let name = command.get_name();
        format!("| [`{name}`](#sluice-{name}) | {} |", cell(&summary(command)))
    });
    let mut blocks = vec![CLI_INTRODUCTION.to_owned()];
    blocks.extend(table(&["Command", "Description"], index));
    blocks.push("## Global options".to_owned());
    blocks.extend(table(&["Option", "Description"], arguments(&cli).map(argument_row)));
    blocks.extend(after_help(&cli));
    for command in subcommands(&cli) {
        describe(command, "sluice", &mut blocks);
    }
    page("Command-line reference", &blocks)
}

/// Appends the section of `command` and those of its subcommands.
fn describe(command: &Command, parent: &str, blocks: &mut Vec<String>) {
    let path = format!("{parent} {}", command.get_name());
    blocks.push(format!("{} {path}", if parent == "sluice" { "##" } else { "###" }));
    let about = command.get_long_about().map_or_else(|| summary(command), ToString::to_string);
    blocks.extend(about.split("\n\n").map(|paragraph| escape(&sentence(paragraph))));
    if !command.has_subcommands() {
        let usage = command.clone().render_usage().to_string();
        blocks.push(format!("```text\n{}\n```", usage.trim_start_matches("Usage: ")));
    }
    let own = arguments(command).filter(|argument| !argument.is_global_set());
    blocks.extend(table(&["Argument", "Description"], own.map(argument_row)));
    blocks.extend(after_help(command));
    for subcommand in subcommands(command) {
        describe(subcommand, &path, blocks);
    }
}

fn argument_row(argument: &Arg) -> String {
    let short = argument.get_short().map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let mut text = description(argument);
    text.extend(default(argument).map(|default| format!(" Default: {default}.")));
    text.extend(argument.get_env().map(|name| format!(" Environment variable: `{}`.", name.display())));
    format!("| {} | {} |", cell(&format!("`{short}{argument}`")), cell(&text))
}

fn settings_page() -> String {
    let mut blocks = vec![SETTINGS_INTRODUCTION.to_owned()];
    for mut daemon in [sluice_control::Options::command(), sluice_data::Options::command()] {
        daemon.build();
        blocks.push(format!("## {}", daemon.get_name()));
        blocks.extend(table(&["Setting", "Default", "Description"], arguments(&daemon).map(setting_row)));
    }
    page("Settings reference", &blocks)
}

fn setting_row(setting: &Arg) -> String {
    let variable = setting.get_env().map(|name| name.to_string_lossy().into_owned());
    // The configuration file cannot name itself.
    let key = variable.as_deref().filter(|_| setting.get_id() != "config");
    let key = key.map(|name| name.trim_start_matches("SLUICE_").to_lowercase().replace("__", "."));
    let names = [Some(setting.to_string()), variable, key].into_iter().flatten();
    let names: Vec<_> = names.map(|name| cell(&format!("`{name}`"))).collect();
    let default = default(setting).unwrap_or_default();
    format!("| {} | {} | {} |", names.join("<br>"), cell(&default), cell(&description(setting)))
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|command| !command.is_hide_set() && command.get_name() != "help")
}

fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_builtin = |argument: &Arg| matches!(argument.get_long(), Some("help" | "version"));
    command.get_arguments().filter(move |argument| !argument.is_hide_set() && !is_builtin(argument))
}

fn summary(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

/// Returns the help of an argument, followed by its possible values and aliases.
fn description(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut text = sentence(&help);
    let values = argument.get_possible_values();
    let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| match value.get_help() {
        Some(help) => format!("`{}` ({help})", value.get_name()),
        None => format!("`{}`", value.get_name()),
    });
    let values: Vec<_> = values.collect();
    if !values.is_empty() {
        text += &format!(" Values: {}.", values.join(", "));
    }
    text.extend(argument.get_visible_aliases().into_iter().flatten().map(|alias| format!(" Alias: `--{alias}`.")));
    text
}

fn default(argument: &Arg) -> Option<String> {
    let values: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    (argument.get_action().takes_values() && !values.is_empty()).then(|| format!("`{}`", values.join(",")))
}

/// Converts the text after a command's options to Markdown blocks. Indented lines become code.
fn after_help(command: &Command) -> Vec<String> {
    let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let mut blocks = Vec::new();
    for paragraph in text.split("\n\n") {
        let (code, prose): (Vec<_>, Vec<_>) = paragraph.lines().partition(|line| line.starts_with("  "));
        if !prose.is_empty() {
            blocks.push(escape(&prose.join("\n")));
        }
        if !code.is_empty() {
            // Another test parses every `sh` block of the manual, and so checks these examples.
            let language = if paragraph.starts_with("Example") { "sh" } else { "text" };
            let lines: Vec<_> = code.iter().map(|line| &line[2..]).collect();
            blocks.push(format!("```{language}\n{}\n```", lines.join("\n")));
        }
    }
    blocks
}

fn page(title: &str, blocks: &[String]) -> String {
    format!("# {title}\n\n<!-- Generated from the help texts. To update: {REGENERATE} -->\n\n{}\n", blocks.join("\n\n"))
}

/// Formats a Markdown table, or returns `None` if there are no rows.
fn table(headings: &[&str], rows: impl Iterator<Item = String>) -> Option<String> {
    let rows: Vec<_> = rows.collect();
    let head = format!("| {} |\n|{}", headings.join(" | "), "---|".repeat(headings.len()));
    (!rows.is_empty()).then(|| format!("{head}\n{}", rows.join("\n")))
}

fn sentence(text: &str) -> String {
    format!("{}.", text.strip_suffix('.').unwrap_or(text))
}

fn cell(text: &str) -> String {
    escape(&text.split_whitespace().collect::<Vec<_>>().join(" ")).replace('|', "\\|")
}

/// Escapes Markdown syntax outside code spans.
fn escape(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => part.replace('*', "\\*").replace('<', "\\<"),
        _ => part.to_owned(),
    });
    parts.collect::<Vec<_>>().join("`")
}

#[test]
fn table_cells_escape_markdown_outside_code_spans() {
    assert_eq!(cell("from */* or\n\n<a> `*|<b>`"), "from \\*/\\* or \\<a> `*\\|<b>`");
}
