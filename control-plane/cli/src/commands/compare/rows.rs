//! Splits CSV rows with the `csv` crate, one line at a time, because a file can mix rows with other formats.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    io::{Cursor, SeekFrom},
    sync::LazyLock,
};

use csv::{Position, Reader, ReaderBuilder, StringRecord};
use regex::Regex;

use super::record::regex;

type RowReader = Reader<Cursor<String>>;

/// Spaces before an opening quote, which would make the quote part of the cell.
static PADDING: LazyLock<Regex> = LazyLock::new(|| regex(r#"(^|[,;|\t]) +""#));

thread_local! {
    /// One reader for each delimiter. Building a reader costs far more than reading a row.
    static READERS: RefCell<BTreeMap<u8, RowReader>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns the most frequent delimiter in a line.
pub(super) fn delimiter(line: &str) -> u8 {
    b"|\t;,".iter().copied().max_by_key(|delimiter| line.matches(char::from(*delimiter)).count()).unwrap_or(b',')
}

/// Returns the trimmed cells of a row.
pub(super) fn cells(row: &str, delimiter: u8) -> Vec<String> {
    read(row, delimiter).iter().map(|cell| cell.trim().to_owned()).collect()
}

/// Returns whether a line ends inside a quoted cell.
pub(super) fn is_incomplete(line: &str, delimiter: u8) -> bool {
    read(&format!("{line}\n"), delimiter).as_slice().ends_with('\n')
}

fn read(row: &str, delimiter: u8) -> StringRecord {
    let result = READERS.with_borrow_mut(|readers| {
        let reader = readers.entry(delimiter).or_insert_with(|| new_reader(delimiter));
        *reader.get_mut() = Cursor::new(PADDING.replace_all(row, "$1\"").into_owned());
        // Seeking resets the parser, which then returns the first row instead of skipping it as a header.
        reader.seek_raw(SeekFrom::Start(0), Position::new())?;
        let mut cells = StringRecord::new();
        reader.read_record(&mut cells).map(|_| cells)
    });
    result.expect("a flexible reader accepts any UTF-8 in memory")
}

fn new_reader(delimiter: u8) -> RowReader {
    ReaderBuilder::new().delimiter(delimiter).flexible(true).from_reader(Cursor::default())
}
