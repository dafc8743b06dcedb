//! Plans changes to metric alarms.

use sluice_model::{
    check::alarm::{
        check,
        cloudwatch::{has_topic, unavailable_reason},
        is_name,
    },
    codes, level,
};
use sluice_proto::model::{Alarm, Diagnostic, Function, Stage, VpcLink};

use super::{OperationPlan, Planner, checked, planned, seconds};
use crate::{
    document::read,
    error::{self, AdminError},
};

impl Planner<'_> {
    /// Creates or replaces an alarm. The response contains its secret encrypted. As on AWS, the monitored resource need not exist yet.
    pub(crate) fn put_alarm(&mut self, alarm: Alarm, expected: Option<u64>) -> Result<OperationPlan, AdminError> {
        // Validate before the lookup, because not every string is a valid row key.
        if !is_name(&alarm.alarm_name) {
            return Err(AdminError::faults(check(&alarm).into_messages()));
        }
        let mut alarm = self.sealed_alarm(alarm)?;
        alarm.alarm_configuration_updated_timestamp = Some(seconds(self.now_ms));
        let (before, expected) = self.present(&alarm, expected)?;
        if let Some(before) = before.filter(|_| alarm.signed_region.is_empty()) {
            alarm.signed_region = before.document.signed_region;
            self.leveled(&mut alarm)?;
        }
        let rows = vec![self.row(&alarm, Vec::new(), expected)?];
        let mut warnings = Vec::from_iter(self.not_there(&alarm));
        warnings.extend(crate::links::alarm::action_warnings(self.view, &alarm).into_iter().map(Diagnostic::from));
        Ok(OperationPlan { warnings, ..planned(alarm, rows) })
    }

    /// Returns a warning if the alarm monitors a metric or resource that does not exist.
    fn not_there(&self, alarm: &Alarm) -> Option<Diagnostic> {
        if let Some(reason) = unavailable_reason(alarm) {
            let message = format!("the alarm will never have data: {reason}");
            return Some(error::warning(codes::NOTHING_TO_WATCH, "metricName", message, ""));
        }
        let dimension = |name: &str| alarm.dimensions.get(name);
        let warning = |name: &str, missing: String, hint: String| {
            let at = format!("dimensions[\"{name}\"]");
            let message = format!("{missing}, so the alarm has no data for now");
            Some(error::warning(codes::NOTHING_TO_WATCH, at, message, hint))
        };
        if let Some(link) =
            dimension("VpcLinkId").filter(|id| read::find::<VpcLink>(self.view, std::slice::from_ref(*id)).is_none())
        {
            return warning(
                "VpcLinkId",
                format!("there is no VPC link {link}"),
                "see `sluice vpc-link list`".to_owned(),
            );
        }
        if let Some(node) = dimension("NodeId").filter(|id| self.view.nodes().iter().all(|node| node.id != **id)) {
            return warning("NodeId", format!("there is no node {node}"), "see `sluice node list`".to_owned());
        }
        if let Some(name) = dimension("FunctionName") {
            let (missing, hint) = match read::by_id::<Function>(self.view, name) {
                None => (format!("there is no function {name}"), "see `sluice function list`"),
                Some(function) if function.endpoint.is_empty() => return None,
                Some(_) => (format!("function {name} is remote"), "only local functions have metrics"),
            };
            return warning("FunctionName", missing, hint.to_owned());
        }
        let api = dimension("ApiId")?;
        if !read::api_exists(self.view, api) {
            return warning("ApiId", format!("there is no api {api}"), "see `sluice api list`".to_owned());
        }
        let stage = dimension("Stage");
        let resource = dimension("Resource");
        let method = dimension("Method");
        let mut stages = read::all_of_api::<Stage>(self.view, api);
        stages.retain(|found| stage.is_none_or(|stage| *stage == found.document.stage_name));
        if let Some(stage) = stage.filter(|_| stages.is_empty()) {
            return warning(
                "Stage",
                format!("api {api} has no stage {stage}"),
                format!("see `sluice stage list {api}`"),
            );
        }
        let name = if resource.is_some() { "Resource" } else { "Method" };
        let is_any = resource.or(method).is_none();
        if is_any || stages.iter().any(|stage| self.served(&stage.document).counts(resource, method)) {
            return None;
        }
        let words: Vec<&str> = [method, resource].into_iter().flatten().map(String::as_str).collect();
        let hint = format!("see `sluice route list {api}`; requests that match an ANY method are counted under ANY");
        warning(name, format!("none of the stages that the alarm monitors has the route {}", words.join(" ")), hint)
    }

    /// Validates an alarm and encrypts its secret for storage.
    pub(crate) fn sealed_alarm(&self, mut alarm: Alarm) -> Result<Alarm, AdminError> {
        // Earlier releases stored topics without notifying them, so an upgrade alone must not start to.
        let may_publish = alarm.publishes_to_topics != Some(false) && self.view.level() >= level::FIFTH;
        alarm.publishes_to_topics = (may_publish && has_topic(&alarm)).then_some(true);
        if self.view.level() < level::SIXTH {
            alarm.signed_region.clear();
        }
        self.leveled(&mut alarm)?;
        // Validate before the secret is encrypted.
        checked(&alarm)?;
        let unopened = self.tools.secrets.credentials(self.view)?.seal_alarm(&mut alarm);
        if unopened.has_errors() { Err(AdminError::faults(unopened.into_messages())) } else { Ok(alarm) }
    }
}
