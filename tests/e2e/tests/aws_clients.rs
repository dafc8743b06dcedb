//! Runs the pytest suite in `tests/aws`, in which AWS's own clients manage a cluster.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use sluice_e2e::{functions::has_python_modules, process::program};

fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../aws")
}

fn test_files() -> impl Iterator<Item = String> {
    let names = directory().read_dir().unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut files: Vec<_> = names.filter(|name| name.starts_with("test_")).collect();
    files.sort();
    files.into_iter()
}

fn pytest(test: &str, markers: &str, files: impl Iterator<Item = String>) {
    if !has_python_modules(test, &["pytest", "boto3"]) {
        return;
    }
    let output = Command::new("python3")
        .args(["-B", "-m", "pytest", "-m", markers])
        .args(files)
        .current_dir(directory())
        .env("SLUICE_BINARY", program("sluice"))
        .output()
        .unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{stdout}{stderr}");
}

// The suite takes longer than all other tests together, so its halves run in parallel.
#[test]
fn aws_clients_pass_the_first_half() {
    pytest("aws_clients_pass_the_first_half", "not slow", test_files().step_by(2));
}

#[test]
fn aws_clients_pass_the_second_half() {
    pytest("aws_clients_pass_the_second_half", "not slow", test_files().skip(1).step_by(2));
}

#[test]
#[ignore = "slow tier"]
fn aws_clients_pass_the_slow_tests() {
    pytest("aws_clients_pass_the_slow_tests", "slow", test_files());
}
