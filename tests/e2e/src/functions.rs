//! Creates functions from local directories, and APIs that invoke them.

use std::{net::SocketAddr, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use http::Response;

use crate::{cli::Cli, fixture, http::get, process::skip};

/// Returns whether `program` is on `PATH`. If it is not, records `test` as skipped.
#[must_use]
pub fn has(program: &str, test: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).any(|directory| directory.join(program).is_file());
    if !found {
        skip(test, &format!("{program} is not installed"));
    }
    found
}

/// Returns whether Python finds these modules, through `PYTHONPATH`. If not, reports the test as skipped.
#[must_use]
pub fn has_python_modules(test: &str, modules: &[&str]) -> bool {
    let probe = "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))";
    has_packages(test, ("python3", ["-c", probe]), modules)
}

/// Returns whether Node.js finds these modules, through `NODE_PATH`. If not, reports the test as skipped.
#[must_use]
pub fn has_node_modules(test: &str, modules: &[&str]) -> bool {
    has_packages(test, ("node", ["-e", "process.argv.slice(1).forEach((name) => require.resolve(name))"]), modules)
}

fn has_packages(test: &str, (program, probe): (&str, [&str; 2]), modules: &[&str]) -> bool {
    let found = Command::new(program).args(probe).args(modules).output().is_ok_and(|output| output.status.success());
    if !found {
        skip(
            test,
            &format!("`{program}` with {} is not installed; tests/run.sh --full installs it", modules.join(", ")),
        );
    }
    found
}

/// Writes an executable source file into the subdirectory `function` of `directory`, and returns that subdirectory.
///
/// # Panics
/// If the directory is not writable.
#[must_use]
pub fn code(directory: &Path, function: &str, file: &str, text: &str) -> String {
    let directory = directory.join(function);
    std::fs::create_dir_all(&directory).expect("the test directory is writable");
    let file = directory.join(file);
    std::fs::write(&file, text).expect("the test directory is writable");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).expect("the file is the test's own");
    directory.to_str().expect("the paths of tests are text").to_owned()
}

/// Creates a Node.js function from the source `text`, which must export `handler`.
///
/// # Panics
/// If the command fails.
pub fn javascript(cli: &Cli, root: &Path, function: &str, text: &str, more: &[&str]) {
    let directory = code(root, function, "index.js", text);
    let create = ["function", "create", function, "--directory", &directory];
    let run = ["--runtime", "nodejs20.x", "--handler", "index.handler"];
    assert_eq!(cli.json(&[&create, &run[..], more].concat())["functionName"], function);
}

/// Deploys an API with a `GET` route for each `(path, function)` pair, and returns its ID.
///
/// # Panics
/// If the import or deployment fails.
#[must_use]
pub fn deploy(cli: &Cli, directory: &Path, paths: &[(&str, &str)]) -> String {
    let mut text = "openapi: 3.0.1\ninfo: {title: tutorial, version: '1'}\npaths:\n".to_owned();
    for (path, function) in paths {
        let arn = format!("arn:aws:lambda:us-east-1:123456789012:function:{function}");
        let uri = format!("arn:aws:apigateway:us-east-1:lambda:path/2015-03-31/functions/{arn}/invocations");
        text.push_str(&format!(
            "  {path}: {{get: {{responses: {{'200': {{description: ok}}}}, \
             x-amazon-apigateway-integration: {{type: aws_proxy, httpMethod: POST, uri: '{uri}'}}}}}}\n"
        ));
    }
    let file = directory.join("tutorial.yaml");
    std::fs::write(&file, text).expect("the test directory is writable");
    let api = fixture::import(cli, &file, &[]);
    drop(cli.json(&["api", "deploy", &api, "--stage", "prod"]));
    api
}

/// Sends `GET path` to the API's `prod` stage and returns the response with a text body.
///
/// # Panics
/// If the request gets no response.
pub async fn ask(node: SocketAddr, api: &str, path: &str) -> Response<String> {
    let response = get(node, &fixture::route(api, "prod", path), &[]).await.expect("every request is answered");
    response.map(|body| String::from_utf8_lossy(&body).into_owned())
}
