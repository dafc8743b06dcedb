//! Evaluates the expressions of a template.
//!
//! A function that fails, or needs a value that is not known yet, returns the *unknown* marker. Functions pass it on, so one mistake
//! causes one error. They pass on the marks of secrets too.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};
use sluice_model::Diagnostics;
use sluice_openapi::source::intrinsics::{Function, Scope, is_parameter_name};

use crate::{
    document::{WEIGHT_MAX, children, entries, failure, text, too_large, weight},
    functions::{FUNCTIONS, flag, items, unsupported_message},
    marks::{Mark, Sensitivity, has_secret_reference},
    order,
    parameters::Inputs,
    stack_output::StackOutput,
};

const UNKNOWN: &str = "Fn::Unknown";

/// The values of resources and exports. `None` means that a value is not known yet.
pub trait Values {
    /// Returns the value of `Ref` for a resource.
    fn reference(&self, logical_id: &str) -> Option<String>;
    /// Returns the value of `Fn::GetAtt`.
    fn attribute(&self, logical_id: &str, name: &str) -> Option<Value>;
    /// Returns the value of `Fn::ImportValue`.
    fn export(&self, name: &str) -> Option<String>;

    /// Returns the sensitivity of a resource's attribute, even if its value is not known yet.
    fn attribute_sensitivity(&self, _logical_id: &str, _name: &str) -> Sensitivity {
        Sensitivity::Public
    }

    /// Returns the sensitivity of an export.
    fn export_sensitivity(&self, _name: &str) -> Sensitivity {
        Sensitivity::Public
    }

    /// Returns the value of `Fn::GetStackOutput`, and its sensitivity.
    fn stack_output(&self, _output: &StackOutput) -> Option<(String, Sensitivity)> {
        None
    }
}

/// Knows no resource and no export.
#[derive(Debug, Clone, Copy)]
pub struct NoValues;

impl Values for NoValues {
    fn reference(&self, _: &str) -> Option<String> {
        None
    }

    fn attribute(&self, _: &str, _: &str) -> Option<Value> {
        None
    }

    fn export(&self, _: &str) -> Option<String> {
        None
    }
}

/// Returns whether `value` stands for a value that is not known yet.
pub fn is_unknown(value: &Value) -> bool {
    value.get(UNKNOWN).is_some()
}

/// Returns whether any part of `value` is not known yet.
pub fn contains_unknown(value: &Value) -> bool {
    is_unknown(value) || children(value).any(contains_unknown)
}

pub(crate) struct Evaluator<'a> {
    document: &'a Value,
    inputs: &'a Inputs,
    values: &'a dyn Values,
    pub(crate) conditions: BTreeMap<String, bool>,
    /// Whether a value that is not known yet is an error.
    pub(crate) requires_values: bool,
    pub(crate) errors: Diagnostics,
    /// The resources that were referred to, each with the attributes that were read.
    pub(crate) references: BTreeMap<String, BTreeSet<String>>,
    pub(crate) imports: BTreeSet<String>,
    pub(crate) stack_outputs: BTreeSet<StackOutput>,
    pub(crate) marks: Vec<Mark>,
    path: String,
    /// The number of unknown markers returned so far.
    unknowns: usize,
    generated: usize,
}

impl<'a> Evaluator<'a> {
    pub(crate) fn new(document: &'a Value, inputs: &'a Inputs, values: &'a dyn Values) -> Self {
        Self {
            document,
            inputs,
            values,
            conditions: BTreeMap::new(),
            requires_values: false,
            errors: Diagnostics::new(),
            references: BTreeMap::new(),
            imports: BTreeSet::new(),
            stack_outputs: BTreeSet::new(),
            marks: Vec::new(),
            path: String::new(),
            unknowns: 0,
            generated: 0,
        }
    }

    /// Evaluates the expression at the path `at`, where later calls of [`Self::fail`] report too. `AWS::NoValue` is null.
    pub(crate) fn evaluate(&mut self, value: &Value, at: String) -> Value {
        self.path = at;
        self.value(value).unwrap_or_default()
    }

