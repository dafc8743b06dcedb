//! Sums metric series. The result does not depend on the order or grouping of the additions.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use rocksdb::MergeOperands;
use sluice_proto::telemetry::{Figures, FunctionCounts, Numbers, ProtocolCounts, Row, Series, Variant};
use sluice_telemetry::{OTHER_KEYS, Times, add_function_counts, add_protocol_counts};

use crate::numbers::FrameNumbers;

/// The dimensions that identify a series. An empty field means all values.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SeriesKey {
    pub(crate) api_id: String,
    pub(crate) stage: String,
    pub(crate) resource: String,
    pub(crate) method: String,
    pub(crate) key_id: String,
    pub(crate) vpc_link_id: String,
    pub(crate) target: String,
    pub(crate) variant: Variant,
    pub(crate) waf: WafRule,
    pub(crate) function: FunctionKey,
}

/// Identifies the function that a metric series belongs to. All fields are empty for other metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FunctionKey {
    pub(crate) name: String,
    pub(crate) executed_version: String,
    pub(crate) owner_id: String,
}

/// Identifies the web ACL rule that a metric series belongs to. All fields are empty for non-WAF metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WafRule {
    pub(crate) web_acl: String,
    pub(crate) rule: String,
    pub(crate) group_rule: String,
}

impl WafRule {
    pub(crate) fn new(web_acl: String, series: &Series) -> Self {
        Self { web_acl, rule: series.waf_rule.clone(), group_rule: series.waf_group_rule.clone() }
    }
}

/// The counters and latency histograms of one series.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeriesCounters {
    pub(crate) count: u64,
    pub(crate) client_errors: u64,
    pub(crate) server_errors: u64,
    pub(crate) masked_errors: u64,
    pub(crate) hung_up: u64,
    pub(crate) throttled: Vec<u64>,
    pub(crate) latency: Times,
    pub(crate) integration_latency: Times,
    pub(crate) cache_hits: u64,
    pub(crate) cache_misses: u64,
    pub(crate) protocol_counts: Option<ProtocolCounts>,
    /// For a VPC link target, the number of samples in which it was healthy.
    pub(crate) healthy: u64,
    pub(crate) unhealthy: u64,
    pub(crate) waf_allowed: u64,
    pub(crate) waf_blocked: u64,
    pub(crate) waf_counted: u64,
    pub(crate) function_counts: Option<FunctionCounts>,
}

/// The maximum number of series in a row. Data nodes limit the series per second, but an hour can have many more.
const SERIES_MAX: usize = 20_000;

/// An accumulator that sums metric series by their dimensions.
#[derive(Debug, Default)]
pub(crate) struct Total {
    pub(crate) series: BTreeMap<SeriesKey, SeriesCounters>,
    /// The maximum number of distinct series, if limited. Further methods and API keys are counted in their stage's overflow series.
    series_max: Option<usize>,
    node_id: String,
    frames: Vec<Numbers>,
    pub(crate) figures: Option<Figures>,
}

impl SeriesCounters {
    pub(crate) fn add(&mut self, series: &Series) {
        self.count += series.count;
        self.client_errors += series.client_errors;
        self.server_errors += series.server_errors;
        self.masked_errors += series.masked_errors;
        self.hung_up += series.hung_up;
        self.cache_hits += series.cache_hits;
        self.cache_misses += series.cache_misses;
        self.healthy += series.healthy;
        self.unhealthy += series.unhealthy;
        self.waf_allowed += series.waf_allowed;
        self.waf_blocked += series.waf_blocked;
        self.waf_counted += series.waf_counted;
        if let Some(counts) = &series.protocol_counts {
            add_protocol_counts(self.protocol_counts.get_or_insert_default(), counts);
        }
        if let Some(counts) = &series.function_counts {
            add_function_counts(self.function_counts.get_or_insert_default(), counts);
        }
        if self.throttled.len() < series.throttled.len() {
            self.throttled.resize(series.throttled.len(), 0);
        }
        self.throttled.iter_mut().zip(&series.throttled).for_each(|(sum, count)| *sum += count);
        series.latency.iter().for_each(|sketch| self.latency.add(sketch));
        series.integration_latency.iter().for_each(|sketch| self.integration_latency.add(sketch));
    }

    /// Returns the percentage of samples in which the target was healthy, or `None` if there are no samples.
    pub(crate) fn healthy_percent(&self) -> Option<f64> {
        let all = self.healthy + self.unhealthy;
        (all > 0).then(|| self.healthy as f64 * 100.0 / all as f64)
    }

