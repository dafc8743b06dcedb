//! Fuzzes CloudFormation templates. An accepted template has an order of resources, and evaluates the same way twice.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use sluice_cloudformation::{
    Dialect, Inputs, NoValues, Template, apply_language_extensions, expand_includes, include_locations, parameters,
    validate,
};
use sluice_model::{AwsAccount, Diagnostics};

use crate::Target;

/// The `stack_templates` fuzz target, with its seeds and mutation dictionary.
pub const TARGET: Target = Target {
    name: "stack_templates",
    run,
    seeds: Vec::new,
    words: &[
        "!Ref ",
        "!Sub ",
        "!GetAtt ",
        "!If ",
        "!Select ",
        "!Cidr ",
        "!Condition ",
        "!GetStackOutput ",
        "'\n",
        "#",
        "Fn::",
        "AWS::NoValue",
        "${",
        "}",
        "[",
        "]",
        "&a ",
        "*a",
        "<<: ",
        "Api",
        "é",
    ],
};

/// Reads a template with the default values of its parameters.
///
/// # Errors
/// The template is rejected.
pub fn load(input: &[u8]) -> Result<Template, Diagnostics> {
    let mut document = Dialect::Aws.parse(input)?;
    // Validation is stricter in branches that are not selected, so it only must not panic.
    drop(validate(&document));
    let declared = parameters(&document)?;
    let values = Dialect::Aws.parameter_values(&declared, &BTreeMap::new())?;
    let inputs = Inputs::new(&declared, &values, &AwsAccount::default(), "stack", "id");
    let files =
        include_locations(&document, &inputs)?.into_iter().map(|at| (at, json!({"a": {"Ref": "Stage"}}))).collect();
    expand_includes(&mut document, &inputs, &files)?;
    apply_language_extensions(&mut document, &inputs, &BTreeMap::new())?;
    Template::new(&document, inputs)
}

/// Evaluates the input as a template.
///
/// # Panics
/// A resource precedes a dependency, or a second evaluation differs.
pub fn run(input: &[u8]) {
    let Ok(template) = load(input) else { return };
    let mut created = BTreeSet::new();
    for resource in template.resources() {
        assert!(resource.dependencies.is_subset(&created) && created.insert(resource.logical_id.clone()));
        assert_eq!(template.properties(resource, &NoValues).as_ref(), Ok(&resource.preview));
    }
    template.outputs(&NoValues).expect("the outputs were checked");
}
