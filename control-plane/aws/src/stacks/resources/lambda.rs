//! Functions and layers, with their versions, aliases, permissions and event source mappings.

pub(super) mod code_deploy;
mod event_source;
mod qualifier_settings;

use std::io::{Cursor, Write as _};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use sluice_model::level::FIFTH;
use sluice_model::{function::unenforced, layer::split_version};
use sluice_proto::model::{Function, Kind, LambdaSettings, VpcConfig};
use zip::{ZipWriter, write::SimpleFileOptions};

use super::{
    row::{Lifecycle, ROW, Row, Update},
    shape::{Problems, Shape, is_empty, items, shape, text},
    step::{ATTEMPTS_MAX, Request, Result, Step, already_exists, contention},
};
use crate::{client::Draft, stacks::resource_type::Physical};

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "Lambda::Function",
        kind: Some(Kind::Function),
        shape: shape!({
            FunctionName, Role, Runtime, Handler, Description, Architectures: [Text], Layers: [Text], PackageType: "Zip",
            Code: { S3Bucket, S3Key, S3ObjectVersion, S3ObjectStorageMode: "COPY", ZipFile }, Tags: TagMap,
            Environment: { Variables: (Text) }, MemorySize: Number, Timeout: Number, EphemeralStorage: { Size: Number },
            LoggingConfig: { ApplicationLogLevel, LogFormat, LogGroup, SystemLogLevel }, TracingConfig: { Mode },
            ReservedConcurrentExecutions: Number, DeadLetterConfig: { TargetArn }, SnapStart: { ApplyOn },
            RuntimeManagementConfig: { UpdateRuntimeOn: "Auto" }, RecursiveLoop,
            VpcConfig: { SubnetIds: [Text], SecurityGroupIds: [Text], Ipv6AllowedForDualStack: Flag },
        }),
        required: "Code Role",
        replaced_by: "FunctionName",
        generated_name: Some(("FunctionName", 64)),
        labels: "FunctionName",
        create: "CreateFunction",
        update: Update::Merge(
            "UpdateFunctionConfiguration UpdateFunctionCode DeleteFunctionConcurrency TagResource UntagResource",
        ),
        // AWS, "AWS::Lambda::Function Code": only another key or version updates the code.
        applied_on_change: &[("Code", "code"), ("Layers", "layers")],
        delete: "DeleteFunction",
        reference: "{/FunctionName}",
        attributes: &[("Arn", "{/FunctionArn}")],
        check: |properties| [check_inline_code(properties), check_vpc_config(properties)].concat(),
        warnings: unenforced_settings,
        prepare: |step| {
            if let Some(source) = step.members["Code"]["ZipFile"].as_str() {
                step.members["Code"]["ZipFile"] = json!(archive(&step.text("Runtime"), source));
            }
        },
        after_create: |step| {
            let settings = [
                ("ReservedConcurrentExecutions", "PutFunctionConcurrency"),
                ("RecursiveLoop", "PutFunctionRecursionConfig"),
            ];
            // Earlier releases accepted this property without an effect, and their stacks must stay updatable during an upgrade.
            let is_deferred = |member: &str| {
                member == "RecursiveLoop"
                    && step.old.is_some()
                    && !step.has_changed(member)
                    && !step.context.has_level(FIFTH)
            };
            let present =
                settings.into_iter().filter(|(member, _)| step.members.get(*member).is_some() && !is_deferred(member));
            present.map(|(_, operation)| step.request(operation)).collect()
        },
        ..ROW
    },
    Row {
        name: "Lambda::Version",
        shape: shape!({
            FunctionName, CodeSha256, Description, ProvisionedConcurrencyConfig: { ProvisionedConcurrentExecutions: Number },
        }),
        required: "FunctionName",
        replaced_by: "*",
        create: "PublishVersion",
        // The label is the qualified ARN, so this deletes only the version.
        delete: "DeleteFunction",
        reference: "{/FunctionArn}",
        attributes: &[("FunctionArn", "{/FunctionArn}"), ("Version", "{/Version}")],
        prepare: qualifier_settings::separate_provisioning,
        lifecycle: &Version,
        ..ROW
    },
    Row {
        name: "Lambda::Alias",
        shape: shape!({
            FunctionName, Name, FunctionVersion, Description, ProvisionedConcurrencyConfig: { ProvisionedConcurrentExecutions: Number },
            RoutingConfig: { AdditionalVersionWeights: [{ FunctionVersion, FunctionWeight: Number }] },
        }),
        required: "FunctionName Name FunctionVersion",
        replaced_by: "FunctionName Name",
        labels: "FunctionName Name",
        create: "CreateAlias",
        update: Update::Changes("UpdateAlias"),
        delete: "DeleteAlias",
        reference: "{/AliasArn}",
        attributes: &[("AliasArn", "{/AliasArn}")],
        lifecycle: &qualifier_settings::Alias,
        prepare: |step| {
            qualifier_settings::separate_provisioning(step);
            if let Some(weights) = step.members.pointer_mut("/RoutingConfig/AdditionalVersionWeights") {
                *weights = items(weights)
                    .map(|weight| (text(&weight["FunctionVersion"]), weight["FunctionWeight"].clone()))
                    .collect();
            }
        },
        ..ROW
    },
    Row {
        name: "Lambda::Permission",
        shape: shape!({
            FunctionName, Action, Principal, SourceArn, SourceAccount, PrincipalOrgID, EventSourceToken,
            FunctionUrlAuthType, InvokedViaFunctionUrl: Flag,
        }),
        required: "FunctionName Action Principal",
        replaced_by: "*",
        labels: "FunctionName",
        create: "AddPermission",
        delete: "RemovePermission",
        attributes: &[("Id", "{generated}")],
        prepare: |step| step.members["StatementId"] = json!(step.expand("{generated}", &Value::Null)),
        ..ROW
    },
    code_deploy::APPLICATION,
    code_deploy::DEPLOYMENT_GROUP,
    event_source::MAPPING,
    qualifier_settings::EVENT_INVOKE_CONFIG,
    Row {
        name: "Lambda::Layer",
        kind: Some(Kind::Layer),
        shape: shape!({ LayerName, Description, Tags: TagMap }),
        replaced_by: "LayerName",
        generated_name: Some(("LayerName", 64)),
        create: "CreateLayer",
        update: Update::Merge("UpdateLayer TagResource UntagResource"),
        delete: "DeleteLayer",
        reference: "{/LayerArn}",
        attributes: &[("Arn", "{/LayerArn}")],
        lifecycle: &Layer,
        ..ROW
    },
    Row {
        name: "Lambda::LayerVersion",
        shape: shape!({
            LayerName, Description, LicenseInfo, CompatibleArchitectures: [Text], CompatibleRuntimes: [Text],
            Content: { S3Bucket, S3Key, S3ObjectVersion, S3ObjectStorageMode: "COPY" },
        }),
        required: "Content",
        replaced_by: "*",
        labels: "LayerName VersionNumber",
        create: "PublishLayerVersion",
        delete: "DeleteLayerVersion",
        reference: "{/LayerVersionArn}",
        attributes: &[("LayerVersionArn", "{/LayerVersionArn}")],
        prepare: address_layer_version,
        ..ROW
    },
    Row {
        name: "Lambda::LayerVersionPermission",
        shape: shape!({ LayerVersionArn, Action, Principal, OrganizationId }),
        required: "LayerVersionArn Action Principal",
        replaced_by: "*",
        labels: "LayerName VersionNumber StatementId",
        create: "AddLayerVersionPermission",
        delete: "RemoveLayerVersionPermission",
        reference: "{LayerVersionArn}#{StatementId}",
        attributes: &[("Id", "{LayerVersionArn}#{StatementId}")],
        prepare: |step| {
            address_layer_version(step);
            step.properties["StatementId"] = step.context.generated_name(100).into();
            step.members["StatementId"] = step.text("StatementId").into();
        },
        ..ROW
    },
];

