//! The account settings. Each team has its own `cloudwatchRoleArn`, because many projects set it.

use serde_json::{Value, json};
use sluice_admin::StackCaller;
use sluice_model::{check::vpc_link::is_arn, ids::ACCOUNT_ID};
use sluice_proto::{
    admin,
    model::Account,
    raft::{PutRow, RowChange, RowRef, Table, row_change},
};
use tonic::Code;

use super::{
    commit::{commit_retrying, find_versioned, first_document},
    members::unsupported,
};
use crate::{
    client::{AdminClient, put},
    error::{AwsError, Result},
    operation::{Call, Operation, operations},
    services::apigateway::{
        errors::bad_request,
        patch::{self, Op, Patch},
    },
};

pub(in crate::services::apigateway) const OPERATIONS: &[Operation] = operations! {
    GetAccount: GET "/account" 200 => get;
    UpdateAccount: PATCH "/account" 200 => update;
};

/// AWS's default burst limit. Responses show it if no limit is configured, but it is not enforced.
pub(super) const DEFAULT_BURST_LIMIT: i32 = 5_000;
pub(super) const DEFAULT_RATE_LIMIT: f64 = 10_000.0;
/// The only entry in the account's `features` list. It cannot be disabled.
const USAGE_PLANS: &str = "UsagePlans";

async fn get(call: Call) -> Result<Value> {
    Ok(render(read(&call.admin, &call.admin.channel().stack_caller()).await?))
}

async fn read(admin: &AdminClient, caller: &StackCaller) -> Result<Account> {
    let mut account: Account = admin.find(&[ACCOUNT_ID]).await?.unwrap_or_default();
    if let Some(team) = caller.team() {
        let stored = caller.snapshot().await?.read(|view| view.all_owners().get(Table::TeamLoggingRole, &[team]));
        let arn = stored.map(|stored| String::from_utf8_lossy(&stored.bytes).into_owned());
        account.cloudwatch_role_arn = arn.filter(|arn| !arn.is_empty());
    }
    Ok(account)
}

async fn update(call: Call) -> Result<Value> {
    let patches = patch::read(&call.input, "updateAccountInput")?;
    let caller = call.admin.channel().stack_caller().audited_as("/sluice.admin.v1.Config/Change");
    if let Some(team) = caller.team() {
        let mut account = read(&call.admin, &caller).await?;
        patches.iter().try_for_each(|patch| apply(&mut account, patch))?;
        let row = Some(RowRef { table: Table::TeamLoggingRole.into(), key: vec![team.to_owned()] });
        let document = account.cloudwatch_role_arn.clone().unwrap_or_default().into();
        let kind = Some(row_change::Kind::Put(PutRow { row, document, ..PutRow::default() }));
        caller.commit(format!("set cloudwatchRoleArn of team {team}"), vec![RowChange { kind }]).await?;
        return Ok(render(account));
    }
    let races = [Code::Aborted, Code::AlreadyExists];
    Ok(render(first_document(commit_retrying(&call.admin, &races, || plan(&call.admin, &patches)).await?)?))
}

/// Returns the operation that stores the patched account settings. A new cluster has no stored settings, so the defaults are patched.
async fn plan(admin: &AdminClient, patches: &[Patch]) -> Result<Vec<admin::Operation>> {
    let found = find_versioned::<Account>(admin, &[ACCOUNT_ID]).await?;
    let (mut account, version) = found.map(|found| (found.document, found.version)).unwrap_or_default();
    patches.iter().try_for_each(|patch| apply(&mut account, patch))?;
    Ok(vec![put(account, Some(version))])
}

fn apply(account: &mut Account, patch: &Patch) -> Result<(), AwsError> {
    match (patch.op, patch.path.as_str(), patch.text().as_deref()) {
        (Op::Remove, "/cloudwatchRoleArn", _) | (Op::Replace, "/cloudwatchRoleArn", None) => {
            account.cloudwatch_role_arn = None;
        }
        (Op::Add | Op::Replace, "/cloudwatchRoleArn", Some(arn)) if is_arn(arn) => {
            account.cloudwatch_role_arn = Some(arn.to_owned());
        }
        (Op::Add | Op::Replace, "/cloudwatchRoleArn", _) => return Err(bad_request("The role ARN is not well formed")),
        (Op::Add, "/features", Some(USAGE_PLANS)) => {}
        (Op::Remove, "/features", Some(USAGE_PLANS)) => {
            return Err(bad_request("Usage Plans cannot be disabled once enabled"));
        }
        (Op::Add | Op::Remove, "/features", feature) => {
            let feature = feature.unwrap_or_default();
            return Err(bad_request(format!("Invalid feature '{feature}' specified. Must be one of: [{USAGE_PLANS}]")));
        }
        _ => return Err(unsupported(patch, "/cloudwatchRoleArn, /features")),
    }
    Ok(())
}

fn render(account: Account) -> Value {
    let throttle = account.throttle_settings.unwrap_or_default();
    json!({
        "cloudwatchRoleArn": account.cloudwatch_role_arn,
        "throttleSettings": {
            "burstLimit": throttle.burst_limit.unwrap_or(DEFAULT_BURST_LIMIT),
            "rateLimit": throttle.rate_limit.unwrap_or(DEFAULT_RATE_LIMIT),
        },
        "features": [USAGE_PLANS],
        "apiKeyVersion": "4",
    })
}