    /// Evaluates an expression that cannot depend on a resource, and converts its result.
    pub(crate) fn constant<T>(
        &mut self,
        value: &Value,
        at: String,
        expected: &str,
        convert: impl FnOnce(&Value) -> Option<T>,
    ) -> Option<T> {
        let errors = self.errors.len();
        let result = convert(&self.evaluate(value, at));
        if result.is_none() && self.errors.len() == errors {
            self.fail("template-invalid", format!("expected {expected}, independent of resources and imports"));
        }
        result
    }

    /// Evaluates the `Conditions` section.
    pub(crate) fn load_conditions(&mut self) -> Result<(), Diagnostics> {
        let definitions: Vec<_> = entries(&self.document["Conditions"]).collect();
        let dependencies: Vec<_> = definitions.iter().map(|(_, definition)| conditions_in(definition)).collect();
        let nodes: Vec<_> = definitions.iter().map(|(name, _)| name.as_str()).zip(&dependencies).collect();
        for index in order::sort("Conditions", &nodes)? {
            let (name, definition) = definitions[index];
            let holds = self.constant(definition, format!("Conditions.{name}"), "a condition", flag);
            self.conditions.insert(name.clone(), holds.unwrap_or(false));
        }
        Ok(())
    }

    /// Returns whether the resource or output at `at` has no condition, or one that holds.
    pub(crate) fn is_active(&mut self, definition: &Value, at: &str) -> bool {
        self.path = format!("{at}.Condition");
        definition["Condition"].is_null() || self.condition(&definition["Condition"]) == true
    }

    pub(crate) fn fail(&mut self, code: &'static str, message: String) -> Value {
        self.errors.extend(failure(code, &self.path, message));
        self.unknown()
    }

    fn unknown(&mut self) -> Value {
        self.unknowns += 1;
        json!({UNKNOWN: null})
    }

    fn invalid(&mut self, function: &str, usage: &str) -> Value {
        self.fail("intrinsic-invalid", format!("the argument of `{function}` must be {usage}"))
    }

    /// Returns `None` for `AWS::NoValue`, which removes a field or a list item.
    fn value(&mut self, value: &Value) -> Option<Value> {
        match value {
            Value::Array(items) => Some(
                items.iter().enumerate().filter_map(|(index, item)| self.child(&format!("[{index}]"), item)).collect(),
            ),
            Value::Object(object) => match function_in(object, &self.path) {
                Some((name, _)) if object.len() > 1 => {
                    Some(self.fail("intrinsic-invalid", format!("`{name}` must be the only key of its mapping")))
                }
                Some((name, argument)) => self.call_and_mark(name, argument),
                None => {
                    let entry =
                        |(key, child): (&String, _)| Some((key.clone(), self.child(&format!(".{key}"), child)?));
                    Some(Value::Object(object.iter().filter_map(entry).collect()))
                }
            },
            scalar => Some(self.marked(scalar.clone(), Sensitivity::Public)),
        }
    }

    /// Marks `value` with `sensitivity`, or as secret if it has a dynamic reference to a secret.
    fn marked(&mut self, value: Value, sensitivity: Sensitivity) -> Value {
        let sensitivity = if has_secret_reference(&value) { Sensitivity::Secret } else { sensitivity };
        if sensitivity != Sensitivity::Public && self.reserve(self.path.len() + weight(&value)) {
            self.marks.push(Mark { path: self.path.clone(), sensitivity, value: value.clone() });
        }
        value
    }

    fn call_and_mark(&mut self, name: &str, argument: &Value) -> Option<Value> {
        let first = self.marks.len();
        let result = self.call(name, argument)?;
        if name == "Fn::If" {
            return Some(result);
        }
        let sensitivity = self.marks[first..].iter().map(|mark| mark.sensitivity).max().unwrap_or_default();
        Some(self.marked(result, sensitivity))
    }

    fn child(&mut self, step: &str, value: &Value) -> Option<Value> {
        let length = self.path.len();
        self.path.push_str(step);
        let value = self.value(value);
        self.path.truncate(length);
        value
    }

