//! The `--role` of operators and management grants.

use clap::{
    ValueEnum,
    builder::{PossibleValue, PossibleValuesParser},
};

/// An operator role. Each includes the rights of those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Role {
    /// Read everything except secrets
    Viewer,
    /// Everything a viewer can do, and change APIs, deployments, stages, API keys and usage plans
    Deployer,
    /// Perform any operation
    Admin,
}

impl Role {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Deployer => "deployer",
            Self::Admin => "admin",
        }
    }
}

/// Returns the parser for an operator's role, which can also be `backup`.
pub(crate) fn operator_roles() -> PossibleValuesParser {
    let backup = PossibleValue::new("backup").help("Create backups, and nothing else");
    PossibleValuesParser::new(Role::value_variants().iter().filter_map(Role::to_possible_value).chain([backup]))
}
