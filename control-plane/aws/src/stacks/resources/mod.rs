//! The resource types of Sluice's own services, as a table over their operations.
//!
//! The property names, replacement rules and attributes follow CloudFormation's published resource schemas.

pub(super) mod apis;
mod bootstrap;
pub(super) mod custom;
#[cfg(test)]
mod declared_references;
mod domains;
mod http_routes;
mod iam;
mod lambda;
mod merge;
mod monitoring;
pub(super) mod nested;
#[cfg(test)]
mod reference;
mod rest_methods;
mod row;
mod shape;
mod stage_traffic;
mod stages;
mod step;
mod usage;
mod waf;

use sluice_model::{
    check::account::stack_types::{TypeClass, classify},
    nearest::nearest,
};

pub(super) use self::lambda::{code_deploy::update_policy_problem, has_vpc_config};
use self::row::Row;
pub(super) use self::shape::is_empty;
use super::resource_type::ResourceType;

const TABLES: &[&[Row]] = &[
    apis::ROWS,
    bootstrap::ROWS,
    domains::ROWS,
    http_routes::ROWS,
    iam::ROWS,
    lambda::ROWS,
    monitoring::ROWS,
    nested::ROWS,
    rest_methods::ROWS,
    stages::ROWS,
    usage::ROWS,
    waf::ROWS,
];

/// Prefixes of unsupported types, and their remedies.
const REMEDIES: &[(&str, &str)] = &[
    ("Custom::", "the name of a custom type has 1 to 60 letters, digits and the characters _@-"),
    (
        "AWS::Lambda::Url",
        "there are no function URLs, but an HTTP API sends the same events. Replace SAM's `FunctionUrlConfig` with an `HttpApi` \
         event, Serverless's `url` with the event `httpApi: '*'`, and the CDK's `addFunctionUrl` with an `HttpApi` that has a \
         `defaultIntegration`",
    ),
    ("AWS::IAM::Group AWS::IAM::UserToGroup", shape::GROUP_REMEDY),
    ("AWS::CodeDeploy::", lambda::code_deploy::REMEDY),
    (
        "AWS::ApiGateway::DomainName AWS::ApiGateway::BasePathMapping",
        "there are no private domains; use a regional one",
    ),
    ("AWS::Serverless::", "add `Transform: AWS::Serverless-2016-10-31` to the template"),
];

fn rows() -> impl Iterator<Item = &'static Row> {
    TABLES.iter().copied().flatten()
}

#[cfg(test)]
pub(super) fn type_names() -> impl Iterator<Item = &'static str> {
    rows().map(|row| row.name)
}

/// Looks up a type. Buckets, their policies and repositories exist only under the logical IDs of the clients' bootstrap stacks.
pub(crate) fn find(type_name: &str, logical_id: &str) -> Option<&'static dyn ResourceType> {
    if let Some(custom) = custom::find(type_name) {
        return Some(custom);
    }
    let name = type_name.strip_prefix("AWS::").filter(|name| bootstrap::allows(name, logical_id))?;
    Some(rows().find(|row| row.name == name)?)
}

/// Explains that a type is not supported.
pub(crate) fn unsupported(type_name: &str) -> String {
    let name = type_name.trim_start_matches("AWS::");
    let known = REMEDIES.iter().find(|(prefixes, _)| prefixes.split(' ').any(|prefix| type_name.starts_with(prefix)));
    let suggestions = rows().map(|row| row.name).filter(|name| bootstrap::allows(name, ""));
    let near = nearest(name, suggestions).filter(|near| *near != name && near.len().abs_diff(name.len()) < 2);
    let remedy = match (known, near) {
        (Some((_, remedy)), _) => (*remedy).to_owned(),
        _ if classify(type_name) == TypeClass::Privileged => {
            "it could give the stack all rights of the default credential; create it separately, and map it in the account or in Metadata.Sluice.Existing".to_owned()
        }
        (None, Some(near)) => format!("remove it, or did you mean AWS::{near}?"),
        (None, None) => "remove it, because Sluice has no such object and cannot use an outside one".to_owned(),
    };
    format!("Sluice does not support the type {type_name}: {remedy}")
}

#[cfg(test)]
mod tests {
    use super::{row::Update, shape::Shape, *};

    #[test]
    fn rows_name_existing_operations_and_properties() {
        for row in rows() {
            let update = match row.update {
                Update::Other => "",
                Update::Merge(names) | Update::Call(names) | Update::Changes(names) | Update::Patch(names, _) => names,
            };
            for name in [row.create, update, row.delete, row.read].join(" ").split_whitespace() {
                step::find_operation(row, name).unwrap();
            }
            let Shape::Object(fields) = row.shape else { continue };
            for name in [row.required, row.replaced_by].join(" ").split_whitespace().filter(|name| *name != "*") {
                assert!(fields.iter().any(|field| field.0 == name), "{} {name}", row.name);
            }
        }
    }
}
