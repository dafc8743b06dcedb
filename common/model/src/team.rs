//! Teams: the ownership rule of every table, and the keys of the rows that record ownership.

use sluice_proto::{model::Ownership, raft::Table};

use crate::{catalog::TABLES, owner::PLATFORM};

/// The maximum length of a team's name.
pub const NAME_CHARS_MAX: usize = 64;

/// Determines which teams have access to the rows of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OwnershipRule {
    /// Only the owner sees a row; a share merely lets another owner refer to it. The value is the kind's name in commands and in stored keys.
    Exclusive(&'static str),
    /// Like `Exclusive`, but a share also lets the other team read the row.
    Shareable(&'static str),
    /// A row belongs to the row of this table whose ID is the key component with this index.
    Child(Table, usize),
    /// The team's view of the state has a rule for this table alone.
    Special,
    /// The team's view has all rows. A service that returns such rows must filter them.
    Common,
    /// The team's view has no rows.
    Hidden,
}

/// Returns the ownership rule of a table. The match is exhaustive, so a new table does not compile without a rule.
pub const fn rule(table: Table) -> OwnershipRule {
    use OwnershipRule::{Child, Common, Exclusive, Hidden, Shareable, Special};
    match table {
        Table::RestApi => Exclusive("api"),
        Table::Function => Exclusive("function"),
        Table::ApiKey => Exclusive("key"),
        Table::Plan => Exclusive("plan"),
        Table::Stack => Exclusive("stack"),
        Table::Alarm => Exclusive("alarm"),
        Table::Portal => Exclusive("portal"),
        Table::IamRole => Exclusive("role"),
        Table::IamUser => Exclusive("user"),
        Table::IamAccessKey => Exclusive("access-key"),
        Table::LogGroup => Exclusive("log-group"),
        Table::LogResourcePolicy => Exclusive("log-resource-policy"),
        Table::StagingBucket => Exclusive("bucket"),
        Table::StagingParameter => Exclusive("parameter"),
        Table::IamPolicy => Shareable("policy"),
        Table::Layer => Shareable("layer"),
        Table::Credential => Shareable("credential"),
        Table::VpcLink => Shareable("vpc-link"),
        Table::DomainName => Shareable("domain"),
        Table::Certificate => Shareable("certificate"),
        Table::TrustStore => Shareable("trust-store"),
        Table::ClientCertificate => Shareable("client-certificate"),
        Table::WebAcl => Shareable("web-acl"),
        Table::IpSet => Shareable("ip-set"),
        Table::RegexPatternSet => Shareable("regex-pattern-set"),
        Table::RuleGroup => Shareable("rule-group"),
        Table::Resource | Table::Method | Table::Model | Table::RequestValidator => Child(Table::RestApi, 0),
        Table::Authorizer | Table::GatewayResponse | Table::Route | Table::RouteIntegration => Child(Table::RestApi, 0),
        Table::Stage | Table::Deployment | Table::DocumentationVersion => Child(Table::RestApi, 0),
        Table::PortalReference => Child(Table::RestApi, 0),
        Table::KeyView => Child(Table::ApiKey, 0),
        Table::PlanKey | Table::Quota => Child(Table::Plan, 0),
        Table::Usage => Child(Table::Plan, 1),
        Table::AlarmState | Table::AlarmTransition => Child(Table::Alarm, 0),
        Table::PortalSubscription => Child(Table::Portal, 0),
        Table::StackRecord => Child(Table::Stack, 0),
        Table::TeamLoggingRole => Hidden,
        Table::Team | Table::Owned | Table::CodeArchive | Table::MigrationRecord => Special,
        // No call reads these by digest.
        Table::Content | Table::Part | Table::CodeChunk => Common,
        Table::Account | Table::Setting | Table::InitialDefault | Table::LogDeletion | Table::AlarmsJudged => Common,
        Table::Node | Table::RemovedNode | Table::UsageProcess => Common,
        Table::StackExport | Table::StackObject => Common,
        Table::TeamObject | Table::TeamControlObject | Table::TeamObjectCount | Table::TeamUsage => Hidden,
        Table::TeamUpload | Table::TeamReservation | Table::BackupSchedule | Table::JoinToken => Hidden,
        // Each of these rows is stamped with an owner ID.
        Table::Operator | Table::ManagementGrant | Table::StagedObject | Table::Audit | Table::RefusedCall => Hidden,
        Table::Domain | Table::AcmeAccount | Table::UsageAnswer | Table::Probe | Table::Unspecified => Hidden,
    }
}

/// Returns the name of a table's kind, such as `api`, if each of its rows has an owner of its own.
pub fn kind_name(table: Table) -> Option<&'static str> {
    match rule(table) {
        OwnershipRule::Exclusive(name) | OwnershipRule::Shareable(name) => Some(name),
        _ => None,
    }
}

