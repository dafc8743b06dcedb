//! `vpc-link map` and `vpc-link unmap`: the backends that replace an AWS load balancer or listener.

use clap::Args;
use serde_json::json;
use sluice_model::{limits::PAGE_SIZE_MAX, target::load_balancer};
use sluice_proto::{
    admin::ListRequest,
    model::{VpcLink, document},
};

use super::{cloud_map::CloudMapFlags, health_check::HealthCheckFlags, target};
use crate::{
    args::patch::{remove_from, replace},
    client::{kinds::VPC_LINK, session::Session},
    error::CliError,
};

const FIELD: &str = "mappedArns";

#[derive(Debug, Args)]
#[command(after_help = "\
The mapping is stored as a VPC link that lists the ARN. It takes effect immediately in the whole cluster. Run the command
again to change the targets.

Examples:
  sluice vpc-link map arn:aws:elasticloadbalancing:eu-west-1:123456789012:loadbalancer/net/orders/50dc --target 10.0.0.5:8080
  sluice vpc-link map arn:aws:elasticloadbalancing:eu-west-1:123456789012:listener/app/shop/50dc/f2f7 --link orders")]
pub(crate) struct Map {
    /// ARN of a listener or load balancer; append :PORT to a load balancer's ARN to map only that port
    #[arg(value_parser = arn)]
    arn: String,
    /// Backend server to send requests to: HOST:PORT, a DNS name that has SRV records, or a Cloud Map service; may be
    /// repeated
    #[arg(long = "target", required_unless_present = "link", value_parser = target, value_name = "HOST:PORT")]
    targets: Vec<String>,
    /// Use the targets of this existing VPC link (ID or name)
    #[arg(long, value_name = "LINK", conflicts_with = "targets")]
    link: Option<String>,
    #[command(flatten)]
    health_check: HealthCheckFlags,
    #[command(flatten)]
    cloud_map: CloudMapFlags,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sluice vpc-link unmap arn:aws:elasticloadbalancing:eu-west-1:123456789012:loadbalancer/net/orders/50dc")]
pub(crate) struct Unmap {
    /// ARN of the listener or load balancer, as it was mapped
    #[arg(value_parser = arn)]
    arn: String,
}

impl Map {
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        let Self { arn, targets, link, health_check, cloud_map } = self;
        let links = all_links(session).await?;
        let current = links.iter().find(|link| link.mapped_arns.contains(&arn));
        let (id, mut operations) = match (link, current) {
            (Some(link), _) => {
                let id = session.id_of(&VPC_LINK, &link).await?;
                let mut arns = links.iter().find(|link| link.id == id).cloned().unwrap_or_default().mapped_arns;
                arns.retain(|other| *other != arn);
                arns.push(arn);
                (id, vec![replace(FIELD, json!(arns).to_string())])
            }
            (None, Some(current)) if current.mapped_arns.len() > 1 => {
                let id = &current.id;
                return Err(CliError::usage(format!(
                    "this ARN shares the VPC link {id} with other ARNs; change all of them with `sluice vpc-link set {id}`, \
                     or run `sluice vpc-link unmap {arn}` first"
                )));
            }
            (None, Some(current)) => (current.id.clone(), vec![replace("targetArns", json!(targets).to_string())]),
            (None, None) => {
                let link = VpcLink {
                    name: unused_name(&arn, &links),
                    target_arns: targets,
                    mapped_arns: vec![arn],
                    health_check: health_check.document()?,
                    cloud_map: cloud_map.document(),
                    ..VpcLink::default()
                };
                return VPC_LINK.create(session, document::Kind::VpcLink(link)).await;
            }
        };
        operations.extend(health_check.operations()?.into_iter().chain(cloud_map.operations()));
        VPC_LINK.set(session, &[&id], operations).await
    }
}

impl Unmap {
    pub(super) async fn run(self, session: &Session) -> Result<(), CliError> {
        let links = all_links(session).await?;
        let link = links.iter().find(|link| link.mapped_arns.contains(&self.arn)).ok_or_else(|| {
            CliError::not_found(format!("{} is not mapped; `sluice vpc-link list -o json` shows {FIELD}", self.arn))
        })?;
        VPC_LINK.set(session, &[&link.id], vec![remove_from(FIELD, self.arn)]).await
    }
}

/// Names a new link after the load balancer. `apply` identifies links by name, so the name must be unique.
fn unused_name(arn: &str, links: &[VpcLink]) -> String {
    let base = format!("{}-targets", load_balancer::name(arn).unwrap_or("load-balancer"));
    let mut names = std::iter::once(base.clone()).chain((2..=links.len() + 1).map(|number| format!("{base}-{number}")));
    names.find(|name| links.iter().all(|link| link.name != *name)).unwrap_or_default()
}

async fn all_links(session: &Session) -> Result<Vec<VpcLink>, CliError> {
    let mut links = Vec::new();
    let mut request =
        ListRequest { kind: VPC_LINK.kind.into(), page_size: Some(PAGE_SIZE_MAX), ..ListRequest::default() };
    loop {
        let reply = session.list(request.clone()).await?;
        links.extend(reply.items.into_iter().filter_map(|stored| match stored.document?.kind? {
            document::Kind::VpcLink(link) => Some(link),
            _ => None,
        }));
        if reply.next_page_token.is_empty() {
            return Ok(links);
        }
        request.page_token = Some(reply.next_page_token);
    }
}

fn arn(text: &str) -> Result<String, &'static str> {
    let expected = "expected arn:aws:elasticloadbalancing:REGION:ACCOUNT:listener/... or :loadbalancer/...[:PORT]";
    load_balancer::is_mappable(text).then(|| text.to_owned()).ok_or(expected)
}