fn address_layer_version(step: &mut Step<'_>) {
    if let (layer, Some(number)) = split_version(&step.text("LayerVersionArn")) {
        step.properties["LayerName"] = layer.into();
        step.properties["VersionNumber"] = number.into();
    } else if step.text("LayerName").is_empty() {
        step.properties["LayerName"] = step.context.logical_id().into();
    }
}

fn inline_file_name(runtime: &str) -> Option<&'static str> {
    let names = [("python", "index.py"), ("nodejs", "index.js")];
    names.into_iter().find_map(|(prefix, name)| runtime.starts_with(prefix).then_some(name))
}

fn check_inline_code(properties: &Value) -> Problems {
    let has_no_file = properties["Runtime"].as_str().is_some_and(|runtime| inline_file_name(runtime).is_none());
    let problem = ("Code.ZipFile".to_owned(), "inline code needs a Python or Node.js runtime".to_owned());
    Vec::from_iter((has_no_file && !properties["Code"]["ZipFile"].is_null()).then_some(problem))
}

fn check_vpc_config(properties: &Value) -> Problems {
    let config = &properties["VpcConfig"];
    let problem = ("VpcConfig".to_owned(), "set both SubnetIds and SecurityGroupIds, or neither".to_owned());
    Vec::from_iter((is_empty(&config["SubnetIds"]) != is_empty(&config["SecurityGroupIds"])).then_some(problem))
}

