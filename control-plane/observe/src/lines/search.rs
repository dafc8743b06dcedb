//! Scans the rows of one API, or of all APIs, for matching log lines.
//!
//! A call scans a limited amount of data, and the page ends where the scan stopped. A search by request ID skips rows that cannot match:
//! all lines of a request belong to one API, and an access log has only one of them.

use std::ops::Range;

use prost::Message as _;
use rocksdb::Direction;
use sluice_proto::telemetry::{Lines, Log};

use super::{
    EXECUTION, SPAN_MS,
    cursor::Records,
    encoding::decompress,
    family,
    function_rows::{SOURCE_PREFIX, source, to_execution_log},
    get::LineFilter,
    page::Page,
    position::{LinePosition, SortOrder},
    retention::LogRetention,
    write::Origin,
};
use crate::store::{Store, StoreError};

/// The length of the first time slice that a search of all APIs scans. Each later slice is twice as long.
const SLICE_MS: u64 = 2 * SPAN_MS;

/// The API ID of rows that apply to every API, such as crash markers.
const ALL_APIS: &str = "";

/// A scan that fills one page of log lines.
pub(super) struct Search<'s> {
    store: &'s Store,
    filter: LineFilter<'s>,
    page: Page,
    retention: LogRetention,
    newest: Records,
    bytes_max: usize,
    bytes: usize,
}

impl<'s> Search<'s> {
    pub(super) fn new(store: &'s Store, filter: LineFilter<'s>, bytes_max: usize, retention: LogRetention) -> Self {
        let page = Page::new(filter.order, filter.request.lines_max);
        Self { store, filter, page, retention, newest: Records::new(), bytes_max, bytes: 0 }
    }

    /// Returns the matching lines, and the sequence number of the latest log batch scanned from each data node's spool.
    pub(super) fn into_results(self) -> (Page, Records) {
        (self.page, self.newest)
    }

    /// Scans the lines of one API.
    pub(super) fn api(&mut self, api_id: &str) -> Result<(), StoreError> {
        // These rows are few. Scanning them first ensures that the page makes progress.
        self.rows(ALL_APIS, self.filter.span(), self.bytes_max)?;
        self.rows(api_id, self.filter.span(), self.bytes_max)
    }

    /// Scans all APIs, one time slice after another. This fills the page in order, and finds a request without reading much later data.
    pub(super) fn all(&mut self) -> Result<(), StoreError> {
        let mut rest = self.filter.span();
        let mut length_ms = SLICE_MS;
        while !rest.is_empty() {
            let slice_start = match self.filter.order {
                SortOrder::OldestFirst => self.resume_position(rest.start),
                SortOrder::NewestFirst => self.resume_position(rest.end),
            };
            if self.page.ends_before(slice_start) {
                return Ok(());
            }
            if self.bytes >= self.bytes_max {
                self.page.end_at(slice_start);
                return Ok(());
            }
            // The first slice is always read completely, so that each call makes progress.
            let bytes_max = if length_ms == SLICE_MS { usize::MAX } else { self.bytes_max.saturating_mul(2) };
            let slice = self.slice(&mut rest, length_ms);
            for api_id in self.store.apis(family(self.filter.request.log()), slice.clone())? {
                self.rows(&api_id, slice.clone(), bytes_max)?;
                if self.bytes >= bytes_max {
                    // Other APIs have not been scanned in this slice, so the next call repeats it.
                    self.page.end_at(slice_start);
                    return Ok(());
                }
            }
            if let Some(api_id) = self.api_of_request() {
                return self.rows(&api_id, rest, self.bytes_max);
            }
            length_ms = length_ms.saturating_mul(2);
        }
        Ok(())
    }

