//! The parameters of a template, their constraints, and the pseudo parameters.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use sluice_model::{AwsAccount, Diagnostics, aws_account::dns_suffix, selection_pattern::SelectionPattern};

use crate::{
    dialect::Dialect,
    document::{entries, failure, one_or_many, text, unless_errors},
    marks::Sensitivity,
    sections::PARAMETERS,
};

const VALUE_BYTES_MAX: usize = 4096;
const PATTERN_BYTES_MAX: usize = 4096;
/// The backtracking steps that the items of one value share.
const BACKTRACKS_MAX: usize = 100_000;

/// The declaration of a parameter.
#[derive(Debug, Clone)]
pub struct Parameter {
    /// The logical ID.
    pub name: String,
    /// The type, such as `String`.
    pub parameter_type: String,
    /// The default value.
    pub default: Option<String>,
    /// The description.
    pub description: Option<String>,
    /// Whether the value is secret.
    pub no_echo: bool,
    /// The valid values; empty if there is no such constraint.
    pub allowed_values: Vec<String>,
    definition: Value,
}

impl Parameter {
    /// Returns whether the given value is the name of an SSM parameter that holds the actual value.
    pub fn is_ssm(&self) -> bool {
        self.parameter_type.starts_with("AWS::SSM::Parameter::Value<")
    }

    /// Returns whether the value is a comma-separated list.
    pub fn is_list(&self) -> bool {
        self.parameter_type.contains("List<") || self.parameter_type.contains("CommaDelimitedList")
    }

    /// Returns the constraint that `value` violates.
    fn violation(&self, value: &str, dialect: Dialect) -> Option<String> {
        if value.len() > VALUE_BYTES_MAX {
            return Some(format!("must have at most {VALUE_BYTES_MAX} bytes"));
        }
        let items: Vec<_> = if self.is_list() { value.split(',').map(str::trim).collect() } else { vec![value] };
        if let Some(pattern) = text(&self.definition["AllowedPattern"]) {
            match all_match(&pattern, &items, dialect) {
                Ok(true) => {}
                Ok(false) => return Some(format!("must match pattern {pattern}")),
                Err(reason) => {
                    return Some(format!(
                        "has an AllowedPattern that is too large or not a regular expression ({reason})"
                    ));
                }
            }
        }
        items.iter().find_map(|item| self.item_violation(item))
    }

    fn item_violation(&self, item: &str) -> Option<String> {
        if !self.allowed_values.is_empty() && !self.allowed_values.iter().any(|allowed| allowed == item) {
            let has_boolean = one_or_many(&self.definition["AllowedValues"]).iter().any(Value::is_boolean);
            let hint =
                if has_boolean { " (without quotes, yes and on mean true, and no and off mean false)" } else { "" };
            return Some(format!("must be one of AllowedValues{hint}"));
        }
        let number = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite());
        let (measure, names) = match self.parameter_type.as_str() {
            "Number" | "List<Number>" => (number(item), ["MinValue", "MaxValue"]),
            _ => (Some(item.chars().count() as f64), ["MinLength", "MaxLength"]),
        };
        let Some(measure) = measure else { return Some("must be a number".to_owned()) };
        names.into_iter().find_map(|name| {
            let limit = text(&self.definition[name])?;
            let is_within = |limit| if name.starts_with("Min") { measure >= limit } else { measure <= limit };
            (!number(&limit).is_some_and(is_within)).then(|| format!("must satisfy {name} {limit}"))
        })
    }
}

/// Returns whether `pattern` matches the whole of each item, or why it does not compile.
fn all_match(pattern: &str, items: &[&str], dialect: Dialect) -> Result<bool, String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("it has more than {PATTERN_BYTES_MAX} bytes"));
    }
    let steps_max = BACKTRACKS_MAX / items.len();
    if dialect == Dialect::Aws {
        let pattern = SelectionPattern::new(pattern, steps_max).map_err(|error| error.to_string())?;
        return Ok(items.iter().all(|item| pattern.is_match(item)));
    }
    let anchored = format!("^(?:{pattern})$");
    // `fancy-regex` inlines these, so a short pattern could exhaust the memory.
    if fancy_regex::Expr::parse_tree(&anchored).is_ok_and(|tree| tree.contains_subroutines) {
        return Err("subroutine calls are not supported".to_owned());
    }
    let regex = fancy_regex::RegexBuilder::new(&anchored).backtrack_limit(steps_max).build();
    let regex = regex.map_err(|error| error.to_string())?;
    Ok(items.iter().all(|item| regex.is_match(item).unwrap_or(false)))
}

