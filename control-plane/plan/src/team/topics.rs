//! Chooses the credential with which an owner reaches SNS.

use sluice_model::{ids::ACCOUNT_ID, owner::Owner};
use sluice_proto::model::Account;

use crate::{StateView, document::read};

/// Returns the name of the credential with which the alarms of `owner` publish to SNS.
///
/// # Errors
/// The command with which an admin can provide it. A team needs the same rights as for a relayed call.
pub fn topic_credential(view: &StateView, owner: &Owner) -> Result<String, String> {
    let account = read::by_id::<Account>(&view.for_owner(Owner::Platform), ACCOUNT_ID).unwrap_or_default();
    let name = read::default_credential_for(view, owner).ok_or("sluice account set --default-credential NAME")?;
    let Some(team) = owner.team() else { return Ok(name) };
    if !view.team_settings(team).unwrap_or_default().allow_relay() {
        return Err(format!("sluice team set {team} --allow-relay"));
    }
    let services = account.relay_services;
    if services.iter().any(|service| service == "*" || service == "sns") {
        return Ok(name);
    }
    Err("sluice account add --relay-services sns".to_owned())
}
