//! Opens request files, and reads the headers that the user adds.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

use encoding_rs_io::DecodeReaderBytesBuilder;
use http::{HeaderMap, HeaderName, HeaderValue};

use super::record::METHOD_OVERRIDES;
use crate::{error::CliError, input::files::read_text};

/// The headers that select the destination of a request or delimit it.
const RESERVED_HEADERS: [&str; 5] = ["host", "content-length", "transfer-encoding", "connection", "upgrade"];

/// Opens a file, or stdin for `-`, as a stream of UTF-8.
pub(super) fn open(path: &Path) -> io::Result<impl Read + use<>> {
    let source: Box<dyn Read> =
        if path.as_os_str() == "-" { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    // Firehose can compress the data of a subscription filter a second time.
    let source = decompressed(decompressed(source)?)?;
    Ok(DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(source))
}

fn decompressed(mut source: Box<dyn Read>) -> io::Result<Box<dyn Read>> {
    let mut magic = Vec::new();
    source.by_ref().take(4).read_to_end(&mut magic)?;
    let source = io::Cursor::new(magic.clone()).chain(source);
    Ok(match magic[..] {
        [0x1f, 0x8b, ..] => Box::new(flate2::read::MultiGzDecoder::new(source)),
        [0x28, 0xb5, 0x2f, 0xfd] => Box::new(zstd::Decoder::new(source)?),
        [b'P', b'K', 3, 4] | [b'B', b'Z', b'h', _] | [0xfd, b'7', b'z', b'X'] => {
            return Err(io::Error::other("only gzip and zstd are supported; unpack the file first"));
        }
        _ => Box::new(source),
    })
}

/// Reads `NAME: VALUE` lines from `file`, and the variables that `NAME=VARIABLE` pairs name. Errors quote neither.
pub(super) fn headers(file: Option<&Path>, variables: &[String]) -> Result<HeaderMap, CliError> {
    let mut headers = HeaderMap::new();
    let mut add = |location: String, pair: Option<(&str, &str)>, expected: &str| {
        let pair = pair.and_then(|(name, value)| {
            name.trim().parse::<HeaderName>().ok().zip(HeaderValue::from_bytes(value.trim().as_bytes()).ok())
        });
        let (name, value) = pair.ok_or_else(|| CliError::usage(format!("{location}: expected {expected}")))?;
        if RESERVED_HEADERS.iter().chain(&METHOD_OVERRIDES).any(|reserved| name == *reserved) {
            return Err(CliError::usage(format!("{location}: the header {name} cannot be set")));
        }
        headers.try_append(name, value).map(drop).map_err(|_| CliError::usage(format!("{location}: too many headers")))
    };
    if let Some(path) = file {
        for (line, number) in read_text(path)?.lines().map(str::trim).zip(1..) {
            if !line.is_empty() && !line.starts_with('#') {
                add(format!("{}:{number}", path.display()), line.split_once(':'), "NAME: VALUE")?;
            }
        }
    }
    for (pair, number) in variables.iter().zip(1..) {
        let (name, variable) = pair.split_once('=').unwrap_or_default();
        let value = std::env::var(variable).ok().filter(|value| !value.is_empty());
        let expected = "NAME=VARIABLE, where the environment variable contains the header's value";
        add(format!("--header-env number {number}"), value.as_deref().map(|value| (name, value)), expected)?;
    }
    Ok(headers)
}
