//! The argument of `Fn::GetStackOutput`.

use serde_json::Value;

use crate::document::{entries, text};

/// Identifies an output of another stack.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct StackOutput {
    /// The name or ID of the stack.
    pub stack: String,
    /// The region of the stack; `None` for that of the template's own stack.
    pub region: Option<String>,
    /// The logical ID of the output.
    pub key: String,
}

impl StackOutput {
    /// Reads an evaluated argument. The error describes a valid one.
    pub(crate) fn from_argument(argument: &Value) -> Result<Self, &'static str> {
        if argument.get("RoleArn").is_some() {
            return Err("without `RoleArn`: a stack reads outputs with its caller's rights, and only in this cluster");
        }
        let is_valid = entries(argument).all(|(name, value)| {
            ["StackName", "OutputName", "Region"].contains(&name.as_str()) && text(value).is_some()
        });
        match (text(&argument["StackName"]), text(&argument["OutputName"])) {
            (Some(stack), Some(key)) if is_valid => Ok(Self { stack, region: text(&argument["Region"]), key }),
            _ => Err("a mapping with the strings `StackName`, `OutputName` and optionally `Region`"),
        }
    }
}
