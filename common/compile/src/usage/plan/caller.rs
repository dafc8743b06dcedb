//! Plans by caller. The hash of a verified identity takes the place of an API key's hash in the IDs of buckets.

use std::{collections::BTreeMap, sync::Arc};

use ahash::AHashMap;
use sluice_model::{
    check::usage_plan::callers::{CallerAttribute, CallerRule, OTHER_CALLERS, caller_id_prefix},
    part::LookupHash,
};

use super::{CompiledPlan, KeyUsage};
use crate::{
    hash::hash128,
    stage::{CompiledStage, Route},
    throttle::{Throttle, ThrottleId},
    usage::api_key::KeyId,
};

/// The maximum bytes of an identity, and of its source, in usage reports.
const LABEL_BYTES_MAX: usize = 256;

/// The plans by caller of each stage, by the stage's hash. The default plan is last.
pub(crate) type CallerPlans = BTreeMap<u128, Vec<Arc<CompiledPlan>>>;

/// A verified caller. The hash covers the whole identity, so callers with equal labels remain distinct.
#[derive(Debug)]
pub struct CallerIdentity {
    hash: LookupHash,
    source: Box<str>,
    label: Box<str>,
}

impl CallerIdentity {
    /// Identifies the caller whose attribute `per` has `value`, according to the issuer or authorizer `source`.
    pub fn new(per: &CallerAttribute, source: &str, value: &str) -> Self {
        let lengths = [per.name.len(), source.len()].map(|length| (length as u64).to_le_bytes());
        let input = [lengths.as_flattened(), per.name.as_bytes(), source.as_bytes(), value.as_bytes()].concat();
        Self { hash: LookupHash(hash128(&input).to_le_bytes()), source: label(source), label: label(value) }
    }

    /// Returns the ID under which the caller's usage is stored.
    pub fn id(&self) -> String {
        format!("{}{:032x}", caller_id_prefix(&self.label), u128::from_le_bytes(self.hash.0))
    }

    /// Extracts the hash from a caller's [ID](Self::id). It selects the caller's rate limits, as the hash of an API key does.
    pub fn hash_from_id(id: &str) -> Option<LookupHash> {
        let digits = id.get(id.len().checked_sub(32)?..)?;
        Some(LookupHash(u128::from_str_radix(digits, 16).ok()?.to_le_bytes()))
    }

    /// Returns the identity as usage reports show it.
    pub fn label(&self) -> &str {
        &self.label
    }

    /// Returns the [label](Self::label) of a caller with this identity. A label is its own label.
    pub fn label_for(identity: &str) -> Box<str> {
        label(identity)
    }

    /// Returns the issuer or authorizer that verified the identity.
    pub fn source(&self) -> &str {
        &self.source
    }
}

/// Shortens untrusted text and replaces its control characters.
fn label(text: &str) -> Box<str> {
    if text.len() <= LABEL_BYTES_MAX && text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        return text.into();
    }
    // Unicode's line separators and direction controls could also disguise a report's lines.
    let is_control =
        |letter: char| letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut label = String::new();
    for letter in text.chars().map(|letter| if is_control(letter) { char::REPLACEMENT_CHARACTER } else { letter }) {
        if label.len() + letter.len_utf8() > LABEL_BYTES_MAX {
            break;
        }
        label.push(letter);
    }
    label.into()
}

/// Indexes the plans by caller. Validation ensures that a request satisfies at most one condition of a stage.
pub(crate) fn index_caller_plans(plans: &AHashMap<Arc<str>, Arc<CompiledPlan>>) -> CallerPlans {
    let mut sorted: Vec<_> =
        plans.values().filter_map(|plan| Some((plan.caller_rule.as_ref()?.when.is_none(), plan))).collect();
    sorted.sort_by(|left, right| (left.0, &left.1.id).cmp(&(right.0, &right.1.id)));
    let mut index = CallerPlans::new();
    for (_, plan) in sorted {
        for stage in plan.stages.keys() {
            index.entry(*stage).or_default().push(Arc::clone(plan));
        }
    }
    index
}

impl CompiledPlan {
    /// Returns how the plan selects and identifies callers, or `None` if it limits only API keys.
    pub fn caller_rule(&self) -> Option<&CallerRule> {
        self.caller_rule.as_ref()
    }

    /// Returns the rate limits of `caller`: the one for this method, and the one for all stages of the plan.
    pub fn caller_throttles(
        &self,
        stage: &CompiledStage,
        route: &Route<'_>,
        caller: &CallerIdentity,
    ) -> [Option<Throttle>; 2] {
        [self.method_throttle_by(stage, route, &caller.hash), self.throttle_by(&caller.hash)]
    }

    /// Returns the usage counter of `caller`. Its `key_id` is the one for callers that cannot be counted separately.
    pub fn caller_usage(&self, caller: &CallerIdentity) -> KeyUsage<'_> {
        KeyUsage {
            id: ThrottleId(self.usage_hash).of_key(&caller.hash),
            plan_id: &self.id,
            key_id: KeyId::new(OTHER_CALLERS).expect("the ID is short"),
            quota: self.quota.as_ref().map(|quota| u64::try_from(quota.limit.unwrap_or(0)).unwrap_or(0)),
            admits_alone: self.admits_alone,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use sluice_proto::model::UsagePlan;

    use super::*;

    fn caller(per: &str, source: &str, value: &str) -> CallerIdentity {
        let plan = UsagePlan { per: Some(per.to_owned()), ..UsagePlan::default() };
        CallerIdentity::new(&CallerRule::from_plan(&plan).unwrap().per, source, value)
    }

    #[test]
    fn every_part_of_an_identity_distinguishes_callers() {
        let long = "é".repeat(LABEL_BYTES_MAX);
        let callers = [
            caller("claim:sub", "a", "bc"),
            caller("claim:sub", "ab", "c"),
            caller("claim:sub", "b", "bc"),
            caller("claim:org", "a", "bc"),
            caller("claim:sub", "a", &format!("{long}1")),
            caller("claim:sub", "a", &format!("{long}2")),
            caller("claim:sub", "a", "b\n"),
            caller("claim:sub", "a", "b\r"),
        ];
        assert_eq!(callers.iter().map(CallerIdentity::id).collect::<BTreeSet<_>>().len(), callers.len());
        assert_eq!((callers[4].label().len(), callers[6].label()), (LABEL_BYTES_MAX, "b\u{fffd}"));
        assert_eq!(caller("iam", "a", "b\u{202e}\u{2028}é").label(), "b\u{fffd}\u{fffd}é");
        assert!(callers[0].id().starts_with(&caller_id_prefix("bc")));
    }
}
