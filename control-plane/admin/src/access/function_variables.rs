//! Function variables in responses: deployers and admins see their values, other callers a mask.
//!
//! Sealed values never appear in a response. Sealing is in `sluice_model::function`.

use sluice_identity::OperatorRole;
use sluice_model::{function::MASK, secret_fields::difference_shows_secret};
use sluice_plan::{
    StateView,
    secrets::{Secrets, VariableReader},
};
use sluice_proto::admin::ObjectResult;

use crate::access::call::Call;

/// Returns a reader that decrypts or masks function environment variables, depending on the caller's role.
pub(crate) fn variable_reader(call: &Call, secrets: &dyn Secrets, view: &StateView) -> VariableReader {
    if sees_values(call) { VariableReader::unrestricted(secrets, view) } else { VariableReader::MASKED }
}

/// Removes the values of variables from the differences of a dry run, unless the caller may see them.
pub(crate) fn mask_differences(call: &Call, results: &mut [ObjectResult]) {
    if !sees_values(call) {
        mask_variables(results);
    }
}

/// Removes the values of variables from differences.
pub(crate) fn mask_variables(results: &mut [ObjectResult]) {
    for ObjectResult { kind, differences, .. } in results {
        for line in differences.iter_mut().filter(|line| difference_shows_secret(kind, line)) {
            *line = masked(line);
        }
    }
}

/// Masks both values in a diff line of the form `path: before -> after`. `(none)` stays visible.
fn masked(line: &str) -> String {
    const NONE: &str = "(none)";
    let (path, values) = line.split_once(": ").unwrap_or((line, ""));
    let before = if values.starts_with(NONE) { NONE } else { MASK };
    let after = if values.ends_with(NONE) { NONE } else { MASK };
    format!("{path}: {before} -> {after}")
}

fn sees_values(call: &Call) -> bool {
    call.principal.operator_role() >= Some(OperatorRole::Deployer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masking_shows_whether_a_variable_is_added_or_removed() {
        assert_eq!(masked(r#"A: (none) -> "b""#), "A: (none) -> ***");
        assert_eq!(masked(r#"A: "a" -> (none)"#), "A: *** -> (none)");
        assert_eq!(masked(r#"A: "(none)" -> "(none) ""#), "A: *** -> ***");
    }
}
