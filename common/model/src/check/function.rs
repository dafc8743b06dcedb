//! Functions: what integrations of the types AWS and AWS_PROXY call.

use sluice_proto::model::Function;

use super::{checker::Checker, credential, integration::http_uri};
use crate::{Diagnostics, limits};

/// Checks a function. AWS: CreateFunction; its code is elsewhere, behind an endpoint, or runs on data nodes.
pub fn check(function: &Function) -> Diagnostics {
    let mut checker = Checker::of_level(function.level);
    let name = &function.function_name;
    if !is_name(name) {
        let most = limits::FUNCTION_NAME_CHARS_MAX;
        let message = format!("expected 1 to {most} characters of a-z, A-Z, 0-9, _ and -, found {name:?}");
        checker.error("invalid-name", "functionName", message);
    }
    checker.description(function.description.as_ref());
    let (least, most) = (limits::FUNCTION_TIMEOUT_S_MIN, limits::FUNCTION_TIMEOUT_S_MAX);
    checker.range("timeout", function.timeout, least, most);
    match &function.code {
        Some(code) if function.endpoint.is_empty() => super::function_code::check(function, code, &mut checker),
        Some(_) => {
            let message = "a function can have either code or an endpoint, not both";
            checker.error_with_hint("ambiguous", "endpoint", message, "remove one of them");
        }
        None => check_endpoint(function, &mut checker),
    }
    checker.tags(&function.tags);
    checker.finish()
}

fn check_endpoint(function: &Function, checker: &mut Checker) {
    checker.absorb("endpoint", http_uri(&function.endpoint));
    if function.endpoint.contains(['{', '?']) {
        checker.error("invalid-uri", "endpoint", "the endpoint URL must not contain placeholders or a query string");
    }
    if function.credential.as_deref().is_some_and(|name| !credential::is_name(name)) {
        let most = limits::CREDENTIAL_NAME_CHARS_MAX;
        let message = format!("a credential name must have 1 to {most} characters from a-z, A-Z, 0-9 and _+=,.@-");
        checker.error("invalid-name", "credential", message);
    }
    let of_code = [
        ("runtime", !function.runtime.is_empty()),
        ("handler", !function.handler.is_empty()),
        ("environment", function.environment.is_some()),
        ("memorySize", function.memory_size.is_some()),
        ("reservedConcurrentExecutions", function.reserved_concurrent_executions.is_some()),
        ("provisionedConcurrentExecutions", function.provisioned_concurrent_executions.is_some()),
    ];
    for (at, _) in of_code.into_iter().filter(|(_, is_set)| *is_set) {
        let message = "this field applies only to functions whose code runs on data nodes";
        checker.error_with_hint("not-used", at, message, "supply the function's code, or remove this field");
    }
}

/// Whether a function can have this name.
pub fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-';
    (1..=limits::FUNCTION_NAME_CHARS_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_has_a_name_that_aws_takes_an_endpoint_and_a_time() {
        let found = |function_name: &str, endpoint: &str, timeout: Option<i32>| {
            let (function_name, endpoint) = (function_name.to_owned(), endpoint.to_owned());
            let function = Function { function_name, endpoint, timeout, ..Function::default() };
            check(&function).into_iter().map(|found| found.at).collect::<Vec<_>>()
        };
        assert!(found("Orders_v2-eu", "http://10.0.0.5:9001", None).is_empty());
        assert!(found(&"f".repeat(64), "https://b/lambda/", Some(900)).is_empty());
        assert_eq!(found("orders:live", "b:80", Some(901)), ["functionName", "timeout", "endpoint"]);
        assert_eq!(found("", "http://b?x=1", Some(0)), ["functionName", "timeout", "endpoint"]);
        assert_eq!(found(&"f".repeat(65), "http://${stageVariables.b}", None), ["functionName", "endpoint"]);
    }
}
