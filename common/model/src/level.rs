//! Feature levels: what documents may use while some nodes of a cluster are of an older release.
//!
//! A release knows the levels up to [`LEVEL`]. A cluster has the highest level that all its nodes know; a leader refuses
//! documents above it. A document carries the least level that knows every field it uses, so that a leader of a newer
//! release makes no document that older nodes must refuse, unless its author asked for something new.
//!
//! Promise: the level of a document follows from the document alone. Absent: raising a cluster's level, which its leader does.

use sluice_proto::model::{
    Account, Alarm, ApiKey, Authorizer, Credential, Deployment, Function, GatewayResponse, IamAccessKey, IamPolicy,
    IamRole, IamUser, Method, Model, RequestValidator, Resource, RestApi, Stage, UsagePlan, UsagePlanKey, VpcLink,
};

/// The newest feature level that this release supports, which its nodes report to the leader.
///
/// A build with the feature `next-level` simulates the following release for upgrade tests: it supports one more level.
pub const LEVEL: u32 = if cfg!(feature = "next-level") { SECOND + 1 } else { SECOND };
/// The level of release 0.1.0, which every node supports.
pub const FIRST: u32 = 1;
/// The level of every field, table and command added since release 0.1.0.
pub const SECOND: u32 = 2;

/// A document that carries the level it needs.
pub trait Leveled {
    /// The least level that knows every field that the document uses.
    fn level_needed(&self) -> u32;

    /// The level that the document carries.
    fn level(&self) -> u32;

    /// Where the document carries its level.
    fn level_mut(&mut self) -> &mut u32;
}

/// The document, carrying the level it needs.
pub fn leveled<D: Leveled>(mut document: D) -> D {
    *document.level_mut() = document.level_needed();
    document
}

/// Implements [`Leveled`] for a document. The optional predicate returns whether the document uses anything of level 2.
macro_rules! impl_leveled {
    ($document:ident) => {
        impl_leveled!($document, |_| false);
    };
    ($document:ident, $needs_second:expr) => {
        impl Leveled for $document {
            fn level_needed(&self) -> u32 {
                let needs_second: fn(&Self) -> bool = $needs_second;
                if needs_second(self) { SECOND } else { FIRST }
            }

            fn level(&self) -> u32 {
                self.level
            }

            fn level_mut(&mut self) -> &mut u32 {
                &mut self.level
            }
        }
    };
}

impl_leveled!(Account, |account| account.account_id.is_some() || account.region.is_some());
impl_leveled!(Alarm, crate::check::alarm::is_extended);
impl_leveled!(ApiKey);
impl_leveled!(Authorizer);
impl_leveled!(Credential);
impl_leveled!(Deployment);
impl_leveled!(Function, |function| !function.sealed_variables.is_empty());
impl_leveled!(GatewayResponse);
impl_leveled!(IamAccessKey);
impl_leveled!(IamPolicy);
impl_leveled!(IamRole);
impl_leveled!(IamUser);
impl_leveled!(Method);
impl_leveled!(Model);
impl_leveled!(RequestValidator);
// Control nodes of release 0.1.0 reject a comma whenever they check the resource again.
impl_leveled!(Resource, |resource| resource.path_part().contains(','));
impl_leveled!(RestApi);
impl_leveled!(Stage, |stage| {
    stage.previous_variables.is_some()
        || stage.reverse_proxy.is_some()
        || stage.access_log_settings.as_ref().is_some_and(|settings| settings.escape_formulas.is_some())
});
impl_leveled!(UsagePlan);
impl_leveled!(UsagePlanKey);
impl_leveled!(VpcLink);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_carries_what_it_needs_whatever_it_said() {
        for said in [0, LEVEL, LEVEL + 1] {
            let stage = leveled(Stage { level: said, ..Stage::default() });
            assert_eq!(stage.level, stage.level_needed());
            assert!((FIRST..=LEVEL).contains(&stage.level));
        }
    }
}
