//! The content codings that the gateway undoes and applies (RFC 9110, section 8.4.1).

use flate2::{Compress, Compression, Decompress, FlushDecompress};

/// A coding of content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coding {
    /// `gzip`, of one member.
    Gzip,
    /// `deflate`, which is the format zlib.
    Deflate,
}

/// Bytes that are coded or made in one go: some hundred microseconds of work, after which the core's other requests have a turn.
pub(crate) const PIECE_BYTES_MAX: usize = 32 * 1024;
/// The window of both codings: 2^15 bytes.
const WINDOW_BITS: u8 = 15;

impl Coding {
    /// Reads the name of a coding, whatever its case.
    pub fn parse(name: &str) -> Option<Self> {
        // RFC 9110, section 8.4.1.3: `x-gzip` is the same.
        let is = |known: &str| name.eq_ignore_ascii_case(known);
        if is("gzip") || is("x-gzip") { Some(Self::Gzip) } else { is("deflate").then_some(Self::Deflate) }
    }

    /// Its name in a header.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Deflate => "deflate",
        }
    }

    /// Decodes at most `bytes_max` bytes from the start of a body, up to any error. Returns `None` if that yields nothing.
    pub fn decode_start(self, coded: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
        let (mut decoder, mut decoded) = (self.undone(), vec![0; bytes_max]);
        // A streamed body reaches the backend up to its error, so that part is returned too.
        let _ = decoder.decompress(coded, &mut decoded, FlushDecompress::None);
        decoded.truncate(decoder.total_out() as usize);
        Some(decoded).filter(|decoded| !decoded.is_empty())
    }

    pub(crate) fn undone(self) -> Decompress {
        match self {
            Self::Gzip => Decompress::new_gzip(WINDOW_BITS),
            Self::Deflate => Decompress::new(true),
        }
    }

    /// At the fastest level, as nginx does: larger ones cost several times as much for a tenth of the size.
    pub(crate) fn applied(self) -> Compress {
        match self {
            Self::Gzip => Compress::new_gzip(Compression::fast(), WINDOW_BITS),
            Self::Deflate => Compress::new(Compression::fast(), true),
        }
    }
}
