//! An exchange told in JSON, for the command line and for tests.

use std::borrow::Cow;

use crate::{
    exchange::{Exchange, Parameters, Variables},
    json,
    value::{Map, Value},
};

/// Owns what an [`Exchange`] borrows.
#[derive(Debug, Default)]
pub struct Sample {
    body: String,
    params: Parameters<'static>,
    context: Tree,
    stage_variables: Tree,
}

/// Variables in maps.
#[derive(Debug, Default)]
struct Tree(Map);

impl Sample {
    /// Reads `{"body": .., "params": {"path": {}, "querystring": {}, "header": {}}, "context": {}, "stageVariables": {}}`, each
    /// part of which may be absent. A body that is no text is taken as JSON. A parameter may be a list of values.
    ///
    /// # Errors
    /// What was expected, where the text is no such object.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let Some(Value::Map(told)) = json::parse(text) else { return Err("expected an object".into()) };
        let params = part(&told, "params")?;
        Ok(Self {
            body: match told.get_text("body") {
                None | Some(Value::Null) => String::new(),
                Some(body) => text_of(&body),
            },
            params: Parameters {
                path: pairs(&part(&params, "path")?),
                querystring: pairs(&part(&params, "querystring")?),
                header: pairs(&part(&params, "header")?),
            },
            context: Tree(part(&told, "context")?),
            stage_variables: Tree(part(&told, "stageVariables")?),
        })
    }

    /// An exchange over this sample.
    #[must_use]
    pub fn exchange(&self) -> Exchange<'_> {
        Exchange::new(&self.body, &self.params, &self.context, &self.stage_variables)
    }
}

impl Variables for Tree {
    fn variable(&self, name: &str) -> Option<Value> {
        let found =
            name.split('.').filter(|name| !name.is_empty()).try_fold(Value::Map(self.0.clone()), |value, name| {
                match value {
                    Value::Map(map) => map.get_text(name),
                    _ => None,
                }
            })?;
        Some(copied(&found))
    }
}

/// A template may change what it is given; the sample stays as it is.
fn copied(value: &Value) -> Value {
    match value {
        Value::Map(map) => {
            let copy = map.0.borrow().iter().map(|(key, value)| (key.clone(), copied(value))).collect();
            Value::Map(Map::new(copy))
        }
        Value::List(list) => Value::List(crate::value::List::new(list.0.borrow().iter().map(copied).collect())),
        other => other.clone(),
    }
}

fn part(of: &Map, name: &str) -> Result<Map, String> {
    match of.get_text(name) {
        None | Some(Value::Null) => Ok(Map::default()),
        Some(Value::Map(map)) => Ok(map),
        Some(_) => Err(format!("{name} must be a JSON object")),
    }
}

fn pairs(of: &Map) -> Vec<(Cow<'static, str>, Cow<'static, str>)> {
    let mut pairs = Vec::new();
    for (name, value) in of.0.borrow().iter() {
        let name = text_of(name);
        match value {
            Value::List(values) => {
                pairs.extend(values.0.borrow().iter().map(|value| (name.clone().into(), text_of(value).into())));
            }
            value => pairs.push((name.into(), text_of(value).into())),
        }
    }
    pairs
}

fn text_of(value: &Value) -> String {
    let mut text = String::new();
    match value {
        Value::Text(value) => text.push_str(value),
        other => json::write(other, &mut text),
    }
    text
}
