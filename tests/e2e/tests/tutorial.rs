//! The commands of the getting-started tutorial work as written.

use std::process::Command;

use sluice_e2e::{
    dev::Dev,
    functions::has,
    ports::free_address,
    process::{Process, program},
};

const TUTORIAL: &str = include_str!("../../../deploy/docs/getting-started.md");

#[test]
fn the_tutorial_runs_from_start_to_end() {
    if !["curl", "jq", "node"].iter().all(|tool| has(tool, "the_tutorial_runs_from_start_to_end")) {
        return;
    }
    let mut blocks = TUTORIAL.split("\n```sh\n").skip(1).filter_map(|rest| rest.split("\n```").next());
    // The test starts these two itself, on free ports.
    assert_eq!(blocks.next(), Some("sluice dev --ephemeral &\nsluice echo &"));
    let directory = tempfile::tempdir().unwrap();
    let cluster = Dev::start(1, 1, &directory.path().join("cluster"));
    let backend = free_address().to_string();
    let mut echo = Command::new(program("sluice"));
    let _echo =
        Process::start("echo", echo.args(["echo", "--listen", &backend]), Some(directory.path().join("echo.log")));

    let script = blocks.collect::<Vec<_>>().join("\n").replace("127.0.0.1:9000", &backend);
    let path = format!("{}:{}", program("sluice").parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell.args(["-euo", "pipefail", "-c", &script]).current_dir(directory.path());
    let output = shell.env("PATH", path).env("SLUICE_CONTROL", &cluster.ready.admin[0]).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let printed = String::from_utf8(output.stdout).unwrap();
    let mut rest = printed.as_str();
    for expected in ["/pets/7", "Forbidden", "/members", "Hello from /hello", "Missing Authentication Token"] {
        rest = rest.split_once(expected).unwrap_or_else(|| panic!("expected {expected:?} in order in:\n{printed}")).1;
    }
}
