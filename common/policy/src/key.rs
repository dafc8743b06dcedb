//! Condition keys, and the normal form of those whose values name an account.
//!
//! A cluster is one account, and the IAM paths of its roles are ignored. Conditions therefore identify a caller as `Principal` does: by
//! name, whatever account number a policy uses. Both sides of a comparison are normalized.

use std::borrow::Cow;

use sluice_model::iam::{ACCOUNT, TEAM_KEY};

use crate::policy::Polarity;

/// The condition keys that the gateway supplies, in lower case. An entry that ends in `/` is a prefix for tag keys.
pub(crate) const SUPPLIED: [&str; 21] = [
    "aws:currenttime",
    "aws:epochtime",
    "aws:multifactorauthpresent",
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalisawsservice",
    "aws:principaltag/",
    "aws:principaltype",
    "aws:referer",
    "aws:requestedregion",
    "aws:resourceaccount",
    "aws:securetransport",
    "aws:sourceip",
    "aws:sourcevpc",
    "aws:sourcevpce",
    "aws:tokenissuetime",
    "aws:useragent",
    "aws:userid",
    "aws:username",
    "aws:viaawsservice",
    "aws:vpcsourceip",
];

/// AWS condition keys that policies may use but that Sluice never sets on a request to an API.
const ALWAYS_ABSENT: [&str; 31] = [
    "aws:assumedroot",
    "aws:calledvia",
    "aws:calledviafirst",
    "aws:calledvialast",
    "aws:ec2instancesourceprivateipv4",
    "aws:ec2instancesourcevpc",
    "aws:federatedprovider",
    "aws:multifactorauthage",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:principalservicename",
    "aws:principalservicenameslist",
    "aws:requesttag/",
    "aws:resourceorgid",
    "aws:resourceorgpaths",
    "aws:resourcetag/",
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceidentity",
    "aws:sourceorgid",
    "aws:sourceorgpaths",
    "aws:sourcevpcarn",
    "aws:tagkeys",
    "aws:vpceaccount",
    "aws:vpceorgid",
    "aws:vpceorgpaths",
    "lambda:eventsourcetoken",
    "lambda:functionurlauthtype",
    "lambda:invokedviafunctionurl",
    "sts:externalid",
    "sts:rolesessionname",
];

/// The kind of value that a condition key has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyKind {
    /// A value that is compared as written.
    Plain,
    /// An account ID.
    Account,
    /// The ARN of a user or role.
    PrincipalArn,
    /// The key never has a value, because only AWS sets it.
    AlwaysAbsent,
}

impl KeyKind {
    /// Classifies a key in any letter case; `None` for an unknown one.
    pub(crate) fn new(key: &str) -> Option<Self> {
        let key = key.to_ascii_lowercase();
        let name = match key.split_once('/') {
            Some((_, "")) => return None,
            Some((name, _)) => &key[..=name.len()],
            None => &key,
        };
        match name {
            "aws:principalaccount" | "aws:resourceaccount" => Some(Self::Account),
            "aws:principalarn" => Some(Self::PrincipalArn),
            TEAM_KEY => Some(Self::Plain),
            _ if SUPPLIED.contains(&name) => Some(Self::Plain),
            _ => ALWAYS_ABSENT.contains(&name).then_some(Self::AlwaysAbsent),
        }
    }

    /// Normalizes the account IDs and principal ARNs in a condition value, so that comparisons ignore the account number.
    pub(crate) fn normalize(self, value: &str, polarity: Polarity) -> Cow<'_, str> {
        match self {
            Self::Account if is_number(value) => ACCOUNT.into(),
            Self::Account if value.chars().all(|letter| matches!(letter, '0'..='9' | '*' | '?')) => {
                zeroed(value).into()
            }
            Self::PrincipalArn => principal_arn(value, polarity).into(),
            Self::Account | Self::Plain | Self::AlwaysAbsent => value.into(),
        }
    }
}

fn principal_arn(pattern: &str, polarity: Polarity) -> String {
    let Some((head, path)) = pattern.split_once('/') else { return without_account(pattern) };
    let name = path.rsplit('/').next().unwrap_or_default();
    // Without its path, `role/team/*` would match every role.
    let needs_path = head.ends_with("assumed-role") || (selects_by_path(pattern) && polarity == Polarity::Grants);
    format!("{}/{}", without_account(head), if needs_path { path } else { name })
}

/// Whether an ARN pattern selects users or roles only by their IAM path.
pub(crate) fn selects_by_path(pattern: &str) -> bool {
    pattern.rsplit_once('/').is_some_and(|(before, name)| before.contains('/') && name.bytes().all(|byte| byte == b'*'))
}

/// Normalizes the partition and account in the part of an ARN pattern before its first slash.
fn without_account(head: &str) -> String {
    let fields: Vec<&str> = head.split(':').collect();
    let normalized = fields.iter().enumerate().map(|(index, field)| {
        if index == 1 && field.starts_with("aws-") {
            return if fields.len() > 2 { "aws" } else { "aws*" }.to_owned();
        }
        if index > 0 && is_number(field) {
            return ACCOUNT.to_owned();
        }
        let pieces: Vec<&str> = field.split('*').collect();
        let normalized = pieces.iter().enumerate().map(|(position, piece)| {
            // Other digits between wildcards may be part of a name.
            let touches_colon =
                (position == 0 && index > 0) || (position + 1 == pieces.len() && index + 1 < fields.len());
            let is_digits = piece.bytes().all(|byte| byte.is_ascii_digit() || byte == b'?');
            if is_digits && (touches_colon || piece.len() == ACCOUNT.len()) {
                zeroed(piece)
            } else {
                (*piece).to_owned()
            }
        });
        normalized.collect::<Vec<_>>().join("*")
    });
    normalized.collect::<Vec<_>>().join(":")
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn zeroed(text: &str) -> String {
    text.replace(|letter: char| letter.is_ascii_digit(), "0")
}
