//! The algorithms of S3's `x-amz-checksum-*` headers.

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA512};

pub(super) enum Checksum {
    /// A reflected CRC of `bytes` bytes, which starts with all bits set and is inverted at the end.
    Crc {
        table: Vec<u64>,
        state: u64,
        bytes: usize,
    },
    Digest(Box<Context>),
}

impl Checksum {
    /// Returns the checksum that a lowercase header name selects.
    pub(super) fn from_header(name: &str) -> Option<Self> {
        let digest = |algorithm| Self::Digest(Box::new(Context::new(algorithm)));
        Some(match name.strip_prefix("x-amz-checksum-")? {
            "crc32" => Self::crc(0xEDB8_8320, 4),
            "crc32c" => Self::crc(0x82F6_3B78, 4),
            "crc64nvme" => Self::crc(0x9A6C_9329_AC4B_C9B5, 8),
            "sha1" => digest(&SHA1_FOR_LEGACY_USE_ONLY),
            "sha256" => digest(&SHA256),
            "sha512" => digest(&SHA512),
            _ => return None,
        })
    }

    fn crc(polynomial: u64, bytes: usize) -> Self {
        let entry = |byte: u64| (0..8).fold(byte, |value, _| (value >> 1) ^ (polynomial * (value & 1)));
        Self::Crc { table: (0..256).map(entry).collect(), state: u64::MAX >> (64 - 8 * bytes), bytes }
    }

    pub(super) fn update(&mut self, data: &[u8]) {
        match self {
            Self::Crc { table, state, .. } => {
                let table = table.as_slice();
                for byte in data {
                    *state = table[(*state as u8 ^ *byte) as usize] ^ (*state >> 8);
                }
            }
            Self::Digest(context) => context.update(data),
        }
    }

    pub(super) fn finish(self) -> Vec<u8> {
        match self {
            Self::Crc { state, bytes, .. } => (!state).to_be_bytes()[8 - bytes..].to_vec(),
            Self::Digest(context) => context.finish().as_ref().to_vec(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_crc_has_its_published_check_value() {
        for (name, expected) in [("crc32", "cbf43926"), ("crc32c", "e3069283"), ("crc64nvme", "ae8b14860a799888")] {
            let mut checksum = Checksum::from_header(&format!("x-amz-checksum-{name}")).unwrap();
            checksum.update(b"1234");
            checksum.update(b"56789");
            assert_eq!(hex::encode(checksum.finish()), expected);
        }
    }
}
