//! Sealing of function environment variables.
//!
//! Values are sealed with the [`CredentialKey`], which survives key rotation and moves with a backup into another cluster. Each
//! value is bound to its function and variable name. Names are not sealed.

use sluice_proto::model::Function;

use crate::{CredentialKey, level::leveled};

/// Shown in place of a value that the reader may not see.
pub const MASK: &str = "***";

impl CredentialKey {
    /// Returns the function with its variables moved into `sealed_variables`.
    pub fn seal_variables(&self, mut function: Function) -> Function {
        let environment = function.environment.take_if(|environment| !environment.variables.is_empty());
        for (name, value) in environment.unwrap_or_default().variables {
            let sealed = self.seal_text(&context(&function.function_name, &name), &value);
            function.sealed_variables.insert(name, sealed);
        }
        leveled(function)
    }

    /// Returns the function with its variables in plain text, or `None` if one of them cannot be opened.
    pub fn open_variables(&self, mut function: Function) -> Option<Function> {
        for (name, sealed) in std::mem::take(&mut function.sealed_variables) {
            let value = self.open_secret(&context(&function.function_name, &name), &sealed)?;
            function.environment.get_or_insert_default().variables.insert(name, value);
        }
        Some(leveled(function))
    }
}

/// Returns the function with [`MASK`] as the value of every variable.
pub fn mask_variables(mut function: Function) -> Function {
    for name in std::mem::take(&mut function.sealed_variables).into_keys() {
        function.environment.get_or_insert_default().variables.entry(name).or_default();
    }
    for value in function.environment.iter_mut().flat_map(|environment| environment.variables.values_mut()) {
        MASK.clone_into(value);
    }
    leveled(function)
}

/// Returns whether the function has a variable in plain text.
pub fn has_plain_variables(function: &Function) -> bool {
    function.environment.as_ref().is_some_and(|environment| !environment.variables.is_empty())
}

/// The associated data of a sealed value. Neither name can contain a space.
fn context(function: &str, variable: &str) -> Vec<u8> {
    format!("function variable {function} {variable}").into_bytes()
}

#[cfg(test)]
mod tests {
    use sluice_proto::model::Environment;

    use super::*;
    use crate::level;

    fn function() -> Function {
        let variables = [("EMPTY", ""), ("LOOKS_SEALED", "sealed:QUJD"), ("PASSWORD", "hunter2")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let environment = Some(Environment { variables });
        leveled(Function { function_name: "orders".into(), environment, ..Function::default() })
    }

    #[test]
    fn sealed_variables_need_level_2_and_open_unchanged() {
        let key = CredentialKey::of(&[1; 32], None);
        let sealed = key.seal_variables(function());
        assert_eq!((sealed.level, has_plain_variables(&sealed)), (level::SECOND, false));
        assert!(!format!("{sealed:?}").contains("hunter2"));
        assert_eq!(mask_variables(sealed.clone()), mask_variables(function()));
        assert_eq!(key.open_variables(sealed), Some(function()));
        assert_eq!(key.seal_variables(Function::default()).level, level::FIRST);
    }

    #[test]
    fn a_value_opens_only_with_its_key_function_and_name() {
        let key = CredentialKey::of(&[1; 32], None);
        let sealed = key.seal_variables(function());
        assert_eq!(CredentialKey::of(&[2; 32], None).open_variables(sealed.clone()), None);
        assert_eq!(key.open_variables(Function { function_name: "other".into(), ..sealed.clone() }), None);
        let sealed_variables = [("OTHER".to_owned(), sealed.sealed_variables["PASSWORD"].clone())].into();
        assert_eq!(key.open_variables(Function { sealed_variables, ..sealed }), None);
    }
}
