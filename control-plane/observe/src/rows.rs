//! Where counts lie in the store: by the length of time that they are of, and by how far they are told apart.
//!
//! A frame is added to the rows of its second, minute, five minutes and hour. So no row waits to be added up, and a frame that comes late
//! is as good as any other.

use std::ops::Range;

use sluice_proto::telemetry::Span;

use crate::{lines, store::Family};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Five minutes more than an hour: a query of the last hour begins with a whole minute.
const SECONDS: Family =
    Family { name: "seconds", partition_ms: 10 * MINUTE_MS, kept_ms: HOUR_MS + 5 * MINUTE_MS, share: 10 };
/// AWS: 15 days.
pub(crate) const MINUTES: Family =
    Family { name: "minutes", partition_ms: 6 * HOUR_MS, kept_ms: 15 * DAY_MS, share: 25 };
/// AWS: 63 days. They are also what a long span of minutes is read in.
const FIVE_MINUTES: Family = Family { name: "five-minutes", partition_ms: DAY_MS, kept_ms: 63 * DAY_MS, share: 10 };
/// AWS: 455 days.
pub(crate) const HOURS: Family = Family { name: "hours", partition_ms: 10 * DAY_MS, kept_ms: 455 * DAY_MS, share: 5 };

/// All that the store keeps.
pub(crate) const FAMILIES: [Family; 6] = [SECONDS, MINUTES, FIVE_MINUTES, HOURS, lines::ACCESS, lines::EXECUTION];

/// Steps of time, each with the seconds it has and its family.
pub(crate) const STEPS: [(u64, Family); 4] = [(1, SECONDS), (60, MINUTES), (300, FIVE_MINUTES), (3_600, HOURS)];

/// Stands where an API does, in rows of the spools themselves: which frames have come, and the figures of the node.
pub(crate) const SPOOLS: &str = "//";

/// How far requests of an API are told apart. A query reads the rows that tell apart no more than it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Stages,
    Methods,
    Keys,
    /// Of a VPC link in the place of an API.
    Targets,
    /// A web ACL takes the place of the API.
    WafRules,
}

impl Detail {
    /// What stands in the key of a row where an API does. No id of an API has a slash.
    pub(crate) fn place(self, api_id: &str) -> String {
        match self {
            Self::Stages => api_id.to_owned(),
            Self::Methods => format!("{api_id}/methods"),
            Self::Keys => format!("{api_id}/keys"),
            Self::Targets => format!("{api_id}/targets"),
            Self::WafRules => format!("{api_id}/waf"),
        }
    }

    /// Whose place that is: the API where it is that of its stages, or the VPC link where it is that of its targets.
    pub(crate) fn owner_of(self, place: &str) -> Option<String> {
        match self {
            Self::Targets => place.strip_suffix("/targets").map(str::to_owned),
            Self::WafRules => place.strip_suffix("/waf").map(str::to_owned),
            Self::Stages | Self::Methods | Self::Keys => (!place.contains('/')).then(|| place.to_owned()),
        }
    }
}

/// The family whose rows are as long as the steps of a span; none for a length that none has.
pub(crate) fn family_of(step_s: u32) -> Option<Family> {
    STEPS.into_iter().find(|(seconds, _)| *seconds == u64::from(step_s)).map(|(_, family)| family)
}

/// A span as the store takes it.
pub(crate) fn in_ms(span: &Span) -> Range<u64> {
    span.from_second.saturating_mul(1_000)..span.to_second.saturating_mul(1_000)
}
