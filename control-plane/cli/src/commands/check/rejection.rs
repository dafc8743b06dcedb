//! Finds the remedy of an error whose code does not state one: CloudFormation returns only text, and `not-found` covers every kind.
//!
//! An error rejects the deployment, so it is never harmless. One that is not recognized here is a blocker.

use sluice_aws::PLACEHOLDER;
use sluice_model::Diagnostic;
use sluice_proto::model::Account;

/// An error that names one of these commands disappears once an admin has run it.
const STEP_COMMANDS: [&str; 6] =
    ["account set", "certificate import", "credential create", "layer publish", "trust-store create", "vpc-link "];

/// Returns whether the error names an admin's command that removes it.
pub(super) fn names_step(error: &Diagnostic) -> bool {
    let text = format!("{} {}", error.message, error.hint);
    STEP_COMMANDS.iter().any(|command| text.contains(&format!("`sluice {command}")))
        // An invented value is no reason to skip anything.
        || (text.contains("`sluice account add") && !has_placeholder(&text))
}

/// Returns whether the cause is a value or an add-on that this machine lacks.
pub(super) fn lacks_input(error: &Diagnostic) -> bool {
    let text = format!("{} {}", error.message, error.hint);
    let lacks_variable = text.starts_with("the environment variable ") && text.contains(" is not set");
    lacks_variable || has_placeholder(&text) || text.contains("`sluice addon")
}

/// Returns settings that allow all that an admin can allow, and that map the layers which `steps` name.
pub(super) fn account_after(steps: &[Diagnostic]) -> Account {
    let words = steps.iter().flat_map(|step| step.message.split([' ', ',']));
    let layers = words.filter(|word| word.starts_with("arn:") && word.contains(":layer:") && !word.contains('='));
    Account {
        stack_resource_types: vec!["*".to_owned()],
        relay_services: vec!["*".to_owned()],
        layer_mappings: layers.map(|arn| (arn.to_owned(), String::new())).collect(),
        data_nodes_in_vpc: Some(true),
        ..Account::default()
    }
}

/// Returns whether `text` quotes an invented value, as opposed to using the word.
pub(super) fn has_placeholder(text: &str) -> bool {
    text.split(PLACEHOLDER).skip(1).any(|rest| rest.bytes().take_while(u8::is_ascii_hexdigit).count() >= 9)
}
