//! The records of objects that were copied from AWS.

use sluice_proto::model::MigrationRecord;

use super::checker::Checker;
use crate::Diagnostics;

const NAME_CHARS_MAX: usize = 1024;
const DIGESTS_CHARS_MAX: usize = 256 * 1024;

/// Checks the size of a record. Only the CLI interprets its contents.
pub(super) fn check(record: &MigrationRecord) -> Diagnostics {
    let mut checker = Checker::of_level(record.level);
    checker.required("object", &record.object);
    checker.text("object", &record.object, NAME_CHARS_MAX);
    checker.text("source", &record.source, NAME_CHARS_MAX);
    checker.text("digests", &record.digests, DIGESTS_CHARS_MAX);
    checker.finish()
}
