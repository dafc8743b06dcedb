//! The `sealed:BASE64` form of a secret.
//!
//! A value that a team's member has sealed starts with `sluice-team:OWNER_ID:`. That tag is part of the associated data, so the value does
//! not decrypt if the tag is changed or removed.

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::{CredentialKey, SEALED, sealed_text};

const TEAM_TAG: &str = "sluice-team:";

impl CredentialKey {
    /// Binds the plaintext values that this key seals to the owner ID `team`. Values that are already sealed retain their team.
    #[must_use]
    pub fn for_team(self, team: Option<&str>) -> Self {
        Self { team: team.map(Into::into), ..self }
    }

    /// Returns the owner ID of the team that a `sealed:` value names. Only decryption authenticates it.
    pub fn sealing_team(&self, value: &str) -> Option<String> {
        let bytes = STANDARD.decode(sealed_text(value)?).ok()?;
        let tag = std::str::from_utf8(split_tag(&bytes).0).ok()?;
        tag.strip_prefix(TEAM_TAG)?.strip_suffix(':').map(str::to_owned)
    }

    pub(crate) fn seal_text(&self, label: &[u8], text: &str) -> String {
        let tag = self.team.as_ref().map(|team| format!("{TEAM_TAG}{team}:")).unwrap_or_default();
        self.seal_tagged(tag.as_bytes(), label, text)
    }

    pub(super) fn open_text(&self, label: &[u8], base64: &str) -> Option<String> {
        let bytes = STANDARD.decode(base64).ok()?;
        let (tag, ciphertext) = split_tag(&bytes);
        String::from_utf8(self.open_bytes(&[tag, label].concat(), ciphertext)?).ok()
    }

    /// Encrypts a value again with the current key. Returns `None` if it does not decrypt.
    pub(super) fn reseal_text(&self, label: &[u8], base64: &str) -> Option<String> {
        let bytes = STANDARD.decode(base64).ok()?;
        Some(self.seal_tagged(split_tag(&bytes).0, label, &self.open_text(label, base64)?))
    }

    fn seal_tagged(&self, tag: &[u8], label: &[u8], text: &str) -> String {
        let ciphertext = self.seal_bytes(&[tag, label].concat(), text.as_bytes());
        format!("{SEALED}{}", STANDARD.encode([tag, ciphertext.as_slice()].concat()))
    }
}

/// Splits a value into its team tag, which may be empty, and its ciphertext.
fn split_tag(bytes: &[u8]) -> (&[u8], &[u8]) {
    let name_len = bytes.strip_prefix(TEAM_TAG.as_bytes()).and_then(|rest| rest.iter().position(|byte| *byte == b':'));
    bytes.split_at(name_len.map_or(0, |len| TEAM_TAG.len() + len + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_team_of_a_value_survives_resealing_and_cannot_be_replaced() {
        let sealed = CredentialKey::of(&[1; 32], None).for_team(Some("shop")).seal_text(b"label", "secret");
        let key = CredentialKey::with_rotations(&[1; 32], &[7; 32], None).for_team(Some("bank"));
        let resealed = key.reseal_text(b"label", sealed_text(&sealed).unwrap()).unwrap();
        assert_eq!(key.sealing_team(&resealed).as_deref(), Some("shop"));
        assert_eq!(key.open_secret(b"label", &resealed).as_deref(), Some("secret"));
        let bytes = STANDARD.decode(sealed_text(&resealed).unwrap()).unwrap();
        for tag in ["", "sluice-team:bank:"] {
            let relabelled = STANDARD.encode([tag.as_bytes(), split_tag(&bytes).1].concat());
            assert_eq!(key.open_text(b"label", &relabelled), None);
        }
    }
}
