//! Parses durations: `500ms`, `10s`, `5m`, `1h`, `2d`.

use std::time::Duration;

/// Reads a whole number with a unit.
///
/// # Errors
/// A message for clap that describes the expected format.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    sluice_settings::time_within(Duration::ZERO..=Duration::MAX)(text)
}

/// Reads a duration that must not be zero, such as a timeout.
///
/// # Errors
/// A message for clap that describes the expected format.
pub(crate) fn positive(text: &str) -> Result<Duration, String> {
    Some(parse(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "expected a time above 0, such as 10s".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_a_unit() {
        for (text, millis) in [("500ms", 500), ("10s", 10_000), ("5m", 300_000), ("1h", 3_600_000), ("2d", 172_800_000)]
        {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "10", "s", "1.5s", "-1s", "10 s", "99999999999999999999s", "18446744073709551615d", "10é"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
