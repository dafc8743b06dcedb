//! Finds the reasons why an alarm can never have data, or can never notify one of its actions.

use sluice_model::{
    Diagnostic,
    check::alarm::cloudwatch::{all_actions, has_topic, is_arn, is_topic, unavailable_reason},
    codes, level,
};
use sluice_proto::{model::Alarm, raft::Table};

use crate::{StateView, team::topic_credential};

const AT: &str = "alarmActions";

/// Returns a warning for each reason why a stored alarm stays silent.
pub(super) fn warnings(view: &StateView, alarm: &Alarm) -> Vec<Diagnostic> {
    match unavailable_reason(alarm) {
        Some(reason) => {
            let message = format!("the alarm will never have data: {reason}");
            let hint = "correct the metric, or create the alarm in the service that has the metric";
            vec![Diagnostic::warning(codes::ALARM_WITHOUT_DATA, "metricName", message).hint(hint)]
        }
        None => action_warnings(view, alarm),
    }
}

pub(crate) fn action_warnings(view: &StateView, alarm: &Alarm) -> Vec<Diagnostic> {
    if alarm.actions_enabled == Some(false) {
        return Vec::new();
    }
    let mut warnings = Vec::new();
    for action in all_actions(alarm).into_iter().filter(|action| is_arn(action) && !is_topic(action)) {
        let warning =
            Diagnostic::warning(codes::ALARM_ACTION_IGNORED, AT, format!("the action {action} has no effect"));
        warnings.push(warning.hint("use a standard SNS topic or a webhook URL"));
    }
    if !has_topic(alarm) {
        return warnings;
    }
    if !alarm.publishes_to_topics() {
        warnings.push(not_saved_again(view, alarm));
    }
    let holder = view.for_holder(Table::Alarm, &alarm.alarm_name);
    if let Err(command) = topic_credential(view, &holder.scope_owner()) {
        let message = "the alarm has no credential with which to publish to SNS";
        let warning = Diagnostic::warning(codes::ALARM_CREDENTIAL_MISSING, AT, message);
        warnings.push(warning.hint(format!("ask an admin to run `{command}`")));
    }
    warnings
}

fn not_saved_again(view: &StateView, alarm: &Alarm) -> Diagnostic {
    let message = "the alarm was saved before the cluster reached feature level 5, so it does not publish to SNS";
    let first = if view.level() < level::FIFTH { "finish the upgrade, then " } else { "" };
    let name = alarm.alarm_name.replace('\'', r"'\''");
    let hint = format!("{first}save it again, for example with `sluice alarm set '{name}' --actions-enabled true`");
    Diagnostic::warning(codes::ALARM_TOPIC_INACTIVE, AT, message).hint(hint)
}
