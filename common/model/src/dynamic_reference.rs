//! CloudFormation's dynamic references to Secrets Manager and Parameter Store.
//!
//! AWS, "Get values stored in other services using dynamic references". A reference can be part of a longer string.

/// The text that starts every reference.
pub const START: &str = "{{resolve:";
const END: &str = "}}";
/// Maximum bytes between [`START`] and the closing braces: an ARN of 2,048 bytes and its selectors.
const BYTES_MAX: usize = 4_096;

/// A value in another service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum DynamicReference {
    /// `secretsmanager:ID[:SecretString[:JSON-KEY[:VERSION-STAGE[:VERSION-ID]]]]`
    Secret {
        /// The secret's name or ARN.
        id: String,
        /// The member to select, if the secret is a JSON object.
        json_key: Option<String>,
        /// The staging label of the version.
        version_stage: Option<String>,
        /// The ID of the version.
        version_id: Option<String>,
    },
    /// `ssm:NAME[:VERSION]` or `ssm-secure:NAME[:VERSION]`
    Parameter {
        /// The parameter's name or ARN, with any version, as `GetParameter` accepts it.
        name: String,
        /// Whether the reference uses `ssm-secure`.
        is_secure: bool,
    },
}

/// A part of a string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Segment<'a> {
    /// Literal text.
    Text(&'a str),
    /// A reference to replace.
    Reference(DynamicReference),
}

/// A malformed reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid dynamic reference: {0}")]
pub struct SyntaxError(&'static str);

/// Splits a string into literal text and references.
///
/// # Errors
/// The first malformed reference.
pub fn parse(mut text: &str) -> Result<Vec<Segment<'_>>, SyntaxError> {
    let mut segments = Vec::new();
    while let Some((literal, rest)) = text.split_once(START) {
        let (body, rest) = rest.split_once(END).ok_or(SyntaxError("the closing braces are missing"))?;
        segments.extend([Segment::Text(literal), Segment::Reference(DynamicReference::parse(body)?)]);
        text = rest;
    }
    segments.push(Segment::Text(text));
    segments.retain(|segment| *segment != Segment::Text(""));
    Ok(segments)
}

impl DynamicReference {
    /// Returns whether the value must not be stored or displayed in plain text.
    pub fn is_secret(&self) -> bool {
        !matches!(self, Self::Parameter { is_secure: false, .. })
    }

    fn parse(body: &str) -> Result<Self, SyntaxError> {
        if body.len() > BYTES_MAX {
            return Err(SyntaxError("it is longer than 4,096 bytes"));
        }
        if body.contains('{') {
            return Err(SyntaxError("it cannot contain a variable or another reference"));
        }
        match body.split_once(':') {
            Some(("secretsmanager", key)) => Self::parse_secret(key),
            Some((service @ ("ssm" | "ssm-secure"), key)) => {
                let (name, version) = split_id(key, 6)?;
                let name = match version {
                    "" => name,
                    _ if version.bytes().all(|byte| byte.is_ascii_digit()) => key,
                    _ => return Err(SyntaxError("a parameter's version must be a number")),
                };
                Ok(Self::Parameter { name: name.to_owned(), is_secure: service == "ssm-secure" })
            }
            _ => Err(SyntaxError("expected secretsmanager:ID, ssm:NAME or ssm-secure:NAME")),
        }
    }

    fn parse_secret(key: &str) -> Result<Self, SyntaxError> {
        let (id, selectors) = split_id(key, 7)?;
        let mut selectors = selectors.split(':');
        let [field, json_key, version_stage, version_id] =
            [(); 4].map(|()| selectors.next().filter(|text| !text.is_empty()).map(str::to_owned));
        if selectors.next().is_some() || field.is_some_and(|field| field != "SecretString") {
            return Err(SyntaxError(
                "expected secretsmanager:ID[:SecretString[:JSON-KEY[:VERSION-STAGE[:VERSION-ID]]]]",
            ));
        }
        if version_stage.is_some() && version_id.is_some() {
            return Err(SyntaxError("specify a version stage or a version ID, not both"));
        }
        Ok(Self::Secret { id: id.to_owned(), json_key, version_stage, version_id })
    }
}

/// Splits `key` after its leading name, or after its leading ARN of `arn_fields` fields.
fn split_id(key: &str, arn_fields: usize) -> Result<(&str, &str), SyntaxError> {
    let colons = if key.starts_with("arn:") { arn_fields - 1 } else { 0 };
    let (id, rest) = key.match_indices(':').nth(colons).map_or((key, ""), |(at, _)| (&key[..at], &key[at + 1..]));
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"/_+=.@!:-".contains(&byte);
    if id.split(':').nth(colons).is_none_or(str::is_empty) || !id.bytes().all(is_allowed) {
        return Err(SyntaxError("expected a name of a-z, A-Z, 0-9 and /_+=.@!-, or a complete ARN"));
    }
    Ok((id, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secret(id: &str, selectors: [&str; 3]) -> DynamicReference {
        let [json_key, version_stage, version_id] = selectors.map(|text| (!text.is_empty()).then(|| text.to_owned()));
        DynamicReference::Secret { id: id.into(), json_key, version_stage, version_id }
    }

    #[test]
    fn the_forms_of_cloudformation_are_parsed() {
        let arn = "arn:aws:secretsmanager:us-west-2:123456789012:secret:rds!db-a1b2c3";
        let parameter = |name: &str, is_secure| DynamicReference::Parameter { name: name.into(), is_secure };
        for (body, expected) in [
            ("secretsmanager:db", secret("db", [""; 3])),
            ("secretsmanager:db::::", secret("db", [""; 3])),
            ("secretsmanager:db:SecretString:user name:AWSPREVIOUS", secret("db", ["user name", "AWSPREVIOUS", ""])),
            (&format!("secretsmanager:{arn}:SecretString:::v1"), secret(arn, ["", "", "v1"])),
            ("ssm:/shop/url", parameter("/shop/url", false)),
            ("ssm-secure:key:10", parameter("key:10", true)),
            ("ssm:arn:aws:ssm:eu-west-1:1:parameter/a:2", parameter("arn:aws:ssm:eu-west-1:1:parameter/a:2", false)),
        ] {
            let segments = [Segment::Text("{"), Segment::Reference(expected), Segment::Text("}")];
            assert_eq!(parse(&["{", START, body, END, "}"].concat()).unwrap(), segments);
        }
    }

    #[test]
    fn malformed_references_are_rejected() {
        for rest in [
            "ssm:a",
            "ssm:}}",
            "ssm:a:label}}",
            "ssm:${Name}}}",
            "vault:a}}",
            "secretsmanager:a:password}}",
            "secretsmanager:a:::stage:id}}",
            "secretsmanager:a:::::}}",
            "secretsmanager:arn:aws:secretsmanager}}",
        ] {
            assert!(parse(&[START, rest].concat()).is_err(), "{rest}");
        }
    }
}
