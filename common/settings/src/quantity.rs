//! Parses durations and sizes with units, such as `250ms`, `10s`, `5m`, `1h` and `64MiB`.

use std::{ops::RangeInclusive, time::Duration};

/// Unit names and their values, in ascending order.
type Units = [(&'static str, u64)];

const MILLISECOND_UNITS: &Units = &[("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
const BYTE_UNITS: &Units = &[("B", 1), ("", 1), ("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];

/// Returns a clap parser for durations within `range`.
pub fn time_within(range: RangeInclusive<Duration>) -> impl Fn(&str) -> Result<Duration, String> + Clone + Send + Sync {
    let milliseconds = |time: &Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let range = milliseconds(range.start())..=milliseconds(range.end());
    move |text| parse_within(text, "duration", MILLISECOND_UNITS, &range).map(Duration::from_millis)
}

/// A parser of sizes in bytes within `range`, for clap.
pub fn bytes_within(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, String> + Clone + Send + Sync {
    move |text| parse_within(text, "size", BYTE_UNITS, &range)
}

fn parse_within(text: &str, quantity: &str, units: &Units, range: &RangeInclusive<u64>) -> Result<u64, String> {
    let expected = || match (*range.start(), *range.end()) {
        (0, u64::MAX) => format!("expected a {quantity}"),
        (min, max) => format!("expected a {quantity} from {} to {}", format(min, units), format(max, units)),
    };
    match parse(text, units) {
        Some(value) if range.contains(&value) => Ok(value),
        // A bare number has the smallest unit.
        Some(_) if text.parse::<u64>().is_ok() => Err(format!("{}, found {text}{}", expected(), units[0].0)),
        Some(_) => Err(format!("{}, found {text}", expected())),
        None => {
            let names: Vec<_> = units.iter().map(|(name, _)| *name).filter(|name| !name.is_empty()).collect();
            Err(format!("{} as a whole number with a unit ({}), found {text:?}", expected(), names.join(", ")))
        }
    }
}

fn parse(text: &str, units: &Units) -> Option<u64> {
    let (number, unit) = split(text)?;
    number.checked_mul(units.iter().find(|(name, _)| *name == unit)?.1)
}

/// Formats `value` in the largest unit that divides it.
fn format(value: u64, units: &Units) -> String {
    let fits = |(_, scale): &&(&str, u64)| value > 0 && value.is_multiple_of(*scale);
    let (name, scale) = units.iter().rfind(fits).unwrap_or(&units[0]);
    format!("{}{name}", value / scale)
}

fn split(text: &str) -> Option<(u64, &str)> {
    let digits = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    Some((number.parse().ok()?, unit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_a_number_and_a_unit() {
        let parse = time_within(Duration::ZERO..=Duration::from_secs(3_600));
        assert_eq!(parse("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!(parse("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(parse("5m"), Ok(Duration::from_secs(300)));
        for wrong in ["10", "s", "", "1.5s", "10 s", "2h", "99999999999999999999h"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_size_may_have_a_unit() {
        let parse = bytes_within(1..=1 << 30);
        assert_eq!(parse("4096"), Ok(4096));
        assert_eq!(parse("64MiB"), Ok(64 << 20));
        assert_eq!(parse("1GiB"), Ok(1 << 30));
        for wrong in ["0", "2GiB", "1MB", "-1", "", "MiB"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn errors_state_the_range_as_it_can_be_typed() {
        let size = bytes_within(8 << 20..=8 << 30);
        assert_eq!(size("7MiB").unwrap_err(), "expected a size from 8MiB to 8GiB, found 7MiB");
        assert_eq!(size("64").unwrap_err(), "expected a size from 8MiB to 8GiB, found 64B");
        assert_eq!(
            size("64MB").unwrap_err(),
            r#"expected a size from 8MiB to 8GiB as a whole number with a unit (B, KiB, MiB, GiB), found "64MB""#
        );
        let time = time_within(Duration::from_millis(1_500)..=Duration::from_secs(90 * 86_400));
        assert_eq!(time("1s").unwrap_err(), "expected a duration from 1500ms to 90d, found 1s");
    }
}