    fn into_series(self, series_key: SeriesKey) -> Series {
        let SeriesKey { api_id, stage, resource, method, key_id, vpc_link_id, target, variant, waf, function } =
            series_key;
        Series {
            api_id,
            stage,
            resource,
            method,
            key_id,
            count: self.count,
            client_errors: self.client_errors,
            server_errors: self.server_errors,
            masked_errors: self.masked_errors,
            hung_up: self.hung_up,
            throttled: self.throttled,
            latency: self.latency.to_sketch(),
            integration_latency: self.integration_latency.to_sketch(),
            cache_hits: self.cache_hits,
            cache_misses: self.cache_misses,
            protocol_counts: self.protocol_counts,
            vpc_link_id,
            target,
            variant: variant.into(),
            healthy: self.healthy,
            unhealthy: self.unhealthy,
            web_acl: waf.web_acl,
            waf_rule: waf.rule,
            waf_group_rule: waf.group_rule,
            waf_allowed: self.waf_allowed,
            waf_blocked: self.waf_blocked,
            waf_counted: self.waf_counted,
            function_name: function.name,
            executed_version: function.executed_version,
            owner_id: function.owner_id,
            function_counts: self.function_counts,
        }
    }
}

impl Total {
    /// Adds `series` to the total with the given key.
    pub(crate) fn add(&mut self, series_key: SeriesKey, series: &Series) {
        let is_full = self.series_max.is_some_and(|most| self.series.len() >= most);
        let series_key = if is_full && !self.series.contains_key(&series_key) {
            let key_id = if series_key.key_id.is_empty() { String::new() } else { OTHER_KEYS.to_owned() };
            SeriesKey {
                api_id: series_key.api_id,
                stage: series_key.stage,
                key_id,
                variant: series_key.variant,
                function: FunctionKey { owner_id: series_key.function.owner_id, ..FunctionKey::default() },
                ..SeriesKey::default()
            }
        } else {
            series_key
        };
        self.series.entry(series_key).or_default().add(series);
    }

    /// Adds a row, merging series that have the same key.
    pub(crate) fn add_row(&mut self, row: Row) {
        for mut series in row.series {
            let series_key = SeriesKey {
                api_id: std::mem::take(&mut series.api_id),
                stage: std::mem::take(&mut series.stage),
                resource: std::mem::take(&mut series.resource),
                method: std::mem::take(&mut series.method),
                key_id: std::mem::take(&mut series.key_id),
                vpc_link_id: std::mem::take(&mut series.vpc_link_id),
                target: std::mem::take(&mut series.target),
                variant: series.variant(),
                waf: WafRule::new(std::mem::take(&mut series.web_acl), &series),
                function: FunctionKey {
                    name: std::mem::take(&mut series.function_name),
                    executed_version: std::mem::take(&mut series.executed_version),
                    owner_id: std::mem::take(&mut series.owner_id),
                },
            };
            self.add(series_key, &series);
        }
        if !row.node_id.is_empty() {
            self.node_id = row.node_id;
        }
        self.frames.extend(row.frames);
        self.add_figures(row.figures);
    }

    /// Retains the most recent process statistics. Unlike counters, they are not summed.
    pub(crate) fn add_figures(&mut self, figures: Option<Figures>) {
        let second = |figures: &Option<Figures>| figures.as_ref().map(|figures| figures.second);
        if second(&figures) >= second(&self.figures) {
            self.figures = figures;
        }
    }

    pub(crate) fn into_row(self) -> Row {
        let series = self.series.into_iter().map(|(series_key, counted)| counted.into_series(series_key)).collect();
        let frames = self.frames.into_iter().collect::<FrameNumbers>().into_runs();
        Row { series, node_id: self.node_id, frames, figures: self.figures }
    }
}

/// RocksDB's merge operator. Sums the values written to a row when the row is read or compacted.
pub(crate) fn merge(_key: &[u8], before: Option<&[u8]>, added: &MergeOperands) -> Option<Vec<u8>> {
    if let (None, 1) = (before, added.len()) {
        return added.iter().next().map(<[u8]>::to_vec);
    }
    let mut total = Total { series_max: Some(SERIES_MAX), ..Total::default() };
    // RocksDB treats `None` as corruption, so skip undecodable operands. Only a bug can write one.
    let rows = before.into_iter().chain(added).map(Bytes::copy_from_slice);
    rows.filter_map(|row| Row::decode(row).ok()).for_each(|row| total.add_row(row));
    Some(total.into_row().encode_to_vec())
}
