//! Copies a function's permission to run in a recursive loop.

use sluice_model::{function::ALLOW_LOOPS, level::FIFTH};
use sluice_proto::model::Function;

use crate::{
    codes,
    commands::migrate::{aws::NOT_FOUND, members::text, migration::Migration, report::Item},
};

/// Sets the setting of `desired`. That of `existing` remains if the source's cannot be read.
pub(super) async fn copy(
    migration: &Migration<'_>,
    arn: &str,
    desired: &mut Function,
    existing: Option<&Function>,
    item: &mut Item,
) {
    const OMISSION: &str = "the function's RecursiveLoop is not copied";
    desired.recursive_loop = existing.and_then(|existing| existing.recursive_loop.clone());
    match migration.aws.get_lambda(arn, &["2024-08-31", "functions", arn, "recursion-config"], &[]).await {
        Ok(config) if text(&config, "RecursiveLoop") != ALLOW_LOOPS => desired.recursive_loop = None,
        Ok(_) if migration.level >= FIFTH => desired.recursive_loop = Some(ALLOW_LOOPS.to_owned()),
        Ok(_) => {
            let message = format!("{OMISSION}, because the cluster has feature level {}", migration.level);
            item.warn(codes::LEVEL_TOO_LOW, message, "upgrade all nodes, then migrate with --functions keep");
        }
        // A source without the operation has no such setting.
        Err(error) if error.code == NOT_FOUND => {}
        Err(error) => {
            item.warn(
                codes::SETTING_NOT_COPIED,
                format!("{OMISSION}: {}", error.message),
                "allow lambda:GetFunctionRecursionConfig",
            );
        }
    }
}
