//! VPC links: named pools of private backends.

use sluice_model::{Diagnostic, codes};
use sluice_proto::{model::VpcLink, raft::Table};

use super::{OperationPlan, Planner, check_id, checked, planned};
use crate::{document::read, error::AdminError};

impl Planner<'_> {
    /// Creates or replaces a VPC link. The caller may choose the ID, to match the one in an API exported from AWS.
    pub(crate) fn put_vpc_link(
        &mut self,
        mut link: VpcLink,
        expected: Option<u64>,
    ) -> Result<OperationPlan, AdminError> {
        if link.id.is_empty() {
            let view = self.view;
            link.id = self.ids.short(|id| read::exists(view, Table::VpcLink, &[id.to_owned()]));
        }
        check_id(&link.id, "id")?;
        self.leveled(&mut link)?;
        let (_, expected) = self.present(&link, expected)?;
        let mut warnings = checked(&link)?;
        warnings.extend(unused_health_check(&link).map(Into::into));
        self.check_mapped_once(&link)?;
        let rows = vec![self.row(&link, Vec::new(), expected)?];
        Ok(OperationPlan { warnings, ..planned(link, rows) })
    }

    /// Rejects an ARN that another link already maps.
    fn check_mapped_once(&self, link: &VpcLink) -> Result<(), AdminError> {
        let others = if link.mapped_arns.is_empty() { Vec::new() } else { read::vpc_links(self.view) };
        for (index, arn) in link.mapped_arns.iter().enumerate() {
            if let Some(other) = others.iter().find(|other| other.id != link.id && other.mapped_arns.contains(arn)) {
                let message = format!("{arn} is already mapped to the VPC link {} ({})", other.id, other.name);
                let hint = format!("remove that mapping first: `sluice vpc-link unmap {arn}`");
                return Err(AdminError::invalid(format!("mappedArns[{index}]"), message, hint));
            }
        }
        Ok(())
    }
}

/// Warns about a health check that probably belongs on the link that maps an ARN.
fn unused_health_check(link: &VpcLink) -> Option<Diagnostic> {
    let message = "the link has no targets, so its health check covers only Cloud Map services that integrations name";
    let hint =
        "to check the backends of a load balancer or listener, pass the health check flags to `sluice vpc-link map`";
    let is_unused = link.health_check.is_some() && link.target_arns.is_empty() && link.cloud_map.is_none();
    is_unused.then(|| Diagnostic::warning(codes::HEALTH_CHECK_UNUSED, "healthCheck", message).hint(hint))
}
