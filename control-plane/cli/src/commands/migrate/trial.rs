//! Migrates to a temporary node, which validates and compiles the copies as the cluster would.

use sluice_proto::model::{Account, Credential, Kind, WafAction, WebAcl, document};

use super::{Selection, aws::AwsClient, migration::Target, report::Report};
use crate::{client::resource_kind::put, commands::local::scratch::Scratch, error::CliError, output::Output};

impl Selection {
    /// Returns the report of a migration to a new cluster.
    pub(crate) async fn check(&self, scratch: &Scratch, output: Output) -> Result<Report, CliError> {
        self.try_copy(&self.connect(&Target::trial(scratch), output).await?, scratch).await
    }

    /// Returns the report of a dry run. The trial finds the problems that only a write reveals.
    pub(super) async fn dry_run(
        &self,
        aws: &AwsClient,
        target: &Target,
        overwrite: bool,
        scratch: &Scratch,
    ) -> Result<Report, CliError> {
        let account = target.account().await?;
        let listed = target.list(Kind::Credential, &[]).await?.into_iter();
        let names =
            listed.filter_map(|found| if let document::Kind::Credential(one) = found { Some(one.name) } else { None });
        // A team's member may not see the default credential.
        for name in names.chain(account.default_credential.clone()) {
            let (access_key_id, secret_access_key) = (Some("unused".to_owned()), Some("unused".to_owned()));
            let copy = Credential {
                name,
                for_functions: Some(true),
                access_key_id,
                secret_access_key,
                ..Credential::default()
            };
            scratch.session.change(vec![put(document::Kind::Credential(copy), None)]).await?;
        }
        let data_nodes_in_vpc = Some(target.status().await?.data_nodes_in_vpc);
        scratch.set_account(Account { acme_issuer: None, data_nodes_in_vpc, ..account }).await?;
        let trial = self.try_copy(aws, scratch).await?;
        self.copy(aws, target, overwrite, Report::after(trial)).await
    }

    async fn try_copy(&self, aws: &AwsClient, scratch: &Scratch) -> Result<Report, CliError> {
        for id in &self.local_web_acls {
            let default_action = Some(WafAction { allow: Some(Default::default()), ..WafAction::default() });
            let acl = WebAcl { id: id.clone(), name: id.clone(), default_action, ..WebAcl::default() };
            scratch.session.change(vec![put(document::Kind::WebAcl(acl), None)]).await?;
        }
        self.copy(aws, &Target::trial(scratch), false, Report::default()).await
    }
}