    fn rows(&mut self, api_id: &str, span: Range<u64>, bytes_max: usize) -> Result<(), StoreError> {
        if api_id != ALL_APIS && api_id.starts_with(SOURCE_PREFIX) != self.filter.request.function.is_some() {
            return Ok(());
        }
        if self.is_excepted(api_id) {
            return Ok(());
        }
        let direction = match self.filter.order {
            SortOrder::OldestFirst => Direction::Forward,
            SortOrder::NewestFirst => Direction::Reverse,
        };
        for row in self.store.rows(family(self.filter.request.log()), api_id, span, direction) {
            let row = row?;
            let next = self.resume_position(row.time_ms);
            if self.page.ends_before(next) || self.has_whole_request() {
                break;
            }
            if self.bytes >= bytes_max {
                self.page.end_at(next);
                break;
            }
            let origin = Origin::of(&row);
            let Some((origin, mut lines)) = origin.zip(self.decode(row.value)) else { continue };
            let is_link = self.filter.request.function.is_none() && !lines.function_name.is_empty();
            if is_link {
                let target = self.store.get(EXECUTION, &source(&lines.function_name), row.time_ms, &row.rest)?;
                let Some(mut target) = target.and_then(|value| self.decode(value.into())) else { continue };
                self.retention.apply(&mut target);
                lines = to_execution_log(lines, &target);
            }
            let last = self.newest.entry(origin.spool).or_default();
            *last = origin.sequence.max(*last);
            self.retention.apply(&mut lines);
            self.filter.collect_matches(&origin, &lines, &mut self.page);
        }
        Ok(())
    }

    fn is_excepted(&self, api_id: &str) -> bool {
        let function = self.filter.request.function.as_ref().zip(api_id.strip_prefix(SOURCE_PREFIX));
        function
            .is_some_and(|(filter, name)| filter.except_functions.binary_search_by(|other| (**other).cmp(name)).is_ok())
    }

    /// Decodes a row that the caller may read, and counts it as scanned.
    fn decode(&mut self, value: Box<[u8]>) -> Option<Lines> {
        let message = decompress(value)?;
        self.bytes += message.len();
        Lines::decode(message).ok().filter(|lines| self.is_visible(lines))
    }

    /// Returns whether the caller may read a row. Every read of stored lines passes this check.
    ///
    /// If the row or the query comes from a release without owner IDs, the row belongs to the present owner of its API.
    fn is_visible(&self, lines: &Lines) -> bool {
        let Some(team) = &self.filter.request.team_filter else { return true };
        if lines.owner_id.is_empty() || team.owner_id.is_empty() {
            return lines.api_id == ALL_APIS || team.ids.binary_search(&lines.api_id).is_ok();
        }
        lines.owner_id == team.owner_id
    }

    /// Returns the position at which the page must end when the scan stops early. `time_ms` is the timestamp of the first unread row.
    fn resume_position(&self, time_ms: u64) -> LinePosition {
        match self.filter.order {
            SortOrder::OldestFirst => LinePosition::before(time_ms),
            SortOrder::NewestFirst => LinePosition::before(time_ms.saturating_add(SPAN_MS)),
        }
    }

    /// Removes the next `length_ms` from the unscanned time range `rest`, and returns that slice. A newest-first query takes it from the
    /// end.
    fn slice(&self, rest: &mut Range<u64>, length_ms: u64) -> Range<u64> {
        let at = match self.filter.order {
            SortOrder::OldestFirst => rest.end.min(rest.start.saturating_add(length_ms)),
            SortOrder::NewestFirst => rest.start.max(rest.end.saturating_sub(length_ms)),
        };
        match self.filter.order {
            SortOrder::OldestFirst => std::mem::replace(&mut rest.start, at)..at,
            SortOrder::NewestFirst => at..std::mem::replace(&mut rest.end, at),
        }
    }

    /// In a search by request ID, returns the request's API once one of its lines has been found.
    fn api_of_request(&self) -> Option<String> {
        // A request can invoke several functions.
        let request_id = self.filter.request_id.filter(|_| self.filter.request.function.is_none());
        request_id.and(self.page.api_id()).map(str::to_owned)
    }

    fn has_whole_request(&self) -> bool {
        self.filter.request.log() == Log::Access && self.api_of_request().is_some()
    }
}