/// Returns the parameters that a template declares. Its transforms need not have been applied.
///
/// # Errors
/// A declaration is invalid.
pub fn parameters(document: &Value) -> Result<Vec<Parameter>, Diagnostics> {
    PARAMETERS.check(document)?;
    let mut errors = Diagnostics::new();
    let read = |(name, definition): (&String, &Value)| {
        let parameter_type = text(&definition["Type"]).unwrap_or_default();
        let item_type = parameter_type.trim_start_matches("List<").trim_end_matches('>');
        if !["String", "Number", "CommaDelimitedList"].contains(&item_type) && !item_type.starts_with("AWS::") {
            let message = format!("expected String, Number, a list type or an AWS type, found `{parameter_type}`");
            errors.extend(failure("template-invalid", &format!("Parameters.{name}.Type"), message));
        }
        let default = text(&definition["Default"]);
        if default.is_none() && !definition["Default"].is_null() {
            errors.error("template-invalid", format!("Parameters.{name}.Default"), "a default must be a string");
        }
        Parameter {
            name: name.clone(),
            parameter_type,
            default,
            description: text(&definition["Description"]),
            // A misspelled flag must not reveal the value.
            no_echo: definition.get("NoEcho").is_some_and(|flag| *flag != false && *flag != "false"),
            allowed_values: one_or_many(&definition["AllowedValues"]).iter().filter_map(text).collect(),
            definition: definition.clone(),
        }
    };
    let parameters = entries(&document["Parameters"]).map(read).collect();
    unless_errors(parameters, errors)
}

/// Returns the value of each parameter in the [strict](Dialect::Strict) dialect.
///
/// # Errors
/// A value is missing, is not declared, or violates a constraint.
pub fn parameter_values(
    parameters: &[Parameter],
    given: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, Diagnostics> {
    Dialect::Strict.parameter_values(parameters, given)
}

impl Dialect {
    /// Returns the value of each parameter: the given one, or its default.
    ///
    /// # Errors
    /// A value is missing, is not declared, or violates a constraint.
    pub fn parameter_values(
        self,
        parameters: &[Parameter],
        given: &BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, Diagnostics> {
        let mut values = BTreeMap::new();
        let mut missing = Vec::new();
        let mut errors = Diagnostics::new();
        for parameter @ Parameter { name, .. } in parameters {
            let Some(value) = given.get(name).or(parameter.default.as_ref()) else {
                missing.push(name.as_str());
                continue;
            };
            if let Some(violation) = parameter.violation(value, self) {
                let advice = text(&parameter.definition["ConstraintDescription"]).map(|advice| format!(": {advice}"));
                let message = format!("Parameter '{name}' {violation}{}", advice.unwrap_or_default());
                errors.extend(failure("parameter-invalid", &format!("Parameters.{name}"), message));
            }
            values.insert(name.clone(), value.clone());
        }
        let undeclared = given.keys().filter(|name| !values.contains_key(*name)).map(String::as_str).collect();
        for (names, problem) in [(missing, "must have values"), (undeclared, "do not exist in the template")] {
            if !names.is_empty() {
                errors.extend(failure("parameter-invalid", "Parameters", format!("[{}] {problem}", names.join(", "))));
            }
        }
        unless_errors(values, errors)
    }
}

/// The values of a stack's parameters and pseudo parameters.
#[derive(Clone)]
pub struct Inputs {
    parameters: Map<String, Value>,
    pseudo: Value,
    no_echo: BTreeSet<String>,
}

impl std::fmt::Debug for Inputs {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_set().entries(self.parameters.keys()).finish()
    }
}

impl Inputs {
    /// `values` comes from [`parameter_values`], with the names of SSM parameters replaced by their values.
    pub fn new(
        parameters: &[Parameter],
        values: &BTreeMap<String, String>,
        account: &AwsAccount,
        stack_name: &str,
        stack_id: &str,
    ) -> Self {
        let entry = |parameter: &Parameter| {
            let value = values.get(&parameter.name)?.as_str();
            let value: Value =
                if parameter.is_list() { value.split(',').map(str::trim).collect() } else { value.into() };
            Some((parameter.name.clone(), value))
        };
        let pseudo = json!({
            "AWS::AccountId": account.id(),
            "AWS::NotificationARNs": [],
            "AWS::NoValue": "",
            "AWS::Partition": account.partition(),
            "AWS::Region": account.region(),
            "AWS::StackId": stack_id,
            "AWS::StackName": stack_name,
            "AWS::URLSuffix": dns_suffix(account.partition()),
        });
        let no_echo =
            parameters.iter().filter(|parameter| parameter.no_echo).map(|parameter| parameter.name.clone()).collect();
        Self { parameters: parameters.iter().filter_map(entry).collect(), pseudo, no_echo }
    }

    /// Returns the values of the declared parameters. Lists are arrays.
    pub fn parameters(&self) -> &Map<String, Value> {
        &self.parameters
    }

    pub(crate) fn sensitivity(&self, name: &str) -> Sensitivity {
        if self.no_echo.contains(name) { Sensitivity::Secret } else { Sensitivity::Public }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        self.parameters.get(name).or(self.pseudo.get(name))
    }
}
