//! Tokens of callers: JSON Web Tokens, signed with RS256.
//!
//! RFC 7515, RFC 7519; RFC 8725 for what a verifier must not let the token decide: the algorithm is this one, and a key comes from the
//! issuer that the configuration names. AWS: "Control access to REST APIs using Amazon Cognito user pools as an authorizer".

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::Deserialize;
use serde_json::{Map, Value};
use time::OffsetDateTime;

use crate::{decision::Decision, decisions::Refusal, keys::Key};

/// The algorithm, the only one that user pools use.
const ALGORITHM: &str = "RS256";
/// Seconds by which an issuer's clock may be ahead of this one.
const AHEAD_S: u64 = 60;

/// A token that was read, and not verified yet.
#[derive(Debug)]
pub struct Token {
    key_id: String,
    claims: Map<String, Value>,
    /// What is signed, and by what.
    signed: String,
    signature: Vec<u8>,
}

/// What is wrong with the claims of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// This one is missing, or is not what it has to be.
    Claim(&'static str),
    /// Its time is over.
    Expired,
}

impl From<Flaw> for Refusal {
    fn from(flaw: Flaw) -> Self {
        match flaw {
            Flaw::Claim(_) => Self::Unauthorized,
            Flaw::Expired => Self::Expired,
        }
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a verifier must understand; this one knows none.
    crit: Option<Value>,
}

impl Token {
    /// Reads a token, with `Bearer` before it or not; `None` for what is none, or is signed in another way.
    pub fn read(text: &str) -> Option<Self> {
        // RFC 9110, section 11.1: a scheme is case-insensitive.
        let bearer = text.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("Bearer"));
        let text = bearer.map_or(text, |(_, token)| token).trim();
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header: Header = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(header).ok()?).ok()?;
        if header.alg != ALGORITHM || header.crit.is_some() {
            return None;
        }
        let claims = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        Some(Self { key_id: header.kid.unwrap_or_default(), claims, signed: signed.to_owned(), signature })
    }

    /// Returns who says to have issued it.
    pub fn issuer(&self) -> Option<&str> {
        self.claims.get("iss")?.as_str()
    }

    /// Returns the ID of the signing key, or an empty string if the token has no `kid`.
    pub fn key_id(&self) -> &str {
        &self.key_id
    }

    /// Returns what the token says of its caller, which holds until it expires. `is_audience` is asked for whom it may be.
    ///
    /// # Errors
    /// `Unauthorized`; `Expired`.
    pub fn verify(self, key: &Key, now: SystemTime, is_audience: impl Fn(&str) -> bool) -> Result<Decision, Refusal> {
        if !key.has_signed(self.signed.as_bytes(), &self.signature) {
            return Err(Refusal::Unauthorized);
        }
        let until = Instant::now().checked_add(self.time_left(now, is_audience)?);
        let bytes = self.signed.len();
        let claims = self.claims.into_iter().map(|(name, value)| (text_of(&name, value), name));
        Ok(Decision::of_claims(claims.map(|(text, name)| (name, text.into())).collect(), bytes, until))
    }

    /// Returns for how long its claims hold, whoever has signed it.
    ///
    /// # Errors
    /// The first flaw.
    pub fn time_left(&self, now: SystemTime, is_audience: impl Fn(&str) -> bool) -> Result<Duration, Flaw> {
        let now_s = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        // A time that is no number is no time: it must not pass for one that is not there.
        let time = |name| self.claims.get(name).map(|time| time.as_f64().ok_or(Flaw::Claim(name))).transpose();
        let until_s = time("exp")?.ok_or(Flaw::Claim("exp"))?;
        for name in ["nbf", "iat"] {
            if time(name)?.is_some_and(|from_s| from_s > (now_s + AHEAD_S) as f64) {
                return Err(Flaw::Claim(name));
            }
        }
        if !self.is_for(is_audience) {
            return Err(Flaw::Claim("aud"));
        }
        // A cast from float to integer saturates.
        let left_s = (until_s as u64).saturating_sub(now_s);
        if left_s == 0 { Err(Flaw::Expired) } else { Ok(Duration::from_secs(left_s)) }
    }

    /// Access tokens of user pools have a `client_id` in the place of `aud`.
    fn is_for(&self, is_audience: impl Fn(&str) -> bool) -> bool {
        match self.claims.get("aud").or_else(|| self.claims.get("client_id")) {
            Some(Value::String(audience)) => is_audience(audience),
            Some(Value::Array(audiences)) => audiences.iter().filter_map(Value::as_str).any(is_audience),
            _ => is_audience(""),
        }
    }
}

/// A claim as AWS shows it: texts all, lists with commas, and times as Java writes them.
fn text_of(name: &str, value: Value) -> String {
    match value {
        Value::String(text) => text,
        Value::Array(items) => {
            let items: Vec<String> = items.into_iter().map(|item| text_of("", item)).collect();
            items.join(",")
        }
        Value::Number(number) if matches!(name, "exp" | "iat") => {
            number.as_i64().and_then(java_date).unwrap_or_else(|| number.to_string())
        }
        other => other.to_string(),
    }
}

/// `Wed Jul 05 15:50:36 UTC 2017`.
fn java_date(seconds: i64) -> Option<String> {
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
    let (weekday, month) = (time.weekday().to_string(), time.month().to_string());
    let (hour, minute, second) = time.to_hms();
    let (day, year) = (time.day(), time.year());
    Some(format!("{} {} {day:02} {hour:02}:{minute:02}:{second:02} UTC {year}", &weekday[..3], &month[..3]))
}

#[cfg(test)]
mod tests;