    fn call(&mut self, name: &str, argument: &Value) -> Option<Value> {
        match name {
            "Ref" if argument == "AWS::NoValue" => return None,
            _ if !self.reserve(0) => return Some(self.unknown()),
            "Condition" => return Some(self.condition(argument)),
            "Fn::If" => return self.choose(argument),
            _ => {}
        }
        let unknowns = self.unknowns;
        let mut argument = self.value(argument).unwrap_or_default();
        let is_known = self.unknowns == unknowns;
        if let Some(function) = Function::from_name(name).filter(|function| is_known || *function == Function::Sub) {
            // The text of `Fn::Sub` has further references, which must be found.
            convert_to_strings(&mut argument);
            return Some(match function.apply(&argument, self) {
                None => self.invalid(name, function.usage()),
                Some(_) if self.unknowns > unknowns => self.unknown(),
                Some(value) => value,
            });
        }
        let function = FUNCTIONS.iter().find(|(known, ..)| *known == name);
        let result = match (name, function) {
            ("Fn::FindInMap" | "Fn::GetAZs" | "Fn::Join", _) | (_, Some(_)) if !is_known => self.unknown(),
            // Dependencies and imports must be known before any resource exists.
            ("Ref" | "Fn::GetAtt" | "Fn::ImportValue" | "Fn::GetStackOutput", _) if !is_known => {
                self.invalid(name, "independent of resources and imports")
            }
            (_, Some((_, usage, apply))) => apply(&argument).unwrap_or_else(|| self.invalid(name, usage)),
            ("Fn::FindInMap", _) => self.find_in_map(&argument)?,
            ("Fn::GetAZs", _) => {
                let region =
                    text(&argument).filter(|region| !region.is_empty()).or_else(|| self.variable("AWS::Region"))?;
                ["a", "b", "c"].iter().map(|zone| format!("{region}{zone}")).collect()
            }
            ("Fn::ImportValue", _) => {
                let Some(export) = text(&argument) else { return Some(self.invalid(name, "the name of an export")) };
                let value = self.values.export(&export).map(Value::String);
                let value = value.unwrap_or_else(|| self.pending("the imported export"));
                let sensitivity = self.values.export_sensitivity(&export);
                self.imports.insert(export);
                self.marked(value, sensitivity)
            }
            ("Fn::GetStackOutput", _) => match StackOutput::from_argument(&argument) {
                Ok(output) => self.stack_output(output),
                Err(usage) => self.invalid(name, usage),
            },
            _ => self.fail("intrinsic-unsupported", unsupported_message(name, &argument)),
        };
        Some(self.counted(result))
    }

    fn stack_output(&mut self, output: StackOutput) -> Value {
        let found = self.values.stack_output(&output);
        self.stack_outputs.insert(output);
        match found {
            Some((value, sensitivity)) => self.marked(value.into(), sensitivity),
            None => self.pending("the other stack's output"),
        }
    }

    fn counted(&mut self, value: Value) -> Value {
        if self.reserve(weight(&value)) { value } else { self.unknown() }
    }

    fn pending(&mut self, subject: &str) -> Value {
        if self.requires_values {
            self.fail("value-missing", format!("{subject} has no value"))
        } else {
            self.unknown()
        }
    }

    fn condition(&mut self, name: &Value) -> Value {
        match name.as_str().and_then(|name| self.conditions.get(name)) {
            Some(holds) => Value::Bool(*holds),
            None => self.fail("reference-unresolved", format!("the template has no condition {name}")),
        }
    }

    /// Evaluates only the selected branch, because the other can refer to resources that do not exist.
    fn choose(&mut self, argument: &Value) -> Option<Value> {
        let Some([condition, if_true, if_false]) = items(argument) else {
            return Some(self.invalid("Fn::If", "[condition name, value if true, value if false]"));
        };
        match self.condition(condition) {
            Value::Bool(holds) => self.value(if holds { if_true } else { if_false }),
            unknown => Some(unknown),
        }
    }

