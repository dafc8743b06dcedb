//! Validates single configuration documents against AWS's rules, with one module per resource kind.
//!
//! Each check reports all problems at once, with the JSON path of each field. Checks that need other documents (missing parents,
//! conflicting routes) and checks for unsupported features are elsewhere; see `sluice-compile`.

pub mod account;
pub mod acme;
pub mod alarm;
pub mod api_key;
pub mod authorizer;
pub mod certificate;
pub mod credential;
pub mod deployment;
pub mod domain;
pub mod function;
mod function_code;
pub mod gateway_response;
pub mod health_check;
pub mod iam;
pub mod integration;
pub mod layer;
pub mod log_group;
pub mod method;
mod migration_record;
pub mod model;
pub mod portal;
pub mod request_validator;
pub mod resource;
pub mod rest_api;
pub mod route;
pub mod route_integration;
pub mod stage;
pub mod team;
pub mod usage_plan;
pub mod usage_plan_key;
pub mod vpc_link;
pub mod waf;

mod checker;
pub mod expression;
pub mod text;

use sluice_proto::model::{Document, document::Kind};

use crate::Diagnostics;

pub(crate) use checker::at_key;

/// Checks any document by its kind; an empty one is an error.
pub fn document(document: &Document) -> Diagnostics {
    let Some(kind) = &document.kind else {
        let mut found = Diagnostics::new();
        found.error("empty-document", "", "the request contains no configuration object");
        return found;
    };
    check_kind(kind)
}

macro_rules! define_check_kind {
    ($($kind:ident { table: $table:ident, check: $check:path, $($rest:tt)* })+) => {
        fn check_kind(kind: &Kind) -> Diagnostics {
            match kind {
                $(Kind::$kind(document) => $check(document),)+
            }
        }
    };
}

crate::with_kinds!(define_check_kind);
