//! Resolves one function's invocation of another. `snapshot::function_calls` authorizes it.

use std::{sync::Arc, time::Duration};

use sluice_model::{
    Diagnostic,
    check::account::is_region,
    function::{LATEST, arn},
    network::NetworkPolicy,
};

use super::{
    Functions,
    policy::InvokePermission,
    version::{LocalFunction, Versions, WeightedVersion},
};
use crate::{
    integration::credential::{Credentials, Signing},
    team::ReferenceScope,
};

/// An authorized invocation of a function by another.
#[derive(Debug)]
#[non_exhaustive]
pub struct DirectInvocation {
    /// For a local function, the version to run, and the second version of a weighted alias.
    pub local: Option<(Arc<LocalFunction>, Option<WeightedVersion>)>,
    /// The Invoke URL of a remote function.
    pub url: String,
    /// The timeout of a remote function.
    pub timeout: Duration,
    /// How the call of a remote function is signed, if it is.
    pub signing: Option<Signing>,
    /// The network limits of the team that owns the function.
    pub network: Option<Arc<NetworkPolicy>>,
}

impl DirectInvocation {
    /// The diagnostic code of an invocation that the policies do not allow.
    pub const DENIED: &str = "access-denied";
    /// The diagnostic code of a function, version or alias that does not exist.
    pub const MISSING: &str = "function-missing";

    pub(crate) fn missing(caller: &LocalFunction, name: &str, qualifier: Option<&str>) -> Diagnostic {
        Diagnostic::error(Self::MISSING, "", format!("Function not found: {}", arn(&caller.account, name, qualifier)))
    }
}

impl Functions {
    /// Returns a version of a local function.
    pub(crate) fn version(&self, name: &str, version: &str) -> Option<Arc<LocalFunction>> {
        Some(self.by_name.get(name)?.local.as_ref()?.select(version)?.0)
    }

    /// Returns the inputs for authorizing a call of `name` by a role in `scope`, or `None` if the function is outside that scope.
    pub(crate) fn direct_permission(
        &self,
        name: &str,
        qualifier: Option<&str>,
        role_arn: &str,
        scope: &ReferenceScope,
    ) -> Option<InvokePermission> {
        let function = self.by_name.get(name).filter(|_| scope.includes_function(name))?;
        // A qualifier that an endpoint ignores must not evade a policy.
        let qualifier =
            qualifier.filter(|qualifier| function.local.is_some() || function.qualified_uri(qualifier).is_some());
        function.policies.permission(qualifier, Some(role_arn.into()), name, scope)
    }

    /// Resolves `caller`'s call of `name`, without authorizing it. `credentials` must have the scope of the called function.
    pub(crate) fn resolve_direct(
        &self,
        caller: &LocalFunction,
        name: &str,
        qualifier: Option<&str>,
        credentials: &Credentials,
    ) -> Result<DirectInvocation, Diagnostic> {
        let missing = || DirectInvocation::missing(caller, name, qualifier);
        let function = self.by_name.get(name).ok_or_else(missing)?;
        let qualified_url = qualifier.and_then(|qualifier| function.qualified_uri(qualifier));
        let select = |versions: &Versions| versions.select(qualifier.unwrap_or(LATEST)).ok_or_else(missing);
        let url = qualified_url.unwrap_or_else(|| function.uri.to_string());
        let sign = |credential: &String| -> Result<Signing, Diagnostic> {
            let credential = credentials.find(credential, "credential")?;
            credentials.restrictions(&credential).check_function_url(&url, "endpoint")?;
            // AWS Lambda accepts only the region in its host name.
            let region = url.split('.').nth(1).filter(|label| is_region(label)).unwrap_or(caller.account.region());
            Ok(Signing { credential, service: "lambda".into(), region: region.into() })
        };
        Ok(DirectInvocation {
            local: function.local.as_ref().map(select).transpose()?,
            signing: function.credential.as_ref().map(sign).transpose()?,
            timeout: function.timeout,
            network: credentials.scope.team().map(|team| Arc::clone(&team.network)),
            url,
        })
    }
}