/// Returns the table and name of every kind that a team can own.
pub fn kinds() -> impl Iterator<Item = (Table, &'static str)> {
    TABLES.iter().filter_map(|table| Some((*table, kind_name(*table)?)))
}

/// Returns the table of the kind with this name.
pub fn table_of_kind(name: &str) -> Option<Table> {
    kinds().find(|(_, known)| *known == name).map(|(table, _)| table)
}

/// Returns the table that records the owners of the rows of `table`.
pub fn ownership_table(table: Table) -> Table {
    match table {
        Table::ApiKey | Table::Stack | Table::StagingBucket | Table::StagingParameter => Table::TeamControlObject,
        _ => Table::TeamObject,
    }
}

/// Returns the table and ID of the object whose ownership applies to a row: the row itself, or its parent.
pub fn owning_object<S: AsRef<str>>(table: Table, key: &[S]) -> Option<(Table, &str)> {
    let (table, index) = match rule(table) {
        OwnershipRule::Exclusive(_) | OwnershipRule::Shareable(_) => (table, 0),
        OwnershipRule::Child(parent, index) => (parent, index),
        _ => return None,
    };
    Some((table, key.get(index)?.as_ref()))
}

/// Returns whether `team` owns an object or shares it.
pub fn may_use(ownership: &Ownership, team: &str) -> bool {
    !team.is_empty() && (ownership.team == team || ownership.shared_with.iter().any(|other| other == team))
}

/// Returns whether the members of `team` see an object of `table`.
pub fn is_visible_to(table: Table, ownership: &Ownership, team: &str) -> bool {
    may_use(ownership, team) && (ownership.team == team || matches!(rule(table), OwnershipRule::Shareable(_)))
}

/// Returns whether the ownership of an object of `table` needs feature level 4.
pub fn needs_level_4(table: Table, ownership: &Ownership) -> bool {
    let is_shareable = matches!(rule(table), OwnershipRule::Shareable(_));
    let shared_with =
        ownership.shared_with.iter().filter(|other| is_shareable && *other != PLATFORM).cloned().collect();
    *ownership != Ownership { team: ownership.team.clone(), shared_with, ..Ownership::default() }
}

/// Returns whether `name` is a valid team name.
pub fn is_name(name: &str) -> bool {
    name.len() <= NAME_CHARS_MAX
        && name.starts_with(|first: char| first.is_ascii_lowercase())
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::describe;

    macro_rules! document_tables {
        ($($kind:ident { table: $table:ident, $($rest:tt)* })+) => {
            const DOCUMENT_TABLES: &[Table] = &[$(Table::$table),+];
        };
    }

    crate::with_kinds!(document_tables);

    #[test]
    fn every_document_kind_has_an_owner_with_a_single_id() {
        let is_object = |table: &&Table| !matches!(table, Table::Account | Table::Team | Table::MigrationRecord);
        for table in DOCUMENT_TABLES.iter().filter(is_object) {
            let (owner, _) = owning_object(*table, &["id"]).unwrap_or_else(|| panic!("{table:?} has no owner"));
            assert_eq!(describe(owner).key_len, Some(1), "{table:?}");
            assert_eq!(kind_name(owner).and_then(table_of_kind), Some(owner), "{table:?}");
        }
    }
}
