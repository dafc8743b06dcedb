//! Function URLs. No function has one, but deployment tools ask.

use serde_json::{Value, json};

use super::{
    errors::{invalid_parameter, not_found},
    target::Target,
};
use crate::{
    error::Result,
    operation::{Call, Operation, operations},
};

pub(super) const OPERATIONS: &[Operation] = operations! {
    ListFunctionUrlConfigs: GET "/2021-10-31/functions/{function}/urls" 200 => list;
    CreateFunctionUrlConfig: POST "/2021-10-31/functions/{function}/url" 201 => create;
    GetFunctionUrlConfig: GET "/2021-10-31/functions/{function}/url" 200 => missing;
    UpdateFunctionUrlConfig: PUT "/2021-10-31/functions/{function}/url" 200 => missing;
    DeleteFunctionUrlConfig: DELETE "/2021-10-31/functions/{function}/url" 204 => missing;
};

async fn list(call: Call) -> Result<Value> {
    Target::from_call(&call).await?.get().await?;
    Ok(json!({"FunctionUrlConfigs": []}))
}

async fn create(call: Call) -> Result<Value> {
    let target = Target::from_call(&call).await?;
    target.get().await?;
    Err(invalid_parameter(format!(
        "Sluice does not support function URLs. An HTTP API sends the same events: aws apigatewayv2 create-api \
         --name {} --protocol-type HTTP --target '{}'",
        target.name,
        target.arn(target.qualifier.as_deref())
    ))
    .into())
}

async fn missing(call: Call) -> Result<Value> {
    Target::from_call(&call).await?.get().await?;
    Err(not_found("The resource you requested does not exist.").into())
}
