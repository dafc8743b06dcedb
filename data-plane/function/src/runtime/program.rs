//! Builds the command line and environment of a function process.
//!
//! AWS: "Lambda runtimes" for the runtime IDs, and "Defined runtime environment variables". A function inherits only the program and
//! package search paths from the node's environment. See `isolation` for resource limits.

use std::collections::{BTreeMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use sluice_compile::LocalFunction;
use sluice_model::limits;
use sluice_proto::model::Function;
use sluice_settings::addons;

use super::layers::rewrite_paths;
use super::{Directories, Language, OPT, clients, search_paths, variable};
use crate::isolation::Program;

const DOTNET_UNSUPPORTED: &str =
    "Sluice has no .NET runtime; publish a self-contained executable for the runtime provided.al2023";
const JDK_MISSING: &str = "javac was not found in the data node's PATH; install JDK 11 or later";
const WRAPPER_VARIABLE: &str = "AWS_LAMBDA_EXEC_WRAPPER";
/// Options that shorten the JVM's start and reduce its memory.
const JAVA_OPTIONS: [&str; 6] = [
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:-UsePerfData",
    "-Dfile.encoding=UTF-8",
    "-Dstdout.encoding=UTF-8",
    "-Dstderr.encoding=UTF-8",
];
/// The memory reserved for the JVM's classes and compiled code, in MiB.
const JVM_OVERHEAD_MIB: i32 = 64;
/// The percentage of a function's memory available to its heap. The rest is for the runtime itself.
const HEAP_PERCENT: i32 = 90;

/// Returns the memory limit of each process of `function`, in MiB.
pub(crate) fn memory_mib(function: &Function) -> i32 {
    function.memory_size.unwrap_or(limits::FUNCTION_MEMORY_MIB_DEFAULT)
}

/// Builds the program of a function whose Runtime API listens on `api`. The function's own variables override `extra`.
///
/// # Errors
/// Returns a message that names what is missing on this node and how to fix it.
pub(crate) async fn build(
    LocalFunction { document, account, version, .. }: &LocalFunction,
    extra: &BTreeMap<String, String>,
    directories: Directories<'_>,
    api: SocketAddr,
) -> Result<Program, String> {
    let arguments = arguments(document, directories).await?;
    let mut function = document.clone();
    let own = &mut function.environment.get_or_insert_default().variables;
    if directories.layer_root != Path::new(OPT) {
        own.values_mut().for_each(|value| *value = rewrite_paths(value, directories.layer_root));
    }
    let mut environment: Vec<_> = defaults(&document.runtime, account.region(), extra, directories)
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .chain(extra.iter().chain(&*own).map(|(name, value)| (name.clone(), value.into())))
        .collect();
    let mut computed = search_paths::variables(&function, directories);
    computed.extend(reserved(&function, version, directories.task_root, api));
    environment.extend(computed.into_iter().map(|(name, value)| (name.to_owned(), value)));
    let readable = addons::roots().into_iter().chain([clients::directory(directories.node)]).collect();
    Ok(Program { arguments, environment, readable })
}

async fn arguments(function: &Function, directories: Directories<'_>) -> Result<Vec<OsString>, String> {
    let path = program_path(function, directories.layers);
    let find = |wanted: &str| {
        find(&path, wanted).ok_or_else(|| {
            let places = path.to_string_lossy();
            format!(
                "{wanted} was not found in {places} on this data node; install it, or set PATH in the \
                 function's environment"
            )
        })
    };
    let install = |client| clients::install(directories.node, client).map(PathBuf::into_os_string);
    let (runtime, heap_mib) = (&*function.runtime, memory_mib(function) * HEAP_PERCENT / 100);
    let mut arguments: Vec<OsString> = match Language::parse(runtime).0 {
        Language::Nodejs => {
            vec![find("node")?.into(), format!("--max-old-space-size={heap_mib}").into(), install(clients::NODEJS)?]
        }
        Language::Python => {
            let exact = find(runtime).ok().filter(|_| is_python_version(runtime));
            [python(exact, find("python3"))?, vec!["-u".into(), install(clients::PYTHON)?]].concat()
        }
        Language::Ruby => vec![find("ruby")?.into(), "-EUTF-8".into(), install(clients::RUBY)?],
        Language::Java => {
            let (java, javac) = (find("java")?, find_javac().ok_or(JDK_MISSING)?);
            let classes = clients::compile_java(directories.node, &javac).await?;
            let mut arguments: Vec<OsString> =
                vec![java.into(), format!("-Xmx{}m", heap_mib - JVM_OVERHEAD_MIB).into()];
            arguments.extend(JAVA_OPTIONS.map(OsString::from));
            arguments.extend(["-cp".into(), classes.into_os_string(), "sluice.runtime.Main".into()]);
            arguments
        }
        Language::Dotnet => return Err(DOTNET_UNSUPPORTED.to_owned()),
        // As on Lambda, these two runtimes ignore a wrapper.
        Language::Go => return Ok(vec![executable(&function.handler, directories)?]),
        Language::Provided => {
            let in_layers = directories.layers.and_then(|_| executable("/opt/bootstrap", directories).ok());
            return Ok(vec![executable("bootstrap", directories).or_else(|error| in_layers.ok_or(error))?]);
        }
    };
    if let Some(wrapper) = variable(function, WRAPPER_VARIABLE).filter(|wrapper| !wrapper.is_empty()) {
        arguments.insert(0, executable(wrapper, directories).map_err(|error| format!("{WRAPPER_VARIABLE}: {error}"))?);
    }
    Ok(arguments)
}

/// Converts an executable's path on Lambda to its path in the process. A relative path starts at the function's code.
fn executable(path: &str, directories: Directories<'_>) -> Result<OsString, String> {
    let path = Path::new(path);
    if let (Some(layers), Ok(relative)) = (directories.layers, path.strip_prefix(OPT))
        && is_executable(&layers.join(relative))
    {
        return Ok(directories.layer_root.join(relative).into());
    }
    let path = path.strip_prefix("/var/task").unwrap_or(path);
    let file = directories.code.join(path);
    if !is_executable(&file) {
        return Err(format!("{} does not exist or is not executable", file.display()));
    }
    Ok(directories.task_root.join(path).into())
}

/// Returns the directories in which the node looks for a function's interpreter.
fn program_path(function: &Function, layers: Option<&Path>) -> OsString {
    match (variable(function, "PATH"), layers) {
        (Some(path), Some(layers)) => rewrite_paths(path, layers).into(),
        (Some(path), None) => path.into(),
        (None, _) => std::env::var_os("PATH").unwrap_or_default(),
    }
}

fn find_javac() -> Option<PathBuf> {
    find(&std::env::var_os("PATH")?, "javac")
}

/// Returns `NAME: REASON` for the first function, by name, whose runtime this node lacks.
pub(crate) fn first_missing_runtime(mut functions: Vec<&Function>) -> Option<String> {
    functions.sort_unstable_by(|a, b| (&a.function_name, &a.runtime).cmp(&(&b.function_name, &b.runtime)));
    // A function's own PATH can lead to an interpreter in its layers, which may not be unpacked yet.
    functions.retain(|function| {
        function.layers.is_empty() || !variable(function, "PATH").is_some_and(|path| path.contains(OPT))
    });
    let mut checked = HashSet::new();
    functions.retain(|&function| checked.insert((&function.runtime, variable(function, "PATH"))));
    functions.iter().find_map(|function| Some(format!("{}: {}", function.function_name, missing_runtime(function)?)))
}

fn missing_runtime(function: &Function) -> Option<String> {
    let (runtime, path) = (&*function.runtime, program_path(function, None));
    let program = match Language::parse(runtime).0 {
        Language::Nodejs => "node",
        Language::Python if is_python_version(runtime) && find(&path, runtime).is_some() => return None,
        Language::Python => "python3",
        Language::Ruby => "ruby",
        Language::Java if find_javac().is_none() => return Some(JDK_MISSING.to_owned()),
        Language::Java => "java",
        Language::Dotnet => return Some(DOTNET_UNSUPPORTED.to_owned()),
        Language::Go | Language::Provided => return None,
    };
    find(&path, program)
        .is_none()
        .then(|| format!("the runtime {runtime:.32} needs {program}, which was not found in PATH"))
}

/// Returns the variables of Lambda that a function may override, for example to call services in another region.
fn defaults(
    runtime: &str,
    region: &str,
    extra: &BTreeMap<String, String>,
    directories: Directories<'_>,
) -> Vec<(&'static str, OsString)> {
    let mut variables: Vec<(_, OsString)> = vec![
        ("AWS_REGION", region.into()),
        ("AWS_DEFAULT_REGION", region.into()),
        ("AWS_XRAY_CONTEXT_MISSING", "LOG_ERROR".into()),
        ("LAMBDA_RUNTIME_DIR", clients::directory(directories.node).into()),
        ("LANG", "en_US.UTF-8".into()),
        ("TZ", ":UTC".into()),
    ];
    let (language, version) = Language::parse(runtime);
    if matches!(language, Language::Nodejs | Language::Python | Language::Ruby) {
        variables.extend([("PWD", directories.task_root.into()), ("SHLVL", "0".into())]);
    }
    if language == Language::Nodejs {
        // The function's author does not choose the node's version of Node.js.
        variables.push(("AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED", "true".into()));
    }
    if language == Language::Java && matches!(version, "8" | "8.al2" | "11") {
        let aliases = [("AWS_ACCESS_KEY", "AWS_ACCESS_KEY_ID"), ("AWS_SECRET_KEY", "AWS_SECRET_ACCESS_KEY")];
        variables.extend(aliases.into_iter().filter_map(|(alias, name)| Some((alias, extra.get(name)?.into()))));
    }
    variables
}

/// Returns the reserved environment variables, which a function cannot override.
fn reserved(function: &Function, version: &str, folder: &Path, api: SocketAddr) -> Vec<(&'static str, OsString)> {
    let (name, folder) = (&function.function_name, folder.as_os_str());
    let text = |text: String| OsString::from(text);
    vec![
        ("AWS_EXECUTION_ENV", text(format!("AWS_Lambda_{}", function.runtime))),
        ("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", text(memory_mib(function).to_string())),
        ("AWS_LAMBDA_FUNCTION_NAME", name.into()),
        ("AWS_LAMBDA_FUNCTION_VERSION", version.into()),
        ("AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand".into()),
        ("AWS_LAMBDA_LOG_GROUP_NAME", text(format!("/aws/lambda/{name}"))),
        ("AWS_LAMBDA_LOG_STREAM_NAME", text(format!("[{version}]{}", api.port()))),
        ("AWS_LAMBDA_RUNTIME_API", text(api.to_string())),
        ("LAMBDA_TASK_ROOT", folder.into()),
        ("_HANDLER", (&function.handler).into()),
    ]
}

/// Searches the directories in `path` for the executable `name`, as a shell does.
fn find(path: &OsStr, name: &str) -> Option<PathBuf> {
    std::env::split_paths(path).map(|folder| folder.join(name)).find(|file| is_executable(file))
}

fn is_executable(file: &Path) -> bool {
    std::fs::metadata(file).is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}

/// Builds a command that runs the `exact` Python version if it works, and the `default` version otherwise.
///
/// Compiled packages need the exact version, but it may be an inactive pyenv or asdf shim. A shell therefore tests it first, with the
/// function's user and environment.
fn python(exact: Option<PathBuf>, default: Result<PathBuf, String>) -> Result<Vec<OsString>, String> {
    const TRY_FIRST: &str = r#"python=$1; "$0" -S -c '' 2>/dev/null && python=$0; shift; exec "$python" "$@""#;
    match (exact, default) {
        (Some(exact), Ok(default)) if exact.canonicalize().ok() != default.canonicalize().ok() => {
            Ok(vec!["/bin/sh".into(), "-c".into(), TRY_FIRST.into(), exact.into(), default.into()])
        }
        (Some(exact), Err(_)) => Ok(vec![exact.into()]),
        (_, default) => Ok(vec![default?.into()]),
    }
}

/// Returns whether a runtime has the form `python3.12`.
fn is_python_version(runtime: &str) -> bool {
    runtime.strip_prefix("python3.").is_some_and(|minor| minor.parse::<u8>().is_ok())
}

#[cfg(test)]
mod tests {
    use std::{fs::Permissions, process::Command};

    use futures_util::FutureExt as _;
    use sluice_model::{AwsAccount, Digest};
    use sluice_proto::model::{Account, Environment};

    use super::*;

    fn function(runtime: &str, variables: &[(&str, &str)]) -> LocalFunction {
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let (function_name, runtime, handler) = ("orders".into(), runtime.into(), "index.handler".into());
        let document = Function {
            function_name,
            runtime,
            handler,
            environment: Some(Environment { variables }),
            ..Function::default()
        };
        let (account_id, region) = (Some("123456789012".into()), Some("cn-north-1".into()));
        let account = AwsAccount::from_document(&Account { account_id, region, ..Account::default() });
        LocalFunction { digest: Digest::of(b"f"), document, account, version: "7".into() }
    }

    #[test]
    fn a_program_is_found_as_a_shell_finds_it_and_a_missing_one_is_named() {
        let own = tempfile::tempdir().unwrap();
        let folder = own.path();
        let api = SocketAddr::from(([127, 0, 0, 1], 1));
        let path = folder.to_str().unwrap();
        let directories =
            Directories { node: folder, code: folder, layers: None, task_root: folder, layer_root: Path::new(OPT) };
        let run = |runtime: &str| {
            build(&function(runtime, &[("PATH", path)]), &BTreeMap::new(), directories, api).now_or_never().unwrap()
        };
        let missing_python = || first_missing_runtime(vec![&function("python3.12", &[("PATH", path)]).document]);
        assert!(missing_python().unwrap().starts_with("orders: the runtime python3.12 needs python3"));
        for (runtime, missing) in [("nodejs20.x", "node"), ("python3.12", "python3"), ("provided.al2023", "bootstrap")]
        {
            let refused = run(runtime).unwrap_err();
            assert!(refused.contains(missing) && refused.contains(path), "{refused}");
        }
        let program = |name: &str| {
            std::fs::write(folder.join(name), "").unwrap();
            std::fs::set_permissions(folder.join(name), Permissions::from_mode(0o755)).unwrap();
        };
        program("python3");
        let found = run("python3.12").unwrap();
        assert_eq!(missing_python(), None);
        assert_eq!(found.arguments, [&*format!("{path}/python3"), "-u", &*format!("{path}/runtime/python_runtime.py")]);
        let variable = |name: &str| found.environment.iter().rfind(|entry| entry.0 == name).map(|entry| &*entry.1);
        assert!(variable("AWS_LAMBDA_RUNTIME_API").is_some() && variable("HOME").is_none());
        assert_eq!(variable("AWS_REGION").unwrap(), "cn-north-1");
        assert_eq!(variable("LD_LIBRARY_PATH").unwrap(), &*format!("{path}:{path}/lib:/opt/lib"));
        assert_eq!(variable("AWS_LAMBDA_FUNCTION_VERSION").unwrap(), "7");
        program("node");
        run("nodejs20.x").unwrap();
        assert_eq!(std::fs::read_to_string(folder.join("runtime/nodejs.cjs")).unwrap(), clients::NODEJS[0].1);
    }

    #[test]
    fn the_exact_python_version_is_used_if_it_works() {
        let directory = tempfile::tempdir().unwrap();
        let script = |name: &str, body: &str| {
            let file = directory.path().join(name);
            std::fs::write(&file, format!("#!/bin/sh\n{body}\n")).unwrap();
            std::fs::set_permissions(&file, Permissions::from_mode(0o755)).unwrap();
            file
        };
        let default = script("default", r#"echo default "$@""#);
        let (exact, shim) = (script("exact", r#"[ "$1" = -S ] || echo exact "$@""#), script("shim", "exit 127"));
        for (exact, expected) in [(exact, "exact -u file\n"), (shim, "default -u file\n")] {
            let program = python(Some(exact), Ok(default.clone())).unwrap();
            let output = Command::new(&program[0]).args(&program[1..]).args(["-u", "file"]).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
        }
        assert_eq!(python(Some(default.clone()), Err(String::new())).unwrap(), [default.into_os_string()]);
    }
}