    pub(crate) fn find_in_map(&mut self, argument: &Value) -> Option<Value> {
        let found = (0..3).try_fold(&self.document["Mappings"], |level, index| level.get(text(&argument[index])?));
        match (found, &argument[3]) {
            (Some(value), _) => Some(value.clone()),
            (None, Value::Object(options)) => options.get("DefaultValue").cloned(),
            (None, _) => Some(self.invalid("Fn::FindInMap", "[mapping, key, key] of an entry in `Mappings`")),
        }
    }
}

impl Scope for Evaluator<'_> {
    fn reference(&mut self, name: &str) -> Value {
        if !self.reserve(0) {
            return self.unknown();
        }
        if let Some(value) = self.inputs.get(name) {
            let value = self.counted(value.clone());
            return self.marked(value, self.inputs.sensitivity(name));
        }
        let (id, attribute) = name.split_once('.').map_or((name, None), |(id, attribute)| (id, Some(attribute)));
        let Some(resource) = self.document["Resources"].get(id) else {
            let kinds = if attribute.is_some() { "resource" } else { "parameter or resource" };
            return self.fail("reference-unresolved", format!("the template has no {kinds} `{id}`"));
        };
        if resource["Condition"].as_str().is_some_and(|name| self.conditions.get(name) == Some(&false)) {
            let message = format!("the condition of `{id}` is false; refer to it only under the same condition");
            return self.fail("reference-unresolved", message);
        }
        self.references.entry(id.to_owned()).or_default().extend(attribute.map(str::to_owned));
        let (value, sensitivity) = match attribute {
            Some(attribute) => (self.values.attribute(id, attribute), self.values.attribute_sensitivity(id, attribute)),
            // Everyone can read physical IDs.
            None => (self.values.reference(id).map(Value::String), Sensitivity::Public),
        };
        let value = value.unwrap_or_else(|| self.pending(&format!("`{name}`")));
        let value = self.counted(value);
        self.marked(value, sensitivity)
    }

    fn variable(&mut self, name: &str) -> Option<String> {
        let is_resource = self.document["Resources"].get(name.split('.').next()?).is_some();
        let value = (is_resource || is_parameter_name(name)).then(|| self.reference(name))?;
        let text = text(&value);
        if text.is_none() && !is_unknown(&value) {
            self.fail("intrinsic-invalid", format!("`{name}` is a list; use Fn::Join to make it a string"));
        }
        Some(text.unwrap_or_default())
    }

    fn reserve(&mut self, bytes: usize) -> bool {
        let was_within_limit = self.generated <= WEIGHT_MAX;
        self.generated = self.generated.saturating_add(bytes);
        if was_within_limit && self.generated > WEIGHT_MAX {
            self.errors.extend(too_large(&self.path));
        }
        self.generated <= WEIGHT_MAX
    }
}

/// Returns the name and the argument of the function that a mapping at `path` calls.
pub(crate) fn function_in<'v>(object: &'v Map<String, Value>, path: &str) -> Option<(&'v String, &'v Value)> {
    object.iter().find(|(key, argument)| match key.as_str() {
        // A JSON schema can have a property of this name.
        "Ref" => object.len() == 1 && argument.as_object().is_none_or(|inner| function_in(inner, path).is_some()),
        "Condition" => path.starts_with("Conditions.") || path.starts_with("Rules."),
        key => key.starts_with("Fn::"),
    })
}

/// Replaces numbers and booleans by their text, and unknown markers by empty strings.
fn convert_to_strings(value: &mut Value) {
    match value {
        _ if is_unknown(value) => *value = "".into(),
        Value::Array(items) => items.iter_mut().for_each(convert_to_strings),
        Value::Object(object) => object.values_mut().for_each(convert_to_strings),
        Value::Number(_) | Value::Bool(_) => *value = value.to_string().into(),
        Value::Null | Value::String(_) => {}
    }
}

pub(crate) fn conditions_in(value: &Value) -> BTreeSet<String> {
    let own = [&value["Condition"], &value["Fn::If"][0]].into_iter().filter_map(text);
    own.chain(children(value).flat_map(conditions_in)).collect()
}
