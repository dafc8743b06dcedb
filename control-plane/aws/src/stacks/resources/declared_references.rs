//! Checks that the generated test of references classifies every property that can hold text, whatever its name.

use std::collections::{BTreeMap, BTreeSet};

use super::{custom::generated, rows, shape::Shape};

const DECLARATIONS: &str = include_str!("../../../../../tests/aws/teams/references.yaml");

/// The names of properties, separated by spaces, by section, type and class.
type Declarations = BTreeMap<String, BTreeMap<String, BTreeMap<String, String>>>;

fn add_text_properties(shape: &Shape, path: &str, found: &mut BTreeSet<String>) {
    match shape {
        Shape::Number | Shape::Flag | Shape::Only(_) => {}
        Shape::Text | Shape::Json | Shape::JsonText | Shape::TagMap => {
            // A type without a table accepts any property.
            found.insert(if path.contains('.') { path.to_owned() } else { format!("{path}.*") });
        }
        Shape::List(item) => add_text_properties(item, path, found),
        Shape::Map(value) => {
            found.insert(path.to_owned());
            add_text_properties(value, path, found);
        }
        Shape::Object(fields) => {
            for (name, _, field) in *fields {
                add_text_properties(field, &format!("{path}.{name}"), found);
            }
        }
    }
}

#[test]
fn every_text_property_is_declared() {
    let mut found = BTreeSet::new();
    for row in rows().chain(generated::TYPES.iter().map(|(_, row)| row)) {
        add_text_properties(&row.shape, row.name, &mut found);
    }
    let declarations: Declarations = serde_saphyr::from_str(DECLARATIONS).unwrap();
    let mut declared = BTreeSet::new();
    for (name, classes) in &declarations["resources"] {
        let properties = classes.values().flat_map(|names| names.split_whitespace());
        declared.extend(properties.map(|property| format!("{name}.{property}")));
    }
    let differences: Vec<_> = found.symmetric_difference(&declared).collect();
    assert!(differences.is_empty(), "add these to tests/aws/teams/references.yaml, or remove them: {differences:#?}");
}