/// Returns whether a function's `VpcConfig` is set and not empty.
pub(in crate::stacks) fn has_vpc_config(config: &Value) -> bool {
    sluice_cloudformation::is_unknown(config) || !is_empty(&config["SubnetIds"])
}

fn unenforced_settings(properties: &Value) -> Vec<String> {
    let member = |pointer| properties.pointer(pointer).map(text);
    let settings = LambdaSettings {
        vpc_config: has_vpc_config(&properties["VpcConfig"]).then(VpcConfig::default),
        ephemeral_storage_size: member("/EphemeralStorage/Size").and_then(|size| size.parse().ok()),
        tracing_mode: member("/TracingConfig/Mode"),
        snap_start_apply_on: member("/SnapStart/ApplyOn"),
        dead_letter_target_arn: member("/DeadLetterConfig/TargetArn"),
        ..LambdaSettings::default()
    };
    let warnings = unenforced::warnings(&settings).chain(unenforced::dead_letter_warning(&settings));
    warnings.map(|warning| warning.message).collect()
}

/// Returns inline source code as an archive in Base64. Equal sources give equal archives.
fn archive(runtime: &str, source: &str) -> Option<String> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    archive.start_file(inline_file_name(runtime)?, SimpleFileOptions::default()).ok()?;
    archive.write_all(source.as_bytes()).ok()?;
    if let Some((name, module)) = super::custom::response_module(runtime, source) {
        archive.start_file(name, SimpleFileOptions::default()).ok()?;
        archive.write_all(module.as_bytes()).ok()?;
    }
    Some(STANDARD.encode(archive.finish().ok()?.into_inner()))
}

/// `CreateLayer` takes over the versions that have its name, and `DeleteLayer` would delete them.
struct Layer;

#[tonic::async_trait]
impl Lifecycle for Layer {
    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        let listed = step.call(step.bare_request("ListLayerVersions").label(&step.properties["LayerName"])).await?;
        if !listed["LayerVersions"][0].is_null() {
            return Err(already_exists("A version of this layer"));
        }
        step.create(step.creation(), json!({})).await
    }
}

/// `PublishVersion` returns the latest version if the function has not changed. A stack must not adopt that, so it publishes a copy.
struct Version;

#[tonic::async_trait]
impl Lifecycle for Version {
    async fn complete(&self, step: &Step<'_>, _: &mut Physical) -> Result<()> {
        step.call_together(qualifier_settings::provisioning(step)).await
    }

    async fn create(&self, step: &Step<'_>) -> Result<Physical> {
        let requests = [Request { labels: vec![step.text("FunctionName")], ..step.request(step.row.create) }];
        for _ in 0..ATTEMPTS_MAX {
            let draft = Draft::default();
            let (admin, response) = step.draft(&draft, &requests).await?;
            let name = text(&response["FunctionName"]);
            let number = text(&response["Version"]);
            if let Some(mut copy) = admin.get::<Function>(&[&name]).await?.versions.remove(&number) {
                let add_copy = |function: &mut Function| {
                    copy.description = step.members.get("Description").map(text).or(function.description.clone());
                    copy.policy = None;
                    copy.last_modified = function.last_modified;
                    function.last_version = Some(function.last_version().saturating_add(1));
                    function.versions.insert(function.last_version().to_string(), copy.clone());
                    Ok(())
                };
                admin.with_draft(draft.clone()).update(&[&name], add_copy).await?;
            }
            if let Some(physical) = step.try_create(&draft, &requests, json!({})).await? {
                return Ok(physical);
            }
        }
        Err(contention())
    }
}
