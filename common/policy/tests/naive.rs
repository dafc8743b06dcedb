//! Random policies and requests, judged also by an evaluator that is too simple to be wrong.

use std::{borrow::Cow, collections::BTreeMap};

use proptest::{prelude::*, sample::select};
use serde_json::{Map, Value, json};
use sluice_policy::{Asked, Attached, Facts, Policy, Verdict};

struct Known(BTreeMap<String, String>);

impl Facts for Known {
    fn fact(&self, key: &str) -> Option<Cow<'_, str>> {
        self.0.get(key).map(|value| value.as_str().into())
    }
}

/// The definition of a pattern, letter by letter.
fn is_like(pattern: &[char], text: &[char]) -> bool {
    match (pattern.split_first(), text.split_first()) {
        (None, None) => true,
        (Some(('*', rest)), None) => is_like(rest, text),
        (Some(('*', rest)), Some((_, left))) => is_like(rest, text) || is_like(pattern, left),
        (Some((letter, rest)), Some((found, left))) => (*letter == '?' || letter == found) && is_like(rest, left),
        _ => false,
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    is_like(&pattern.chars().collect::<Vec<_>>(), &text.chars().collect::<Vec<_>>())
}

fn texts(value: &Value) -> Vec<&str> {
    value
        .as_array()
        .map_or_else(|| vec![value.as_str().unwrap()], |all| all.iter().map(|one| one.as_str().unwrap()).collect())
}

/// What a statement says of a text, by an element or its negated form.
fn covers(statement: &Value, element: &str, text: &str) -> bool {
    let any = |patterns: &Value| texts(patterns).iter().any(|pattern| matches(pattern, text));
    statement.get(element).map_or_else(|| !any(&statement[format!("Not{element}")]), any)
}

fn holds(operator: &str, values: &Value, found: Option<&String>) -> bool {
    let values = texts(values);
    let Some(found) = found else { return operator.contains("Not") || operator.ends_with("IfExists") };
    let same = |wanted: &&str| match operator {
        "StringEquals" | "StringNotEquals" | "StringEqualsIfExists" => wanted == found,
        _ => matches(wanted, found),
    };
    values.iter().any(same) != operator.contains("Not")
}

fn expected(document: &Value, resource: &str, facts: &BTreeMap<String, String>) -> Verdict {
    let about = |effect: &str| {
        document["Statement"].as_array().unwrap().iter().any(|statement| {
            let mut conditions = statement["Condition"].as_object().unwrap().iter();
            statement["Effect"] == effect
                && covers(statement, "Action", "execute-api:Invoke")
                && covers(statement, "Resource", resource)
                && conditions.all(|(operator, keys)| {
                    keys.as_object().unwrap().iter().all(|(key, values)| holds(operator, values, facts.get(key)))
                })
        })
    };
    if about("Deny") {
        Verdict::Denied
    } else if about("Allow") {
        Verdict::Allowed
    } else {
        Verdict::Silent
    }
}

fn pattern() -> impl Strategy<Value = String> {
    prop_oneof![3 => "[ab*?/ä]{0,6}", 1 => Just("*".to_owned())]
}

fn statement() -> impl Strategy<Value = Value> {
    let patterns =
        || prop_oneof![pattern().prop_map(Value::from), prop::collection::vec(pattern(), 1..3).prop_map(Value::from)];
    const OPERATORS: [&str; 5] =
        ["StringEquals", "StringNotEquals", "StringLike", "StringNotLike", "StringEqualsIfExists"];
    let condition = (select(&OPERATORS[..]), select(&["aws:username", "aws:userid"][..]), patterns());
    let action = select(&["*", "execute-api:*", "execute-api:Invoke", "s3:*"][..]);
    let names = (select(&["Action", "NotAction"][..]), select(&["Resource", "NotResource"][..]));
    let effect = select(&["Allow", "Deny"][..]);
    (effect, names, action, patterns(), prop::collection::vec(condition, 0..3)).prop_map(
        |(effect, (of_action, of_resource), action, resource, conditions)| {
            let mut all = Map::new();
            for (operator, key, values) in conditions {
                all.entry(operator).or_insert_with(|| json!({}))[key] = values;
            }
            json!({"Effect": effect, of_action: action, of_resource: resource, "Condition": all})
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn a_policy_says_what_its_statements_say_one_by_one(
        statements in prop::collection::vec(statement(), 0..5),
        resource in "[ab/ä]{0,7}",
        facts in prop::collection::btree_map("[kl]", "[ab]{0,3}", 0..3),
    ) {
        let document = json!({"Statement": statements});
        let policy = Policy::read(&document, Attached::ToCaller).unwrap();
        let known = Known(facts.clone());
        let verdict = policy.judge(&Asked { action: "execute-api:Invoke", resource: &resource, facts: &known });
        prop_assert_eq!(verdict, expected(&document, &resource, &facts));
    }
}
