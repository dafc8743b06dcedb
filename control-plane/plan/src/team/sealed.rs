//! Finds the `sealed:` values in a document of any kind.

use serde_json::Value;
use sluice_proto::{model, raft::Table};

use crate::document::read;

const PREFIX: &str = "sealed:";

macro_rules! define_to_json {
    ($($kind:ident { table: $table:ident, $($rest:tt)* })+) => {
        fn to_json(table: Table, bytes: &[u8]) -> Option<Value> {
            match table {
                $(Table::$table => serde_json::to_value(read::decode::<model::$kind>(table, bytes)?).ok(),)+
                _ => None,
            }
        }
    };
}

sluice_model::with_kinds!(define_to_json);

/// Returns the sealed values that a client could have supplied. Only the server seals the variables of functions.
pub(super) fn sealed_values(table: Table, bytes: &[u8]) -> Vec<String> {
    let has_any = table != Table::Function && bytes.windows(PREFIX.len()).any(|window| window == PREFIX.as_bytes());
    let mut pending = Vec::from_iter(has_any.then(|| to_json(table, bytes)).flatten());
    let mut found = Vec::new();
    while let Some(value) = pending.pop() {
        match value {
            Value::String(text) if text.starts_with(PREFIX) && !text.contains(' ') => found.push(text),
            Value::Array(items) => pending.extend(items),
            Value::Object(fields) => pending.extend(fields.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
    found
}
