//! The AWS account ID and region that a cluster presents in ARNs, events and function environments.

use std::sync::Arc;

use prost::Message as _;
use sluice_proto::{
    model::Account,
    raft::{PutRow, RowChange, RowRef, Table, row_change},
};

use crate::{LEVEL, iam};

/// The region of a cluster that has not set one.
pub const DEFAULT_REGION: &str = "us-east-1";
/// The `foreignAccounts` mode in which a policy that names another AWS account ID grants no access.
pub const SEPARATE: &str = "separate";
/// The `foreignAccounts` mode in which policies treat every AWS account ID as the cluster's own.
pub const MERGED: &str = "merged";
/// The key of the marker row in `Table::InitialDefault` that makes `foreignAccounts` default to [`SEPARATE`].
pub const SEPARATE_BY_DEFAULT: &str = "separate-accounts";

/// Returns the row change that makes `foreignAccounts` default to [`SEPARATE`] in a new configuration.
pub fn separate_by_default() -> RowChange {
    let row = Some(RowRef { table: Table::InitialDefault.into(), key: vec![SEPARATE_BY_DEFAULT.to_owned()] });
    RowChange { kind: Some(row_change::Kind::Put(PutRow { row, ..PutRow::default() })) }
}

/// A cluster's AWS account ID and region. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct AwsAccount {
    id: Option<Arc<str>>,
    region: Option<Arc<str>>,
    additional_ids: Option<Arc<[String]>>,
    is_separate: bool,
}

impl AwsAccount {
    /// Reads the settings from the account document.
    pub fn from_document(account: &Account) -> Self {
        Self {
            id: account.account_id.as_deref().map(Arc::from),
            region: account.region.as_deref().map(Arc::from),
            additional_ids: Some(account.additional_account_ids.as_slice())
                .filter(|ids| !ids.is_empty())
                .map(Arc::from),
            is_separate: account.foreign_accounts() == SEPARATE,
        }
    }

    /// Returns an account document that has only these settings.
    pub fn to_document(&self) -> Account {
        Account {
            account_id: self.configured_id().map(str::to_owned),
            region: self.configured_region().map(str::to_owned),
            additional_account_ids: self.additional_ids.as_deref().unwrap_or_default().to_vec(),
            foreign_accounts: self.is_separate.then(|| SEPARATE.to_owned()),
            ..Account::default()
        }
    }

    /// Returns the account ID, and the further IDs that an admin has listed as the cluster's own.
    pub fn own_ids(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.id()).chain(self.additional_ids.as_deref().unwrap_or_default().iter().map(String::as_str))
    }

    /// Returns whether other AWS account IDs are distinct from the cluster's, so that naming them in a policy grants no access.
    pub fn is_separate(&self) -> bool {
        self.is_separate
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

    /// Returns the account as seen by a resource that may have a region of its own.
    pub fn in_region(&self, region: Option<&str>) -> Self {
        Self { region: region.map(Arc::from).or_else(|| self.region.clone()), ..self.clone() }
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

/// The region prefix, name and DNS suffix of each partition except `aws`.
const PARTITIONS: [(&str, &str, &str); 7] = [
    ("cn-", "aws-cn", "amazonaws.com.cn"),
    ("us-gov-", "aws-us-gov", "amazonaws.com"),
    ("us-iso-", "aws-iso", "c2s.ic.gov"),
    ("us-isob-", "aws-iso-b", "sc2s.sgov.gov"),
    ("eu-isoe-", "aws-iso-e", "cloud.adc-e.uk"),
    ("us-isof-", "aws-iso-f", "csp.hci.ic.gov"),
    ("eusc-", "aws-eusc", "amazonaws.eu"),
];

/// Returns the ARN partition that contains `region`.
pub fn partition_of(region: &str) -> &'static str {
    PARTITIONS.iter().find(|(prefix, ..)| region.starts_with(prefix)).map_or("aws", |(_, partition, _)| partition)
}

/// Returns the DNS suffix of a partition's endpoints. An unknown partition gets that of `aws`.
pub fn dns_suffix(partition: &str) -> &'static str {
    PARTITIONS.iter().find(|(_, name, _)| *name == partition).map_or("amazonaws.com", |(.., suffix)| suffix)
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
