//! Tests that the manual matches the programs: its command lines parse, and it lists every setting and metric.

mod deployment;
mod reference;

use std::{collections::BTreeSet, path::PathBuf};

use clap::{Command, CommandFactory as _};
use sluice_telemetry::{
    bound,
    metric::{COUNTERS, GAUGES, HISTOGRAMS},
};

use crate::cli::Cli;

const METRICS: &str = "deploy/docs/metrics.md";
const MONITORING: &str = "deploy/docs/monitoring.md";

#[test]
fn every_command_line_that_is_shown_is_taken() {
    let mut seen = 0;
    for document in documents() {
        for line in shell_lines(&read(&document)) {
            for words in commands(&line) {
                let Some(program) = program(&words) else { continue };
                seen += 1;
                if let Err(refused) = program.try_get_matches_from(&words) {
                    assert!(!refused.use_stderr(), "{document}: {line}\n{refused}");
                }
            }
        }
    }
    assert!(seen > 30, "only {seen} commands were found");
}

#[test]
fn a_variable_of_the_operators_means_nothing_else_to_a_daemon() {
    fn variables(command: &Command, found: &mut BTreeSet<String>) {
        let read = command.get_arguments().filter_map(|flag| Some(flag.get_env()?.to_string_lossy().into_owned()));
        found.extend(read);
        command.get_subcommands().for_each(|below| variables(below, found));
    }
    let (mut operators, mut daemons) = (BTreeSet::new(), BTreeSet::new());
    variables(&Cli::command(), &mut operators);
    variables(&sluice_control::Options::command(), &mut daemons);
    variables(&sluice_data::Options::command(), &mut daemons);
    let shared: Vec<_> = operators.intersection(&daemons).map(String::as_str).collect();
    assert_eq!(shared, ["SLUICE_BACKEND__CA_FILE", "SLUICE_LOG"], "these mean the same everywhere");
}

#[test]
fn every_metric_is_explained() {
    let known: BTreeSet<&str> = COUNTERS.iter().chain(GAUGES).chain(HISTOGRAMS).map(|metric| metric.name).collect();
    let text = read(METRICS);
    let explained = text.lines().filter_map(|row| row.strip_prefix("| `")?.split(['{', '`']).next());
    let explained: BTreeSet<&str> = explained.filter(|name| name.starts_with("sluice_")).collect();
    assert_eq!(explained, known, "{METRICS} and the programs name different metrics");
}

#[test]
fn every_metric_to_watch_is_there() {
    let known: BTreeSet<&str> = COUNTERS.iter().chain(GAUGES).chain(HISTOGRAMS).map(|metric| metric.name).collect();
    let text = read(MONITORING);
    let words = text.split(|letter: char| !(letter.is_ascii_lowercase() || letter == '_'));
    let words = words.map(|word| word.strip_suffix("_bucket").unwrap_or(word));
    let watched: BTreeSet<&str> = words.filter(|word| word.starts_with("sluice_")).collect();
    assert!(watched.len() > 5, "only {watched:?}");
    assert!(watched.is_subset(&known), "no such metric: {:?}", watched.difference(&known));
}

#[test]
fn every_bound_that_is_counted_is_explained() {
    let known: BTreeSet<&str> = bound::CONTROL.iter().chain(bound::DATA).chain(&bound::CORES).copied().collect();
    let text = read(METRICS);
    let section = text.split("\n### Bounds\n").nth(1).expect("a section of the bounds");
    let explained: BTreeSet<&str> =
        section.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect();
    assert_eq!(explained, known, "{METRICS} and the programs name different bounds");
}

/// Paths of all pages of the manual, relative to the repository root.
fn documents() -> Vec<String> {
    let pages = std::fs::read_dir("../../deploy/docs").expect("the manual exists");
    let pages = pages.flatten().map(|page| format!("deploy/docs/{}", page.file_name().display()));
    let pages = pages.filter(|page| page.ends_with(".md"));
    pages.chain(["README.md".to_owned(), "deploy/CHANGELOG.md".to_owned()]).collect()
}

fn read(document: &str) -> String {
    let path = PathBuf::from("../..").join(document);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Lines of the blocks marked `sh`, joined where they end with a backslash.
fn shell_lines(text: &str) -> Vec<String> {
    let blocks = text.split("\n```sh\n").skip(1).filter_map(|rest| rest.split("\n```").next());
    let joined = blocks.map(|block| block.replace("\\\n", " "));
    joined.flat_map(|block| block.lines().map(str::to_owned).collect::<Vec<_>>()).collect()
}

/// Splits a shell line into commands and their unquoted words. `|`, `;`, `&` and redirections end a command, and `#` starts a comment.
fn commands(line: &str) -> Vec<Vec<String>> {
    let (mut commands, mut words, mut word, mut quote) = (Vec::new(), Vec::new(), String::new(), None);
    for letter in line.chars().chain(['\n']) {
        match (quote, letter) {
            (Some(open), letter) if letter == open => quote = None,
            (Some(_), letter) => word.push(letter),
            (None, '\'' | '"') => quote = Some(letter),
            (None, ' ' | '|' | ';' | '&' | '>' | '\n') => {
                words.extend((!word.is_empty()).then(|| std::mem::take(&mut word)));
                if letter != ' ' {
                    commands.push(std::mem::take(&mut words));
                }
            }
            (None, '#') if word.is_empty() => break,
            (None, letter) => word.push(letter),
        }
    }
    commands.push(words);
    commands
}

/// Returns the clap definition of the Sluice program that `words` invokes, if any.
fn program(words: &[String]) -> Option<Command> {
    match words.first()?.as_str() {
        "sluice" => Some(Cli::command()),
        "sluice-control" => Some(sluice_control::Options::command()),
        "sluice-data" => Some(sluice_data::Options::command()),
        _ => None,
    }
}

#[test]
fn lines_are_split_as_a_shell_does() {
    let split = |line: &str| commands(line).into_iter().filter(|words| !words.is_empty()).collect::<Vec<_>>();
    assert_eq!(split("a 'b c' d > e | f --x=\"1 2\" & # g"), [vec!["a", "b c", "d"], vec!["e"], vec!["f", "--x=1 2"]]);
    assert_eq!(shell_lines("x\n```sh\na \\\n  b\nc\n```\ny\n```\nd\n```\n"), ["a    b", "c"]);
}
