//! The functions that only templates have, and whose result depends only on their argument.

use std::collections::HashSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ipnet::IpNet;
use serde_json::Value;

use crate::document::{VALUE_WEIGHT, WEIGHT_MAX, text};

/// Returns `None` if the argument is invalid.
type Implementation = fn(&Value) -> Option<Value>;

/// The name of each function, the description of a valid argument, and its implementation.
pub(crate) const FUNCTIONS: &[(&str, &str, Implementation)] = &[
    ("Fn::Base64", "a string", |argument| Some(STANDARD.encode(text(argument)?).into())),
    ("Fn::Cidr", "[address block, a count of at most 256 that fits in it, host bits]", cidr),
    ("Fn::Length", "a list", |argument| Some(argument.as_array()?.len().into())),
    ("Fn::ToJsonString", "a list or a mapping", |argument| Some(argument.to_string().into())),
    ("Fn::Select", "[index, a list that has this index]", |argument| {
        let [index, list] = items(argument)?;
        list.get(text(index)?.parse::<usize>().ok()?).cloned()
    }),
    ("Fn::Split", "[delimiter, string]", |argument| {
        let [delimiter, source] = items(argument)?;
        let delimiter = delimiter.as_str().filter(|delimiter| !delimiter.is_empty())?;
        // The evaluator rejects a list of this length.
        Some(text(source)?.split(delimiter).take(WEIGHT_MAX / VALUE_WEIGHT).collect())
    }),
    ("Fn::Equals", "a list of two values", |argument| {
        let [left, right] = items(argument)?;
        Some((left == right || text(left).is_some_and(|left| Some(left) == text(right))).into())
    }),
    ("Fn::And", "a list of conditions", |argument| Some((!flags(argument)?.contains(&false)).into())),
    ("Fn::Or", "a list of conditions", |argument| Some(flags(argument)?.contains(&true).into())),
    ("Fn::Not", "a list of one condition", |argument| Some((!flag(&items::<1>(argument)?[0])?).into())),
    ("Fn::Contains", "[[strings], string]", |argument| {
        let [list, item] = items(argument)?;
        Some(texts(list)?.contains(&text(item)?).into())
    }),
    ("Fn::EachMemberEquals", "[[strings], string]", |argument| {
        let [list, item] = items(argument)?;
        Some(texts(list)?.is_subset(&HashSet::from([text(item)?])).into())
    }),
    ("Fn::EachMemberIn", "[[strings], [strings]]", |argument| {
        let [list, allowed] = items(argument)?;
        Some(texts(list)?.is_subset(&texts(allowed)?).into())
    }),
];

/// Returns the items of a list of exactly `N`.
pub(crate) fn items<const N: usize>(argument: &Value) -> Option<&[Value; N]> {
    argument.as_array()?.as_slice().try_into().ok()
}

pub(crate) fn flag(value: &Value) -> Option<bool> {
    text(value)?.parse().ok()
}

fn flags(list: &Value) -> Option<Vec<bool>> {
    list.as_array()?.iter().map(flag).collect()
}

fn texts(list: &Value) -> Option<HashSet<String>> {
    list.as_array()?.iter().map(text).collect()
}

fn cidr(argument: &Value) -> Option<Value> {
    let [block, count, host_bits] = items(argument)?;
    let block: IpNet = block.as_str()?.parse().ok()?;
    let count: usize = text(count)?.parse().ok().filter(|count| (1..=256).contains(count))?;
    let subnets = block.subnets(block.max_prefix_len().checked_sub(text(host_bits)?.parse().ok()?)?).ok()?;
    let subnets: Vec<_> = subnets.take(count).map(|subnet| subnet.to_string()).collect();
    (subnets.len() == count).then(|| subnets.into())
}

/// Describes an unsupported function. YAML reads an unquoted password that starts with `!` as a call without an argument, so the
/// name of such a call is omitted.
pub(crate) fn unsupported_message(name: &str, argument: &Value) -> String {
    if argument.is_null() || argument == "" {
        return "this function is not supported; a YAML value that starts with `!` needs quotes".to_owned();
    }
    format!("the function `{name}` is not supported here")
}
