//! The 128-bit hash that identifies stages, paths, authorizers and token buckets.

use sluice_model::Digest;

/// The first 16 bytes of the digest of `bytes`.
pub(crate) fn hash128(bytes: &[u8]) -> u128 {
    let digest = Digest::of(bytes);
    let mut first = [0; 16];
    first.copy_from_slice(&digest.0[..16]);
    u128::from_le_bytes(first)
}
