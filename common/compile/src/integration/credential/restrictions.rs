//! Rejects the calls that could reveal a credential's key or session token to a caller who may use it but not read it.

use std::sync::Arc;

use sluice_model::{
    Diagnostic,
    aws_account::{dns_suffix, partition_of},
    check::account::is_region,
    codes,
};
use sluice_proto::raft::Table;

use super::{CompiledCredential, Credentials};

/// The limits on one owner's use of a credential.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Restrictions<'a> {
    credential: &'a CompiledCredential,
    /// Whether the credential belongs to another owner.
    is_shared: bool,
}

impl Credentials {
    /// Marks the credentials that belong to another owner than their user. They have the restrictions of the default credential.
    #[must_use]
    pub fn with_shared(self, is_shared: impl Fn(&str) -> bool) -> Self {
        let shared = self.by_name.keys().filter(|name| is_shared(name)).cloned().collect();
        Self { shared: Arc::new(shared), ..self }
    }

    /// Checks that the credential `name`, if it exists, may sign the invocations of an external function at `url`.
    ///
    /// # Errors
    /// The credential is protected or shared, and `url` is neither at AWS Lambda nor at one of its endpoints.
    pub fn check_function_url(&self, name: &str, url: &str, at: &'static str) -> Result<(), Diagnostic> {
        self.get(name).map_or(Ok(()), |credential| self.restrictions(&credential).check_function_url(url, at))
    }

    pub(crate) fn restrictions<'a>(&self, credential: &'a CompiledCredential) -> Restrictions<'a> {
        let owner = self.scope.teams.owner_name(Table::Credential, &credential.name);
        let is_shared = owner != self.scope.team_name() || self.shared.contains(&credential.name);
        Restrictions { credential, is_shared }
    }
}

impl CompiledCredential {
    /// Checks that the credential may sign its owner's invocations of an external function at `url`.
    ///
    /// # Errors
    /// Only admins control the credential, and `url` is neither at AWS Lambda nor at one of the credential's endpoints.
    pub fn check_function_url(&self, url: &str, at: &'static str) -> Result<(), Diagnostic> {
        Restrictions { credential: self, is_shared: false }.check_function_url(url, at)
    }
}

impl Restrictions<'_> {
    /// Returns whether the credential must not sign a request to a host that its user chooses.
    pub(crate) fn is_protected(self) -> bool {
        self.denies_new_keys() || self.credential.is_for_functions
    }

    /// Returns whether the credential must not sign calls to the services that issue keys.
    pub(crate) fn denies_new_keys(self) -> bool {
        self.is_shared || self.credential.is_default
    }

    /// Returns the error for a `usage` that is not allowed.
    pub(crate) fn error(self, at: &'static str, usage: &str) -> Diagnostic {
        let kind = match (self.credential.is_default, self.is_shared) {
            (true, _) => "the default credential",
            (false, true) => "shared by another owner",
            (false, false) => "marked for functions",
        };
        let message = format!("the credential {:?} is {kind}, so it does not sign {usage}", self.credential.name);
        Diagnostic::error(codes::CREDENTIAL_RESTRICTED, at, message)
            .hint("create a separate credential with `sluice credential create`")
    }

    /// Rejects a malformed region for a protected credential, because regions become part of host names.
    pub(crate) fn check_region(self, region: &str) -> Result<(), Diagnostic> {
        if self.is_protected() && !is_region(region) {
            let error = self.error("uri", &format!("calls in the region {region:?}"));
            return Err(error.hint("use a region such as eu-west-1"));
        }
        Ok(())
    }

    /// Rejects a protected credential for a function that is neither at AWS Lambda nor at one of the credential's endpoints.
    pub(crate) fn check_function_url(self, url: &str, at: &'static str) -> Result<(), Diagnostic> {
        let is_below = |base: &str| url.strip_prefix(base).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        let region = url.split('.').nth(1).filter(|region| is_region(region));
        let is_aws = region
            .is_some_and(|region| is_below(&format!("https://lambda.{region}.{}", dns_suffix(partition_of(region)))));
        if !self.is_protected() || is_aws || self.credential.endpoints().any(|(_, base)| is_below(base)) {
            return Ok(());
        }
        Err(self.error(at, "invocations outside AWS Lambda and its own endpoints"))
    }
}
