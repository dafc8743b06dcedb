//! VPC links.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::{Value, json};
use sluice_proto::model::{VpcLink, VpcLinkNetwork};

use super::{
    members::{StringMap, replace, require, timestamp},
    pagination, store,
};
use crate::{
    error::Result,
    operation::{Call, Operation, operations},
};

pub(in crate::services::apigateway) const OPERATIONS: &[Operation] = operations! {
    CreateVpcLink: POST "/v2/vpclinks" 201 => create;
    GetVpcLinks: GET "/v2/vpclinks" 200 => list;
    GetVpcLink: GET "/v2/vpclinks/{link}" 200 => get;
    UpdateVpcLink: PATCH "/v2/vpclinks/{link}" 200 => update;
    DeleteVpcLink: DELETE "/v2/vpclinks/{link}" 202 => delete;
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Settings {
    name: Option<String>,
    subnet_ids: Option<Vec<String>>,
    security_group_ids: Option<Vec<String>>,
    tags: Option<StringMap>,
}

async fn create(call: Call) -> Result<Value> {
    let settings: Settings = call.input.members()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let network = VpcLinkNetwork {
        subnet_ids: settings.subnet_ids.unwrap_or_default(),
        security_group_ids: settings.security_group_ids.unwrap_or_default(),
        created_date: i64::try_from(now.as_secs()).ok(),
    };
    let link = VpcLink {
        name: settings.name.unwrap_or_default(),
        network: Some(network),
        tags: settings.tags.unwrap_or_default(),
        ..VpcLink::default()
    };
    require(&link.name, "Name")?;
    Ok(render(&store::create(&call, link).await?))
}

async fn list(call: Call) -> Result<Value> {
    Ok(pagination::respond(&pagination::top_level(&call, |link: &VpcLink| &link.id).await?, render))
}

async fn get(call: Call) -> Result<Value> {
    Ok(render(&call.admin.get(&[call.input.label("link")]).await?))
}

async fn update(call: Call) -> Result<Value> {
    let settings: Settings = call.input.members()?;
    let edit = |link: &mut VpcLink| {
        replace(&mut link.name, settings.name.clone());
        Ok(require(&link.name, "Name")?)
    };
    Ok(render(&store::update(&call, &[call.input.label("link")], edit).await?))
}

async fn delete(call: Call) -> Result<Value> {
    store::delete::<VpcLink>(&call, &[call.input.label("link")]).await.map(|()| json!({}))
}

fn render(link: &VpcLink) -> Value {
    let network = link.network.clone().unwrap_or_default();
    let status_message = if link.target_arns.is_empty() {
        "Requests to a listener go to the backends set with `sluice vpc-link map ARN --target HOST:PORT`".to_owned()
    } else {
        "VPC link is ready to route traffic".to_owned()
    };
    json!({
        "vpcLinkId": link.id,
        "name": link.name,
        "subnetIds": network.subnet_ids,
        "securityGroupIds": network.security_group_ids,
        "vpcLinkStatus": "AVAILABLE",
        "vpcLinkStatusMessage": status_message,
        "vpcLinkVersion": "V2",
        "tags": link.tags,
        "createdDate": timestamp(network.created_date),
    })
}
