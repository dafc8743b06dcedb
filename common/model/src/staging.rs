//! The rows of staging buckets and SSM parameters.
//!
//! From feature level 5, a row's indexed name is the resource's name, and its owner is recorded like any other object's. A *legacy* row has no
//! such record. Its indexed name is the key of its stack, a space, and the team that last wrote it.

use sluice_proto::raft::Table;

use crate::limits::NAME_CHARS_MAX;

/// The tables of buckets and parameters.
pub const TABLES: [Table; 2] = [Table::StagingBucket, Table::StagingParameter];
/// The indexed name of a bootstrap stack's bucket and, before level 5, of its parameter. The platform owns these, and all teams use them.
pub const BOOTSTRAP: &str = "shared";
/// The path of the parameters of the CDK's bootstrap stack.
pub const CDK_PARAMETERS: &str = "/cdk-bootstrap/";

/// Returns the row key of a parameter.
pub fn parameter_id(name: &str) -> String {
    blake3::hash(name.trim_start_matches('/').as_bytes()).to_hex().to_string()
}

/// Returns whether a parameter's name is one of the CDK's bootstrap stack.
pub fn is_bootstrap_parameter(name: &str) -> bool {
    name.trim_start_matches('/').starts_with(&CDK_PARAMETERS[1..])
}

/// Returns the indexed name for a resource's name, from level 5.
pub fn indexed_name(name: &str) -> String {
    if name.len() > NAME_CHARS_MAX {
        parameter_id(name)
    } else if name == BOOTSTRAP || legacy_origin(Table::StagingParameter, name).is_some() {
        // A leading slash selects the same parameter, and no name with a special meaning has one.
        format!("/{name}")
    } else {
        name.to_owned()
    }
}

/// Returns the stack's key and the writer's team, if a row of `table` with this indexed name is a legacy row.
pub fn legacy_origin(table: Table, indexed_name: &str) -> Option<(&str, &str)> {
    indexed_name.split_once(' ').filter(|_| TABLES.contains(&table) && !indexed_name.starts_with('/'))
}

/// Returns whether a row cannot be assigned or shared: a legacy row follows its stack, and a bootstrap resource stays the platform's.
pub fn has_implied_owner(table: Table, indexed_name: &str) -> bool {
    let is_bootstrap = indexed_name == BOOTSTRAP || is_bootstrap_parameter(indexed_name);
    (is_bootstrap && TABLES.contains(&table)) || legacy_origin(table, indexed_name).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chosen_name_never_implies_an_owner() {
        for name in ["shared", "stack bank", " bank", "/a b", "plain", "/config/url"] {
            assert!(!has_implied_owner(Table::StagingParameter, &indexed_name(name)), "{name}");
            assert_eq!(parameter_id(&indexed_name(name)), parameter_id(name));
        }
        assert_eq!(legacy_origin(Table::StagingBucket, "stack bank"), Some(("stack", "bank")));
        assert_eq!(legacy_origin(Table::RestApi, "stack bank"), None);
    }
}
