//! The AWS account ID and region that a cluster presents in ARNs, events and function environments.

use std::sync::Arc;

use prost::Message as _;
use sluice_proto::model::Account;

use crate::{LEVEL, iam};

/// The region of a cluster that has not set one.
pub const DEFAULT_REGION: &str = "us-east-1";

/// A cluster's AWS account ID and region. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct AwsAccount {
    id: Option<Arc<str>>,
    region: Option<Arc<str>>,
}

impl AwsAccount {
    /// Reads the settings from the account document.
    pub fn from_document(account: &Account) -> Self {
        Self { id: account.account_id.as_deref().map(Arc::from), region: account.region.as_deref().map(Arc::from) }
    }

    /// Reads the settings from the stored account row. A missing or unreadable row gives the defaults.
    pub fn from_row(row: Option<&[u8]>) -> Self {
        let account = row.and_then(|bytes| Account::decode(bytes).ok()).filter(|account| account.level <= LEVEL);
        account.as_ref().map(Self::from_document).unwrap_or_default()
    }

    /// Returns the account ID, or the default.
    pub fn id(&self) -> &str {
        self.configured_id().unwrap_or(iam::ACCOUNT)
    }

    /// Returns the region, or the default.
    pub fn region(&self) -> &str {
        self.configured_region().unwrap_or(DEFAULT_REGION)
    }

    /// Returns the partition of the region.
    pub fn partition(&self) -> &'static str {
        partition_of(self.region())
    }

    /// Returns the account ID if an operator has set it.
    pub fn configured_id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// Returns the region if an operator has set it.
    pub fn configured_region(&self) -> Option<&str> {
        self.region.as_deref()
    }
}

/// Returns the ARN partition that contains `region`.
pub fn partition_of(region: &str) -> &'static str {
    const PARTITIONS: [(&str, &str); 7] = [
        ("cn-", "aws-cn"),
        ("us-gov-", "aws-us-gov"),
        ("us-iso-", "aws-iso"),
        ("us-isob-", "aws-iso-b"),
        ("eu-isoe-", "aws-iso-e"),
        ("us-isof-", "aws-iso-f"),
        ("eusc-", "aws-eusc"),
    ];
    PARTITIONS.iter().find(|(prefix, _)| region.starts_with(prefix)).map_or("aws", |(_, partition)| partition)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_values_have_defaults_and_the_partition_follows_the_region() {
        let unset = AwsAccount::from_row(None);
        assert_eq!((unset.partition(), unset.region(), unset.id()), ("aws", "us-east-1", "000000000000"));
        let document = Account {
            account_id: Some("123456789012".into()),
            region: Some("cn-north-1".into()),
            ..Account::default()
        };
        let set = AwsAccount::from_row(Some(&document.encode_to_vec()));
        assert_eq!((set.partition(), set.region(), set.id()), ("aws-cn", "cn-north-1", "123456789012"));
    }
}
