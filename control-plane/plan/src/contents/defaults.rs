//! Prepares an API's defaults for storage, and relates them to an imported file.

use sluice_model::{CredentialKey, codes, defaults, protocol::Protocol};
use sluice_openapi::{APPLIED_DEFAULTS, FileNotes};
use sluice_proto::{
    model::{ApiDefaults, Diagnostic, RestApi},
    raft::Table,
};

use super::{Contents, routes::add_under};
use crate::{
    StateView,
    document::read::{self, resolve_vpc_link},
    error::{AdminError, fault},
    protocol::check_authorizer,
    team::SealedValueCheck,
};

/// Replaces the names of VPC links in valid defaults with IDs, and encrypts their credentials. Returns the errors.
pub(crate) fn prepare_defaults(view: &StateView, key: &CredentialKey, api: &mut RestApi) -> Vec<Diagnostic> {
    let mut errors = Vec::new();
    if let Some(authorizer) = defaults::authorizer(api) {
        add_under("defaults.authorizer", check_authorizer(&authorizer, Protocol::from_api(api)), &mut errors);
    }
    let Some(settings) = &mut api.defaults else { return errors };
    if let Some(backend) = &mut settings.backend {
        resolve_vpc_link(view, &api.id, &mut backend.vpc_link);
        errors.extend(backend.vpc_link.as_deref().and_then(|link| missing_link(view, &api.id, link)));
    }
    if let Some(server) = settings.authorizer.as_mut().and_then(|authorizer| authorizer.url_configuration.as_mut()) {
        resolve_vpc_link(view, &api.id, &mut server.vpc_link);
    }
    errors.extend(key.seal_defaults(api).into_messages());
    errors.extend(SealedValueCheck::for_api(view, key, &api.id).errors(api));
    errors
}

/// Reports a new reference to a VPC link that does not exist. A deployment would report it for each route instead.
fn missing_link(view: &StateView, api_id: &str, link: &str) -> Option<Diagnostic> {
    let exists = view.for_holder(Table::RestApi, api_id).get(Table::VpcLink, &[link]).is_some();
    if exists || link.contains("${stageVariables.") {
        return None;
    }
    let stored = read::by_id::<RestApi>(view, api_id).and_then(|api| api.defaults?.backend?.vpc_link);
    if stored.as_deref() == Some(link) {
        return None;
    }
    let message = format!("the VPC link {link:?} does not exist");
    Some(fault(codes::VPC_LINK_MISSING.name(), "defaults.backend.vpcLink", message, "see `sluice vpc-link list`"))
}

impl Contents {
    /// Relates an imported file to the API's defaults, and removes the warnings that those make untrue.
    ///
    /// # Errors
    /// The file is an export with applied defaults. Its routes would have their own copies, which no later change of a default reaches.
    pub fn relate_to_defaults(&self, notes: &FileNotes, warnings: &mut Vec<Diagnostic>) -> Result<(), AdminError> {
        let Some(defaults) = &self.rest_api.defaults else { return Ok(()) };
        if notes.has_applied_defaults && defaults::changes_routes(defaults) {
            let message = "the file is an export that has an API's defaults in each route, so these routes would no longer \
                           follow this API's defaults";
            let hint = "import the API's source file, or edit the output of `sluice get` and apply it";
            return Err(AdminError::invalid(APPLIED_DEFAULTS, message, hint));
        }
        if defaults.backend.is_some() {
            warnings.retain(|warning| warning.code != codes::INTEGRATION_MISSING.name());
        }
        if defaults.authorizer.is_some() {
            warnings.retain_mut(|warning| {
                warning.code != codes::SECURITY_NOT_ENFORCED.name() || limit_to_exceptions(warning, defaults, notes)
            });
        }
        Ok(())
    }
}

/// Makes the warning about a security scheme name a route that the default authorizer does not cover. Returns false if there is none.
fn limit_to_exceptions(warning: &mut Diagnostic, settings: &ApiDefaults, notes: &FileNotes) -> bool {
    let mut uses = notes.unenforced_schemes.iter().filter(|scheme| scheme.at == warning.at);
    let Some(excepted) = uses.find(|scheme| !defaults::authorizes(settings, &scheme.route)) else { return false };
    warning.hint = format!(
        "{} is an exception from the default authorizer; narrow that exception, or give the operation `security: []`",
        excepted.route
    );
    true
}
