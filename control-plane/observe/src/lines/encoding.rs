//! The stored form of a row of log lines: a `Lines` message, or a zero byte, the message's length (32 bits, little-endian) and its LZ4 block.
//!
//! RocksDB compresses only its table files. Compressing a large row first also shrinks the write batch, the write-ahead log, its checksum and
//! the memtable, which together cost more CPU time than the compression.

use bytes::Bytes;
use prost::Message as _;
use sluice_model::level::THIRD;
use sluice_proto::telemetry::Lines;

/// Starts a compressed row. No protobuf message starts with it, because field numbers start at 1.
const LZ4_MARKER: u8 = 0;
/// Smaller rows are cheap to write, and the smallest compress better together in RocksDB's blocks.
const COMPRESSED_BYTES_MIN: usize = 16 * 1024;

/// How new rows are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowEncoding {
    /// Readable by every release.
    Plain,
    /// Large rows are compressed.
    Lz4,
}

impl RowEncoding {
    /// Below feature level 3, a node can still be rolled back to a release that reads only plain rows.
    pub(crate) fn from_feature_level(level: u32) -> Self {
        if level >= THIRD { Self::Lz4 } else { Self::Plain }
    }

    pub(super) fn encode(self, lines: &Lines) -> Vec<u8> {
        let message = lines.encode_to_vec();
        if self == Self::Plain || message.len() < COMPRESSED_BYTES_MIN {
            return message;
        }
        lz4::block::compress(&message, None, true).map_or(message, |block| [&[LZ4_MARKER], &block[..]].concat())
    }
}

/// Returns the encoded `Lines` message of a row in either form, or `None` if the row is corrupt.
pub(super) fn decompress(row: Box<[u8]>) -> Option<Bytes> {
    match &*row {
        [LZ4_MARKER, block @ ..] => lz4::block::decompress(block, None).ok().map(Bytes::from),
        _ => Some(row.into()),
    }
}

#[cfg(test)]
mod tests {
    use sluice_model::level::{FIRST, SECOND};

    use super::*;

    fn lines(count: usize) -> Lines {
        Lines { api_id: "a".into(), text: "GET /pets 200".repeat(count).into(), ..Lines::default() }
    }

    #[test]
    fn rows_stay_readable_by_older_releases_below_level_3() {
        for level in [0, FIRST, SECOND] {
            assert_eq!(RowEncoding::from_feature_level(level).encode(&lines(10_000)), lines(10_000).encode_to_vec());
        }
    }

    #[test]
    fn rows_of_any_size_round_trip_and_large_ones_shrink() {
        for lines in [Lines::default(), lines(1), lines(1_000), lines(10_000)] {
            let row = RowEncoding::from_feature_level(THIRD).encode(&lines);
            assert!(row.len() < COMPRESSED_BYTES_MIN);
            assert_eq!(Lines::decode(decompress(row.into()).unwrap()).unwrap(), lines);
        }
    }

    #[test]
    fn a_truncated_row_is_rejected() {
        let row = RowEncoding::Lz4.encode(&lines(10_000));
        for length in [1, 4, row.len() / 2] {
            assert_eq!(decompress(row[..length].into()), None);
        }
    }
}
