//! Validates requested changes against a view of the state and turns them into row changes. Nothing here commits.

pub(crate) mod api_index;
pub(crate) mod compiler;
pub(crate) mod contents;
pub(crate) mod files;
pub(crate) mod function_code;
pub(crate) mod function_hosts;
pub(crate) mod function_variables;
pub(crate) mod plan;
pub(crate) mod protocol;
pub(crate) mod route_lists;
