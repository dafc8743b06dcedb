//! Evaluates JSONPath filters.

use fancy_regex::Regex;

use super::{
    compare::{Order, Scalar, compare},
    step::Step,
    walk::{Budget, read},
};
use crate::Value;

/// A condition on a value.
#[derive(Debug, Clone)]
pub(super) enum Filter {
    All(Vec<Filter>),
    Any(Vec<Filter>),
    Not(Box<Filter>),
    /// True if the path matches a non-null value.
    Exists(Path),
    Relation(Operand, Relation, Operand),
}

/// A path in a filter.
#[derive(Debug, Clone)]
pub(super) struct Path {
    steps: Vec<Step>,
    start: Start,
}

#[derive(Debug, Clone, Copy)]
enum Start {
    /// The document root, `$`.
    Root,
    /// The current item, `@`.
    Item,
}

impl Path {
    pub(super) fn of_root(steps: Vec<Step>) -> Self {
        Self { steps, start: Start::Root }
    }

    pub(super) fn of_item(steps: Vec<Step>) -> Self {
        Self { steps, start: Start::Item }
    }

    fn read(&self, item: &Value, root: &Value, budget: &mut Budget) -> Option<Value> {
        let start = match self.start {
            Start::Root => root,
            Start::Item => item,
        };
        read(&self.steps, start, root, budget)
    }
}

/// One side of a filter comparison.
#[derive(Debug, Clone)]
pub(super) enum Operand {
    Path(Path),
    /// A scalar literal, stored as a string because Jayway 2.0 treats `10` and `'10'` alike.
    Text(String),
    Texts(Vec<String>),
    Pattern(Box<Regex>),
}

/// A filter's comparison operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Matches,
    In,
    NotIn,
    SubsetOf,
    AnyOf,
    NoneOf,
    Contains,
    All,
    Size,
    Empty,
}

impl Relation {
    pub(super) fn parse(operator: &str) -> Option<Self> {
        Some(match operator.to_ascii_lowercase().as_str() {
            "==" => Self::Equal,
            "!=" => Self::Unequal,
            "<" => Self::Less,
            "<=" => Self::AtMost,
            ">" => Self::Greater,
            ">=" => Self::AtLeast,
            "=~" => Self::Matches,
            "in" => Self::In,
            "nin" => Self::NotIn,
            "subsetof" => Self::SubsetOf,
            "anyof" => Self::AnyOf,
            "noneof" => Self::NoneOf,
            "contains" => Self::Contains,
            "all" => Self::All,
            "size" => Self::Size,
            "empty" => Self::Empty,
            _ => return None,
        })
    }

    /// Returns the equivalent operator for swapped operands, such as `>` for `<`.
    fn mirrored(self) -> Option<Self> {
        Some(match self {
            Self::Equal | Self::Unequal | Self::Matches => self,
            Self::Less => Self::Greater,
            Self::AtMost => Self::AtLeast,
            Self::Greater => Self::Less,
            Self::AtLeast => Self::AtMost,
            _ => return None,
        })
    }
}

impl Filter {
    /// Builds a comparison, moving a path operand to the left if possible.
    pub(super) fn relation(left: Operand, relation: Relation, right: Operand) -> Self {
        match (left, relation.mirrored(), right) {
            (left @ (Operand::Text(_) | Operand::Pattern(_)), Some(mirrored), right @ Operand::Path(_)) => {
                Self::Relation(right, mirrored, left)
            }
            (left, _, right) => Self::Relation(left, relation, right),
        }
    }

    /// Returns whether `item` matches the filter. A comparison with a missing value is always false.
    pub(super) fn accepts(&self, item: &Value, root: &Value, budget: &mut Budget) -> bool {
        match self {
            Self::All(filters) => filters.iter().all(|filter| filter.accepts(item, root, budget)),
            Self::Any(filters) => filters.iter().any(|filter| filter.accepts(item, root, budget)),
            Self::Not(filter) => !filter.accepts(item, root, budget),
            Self::Exists(path) => !matches!(path.read(item, root, budget), None | Some(Value::Null)),
            Self::Relation(left, relation, right) => {
                let mut side = |operand| Side::new(operand, item, root, budget);
                side(left).zip(side(right)).is_some_and(|(left, right)| holds(&left, *relation, &right))
            }
        }
    }
}

/// An evaluated operand.
enum Side<'f> {
    Value(Value),
    Text(&'f str),
    Texts(&'f [String]),
    Pattern(&'f Regex),
}

impl<'f> Side<'f> {
    fn new(operand: &'f Operand, item: &Value, root: &Value, budget: &mut Budget) -> Option<Self> {
        Some(match operand {
            Operand::Path(path) => Self::Value(path.read(item, root, budget)?),
            Operand::Text(text) => Self::Text(text),
            Operand::Texts(texts) => Self::Texts(texts),
            Operand::Pattern(pattern) => Self::Pattern(pattern),
        })
    }

    fn plain(&self) -> Scalar<'_> {
        match self {
            Self::Value(value) => value.into(),
            Self::Text(text) => Scalar::Text(text),
            Self::Texts(_) | Self::Pattern(_) => Scalar::Other,
        }
    }

    /// Returns the operand's items if it is a list.
    fn items(&self) -> Option<Vec<Value>> {
        match self {
            Self::Value(Value::List(list) | Value::Array(list)) => Some(list.0.borrow().clone()),
            Self::Texts(texts) => Some(texts.iter().map(|text| Value::Text(text.as_str().into())).collect()),
            _ => None,
        }
    }
}

fn holds(left: &Side<'_>, relation: Relation, right: &Side<'_>) -> bool {
    match relation {
        Relation::Matches => matches(left, right),
        Relation::In => right.items().is_some_and(|items| has(&items, left.plain())),
        Relation::NotIn => right.items().is_some_and(|items| !has(&items, left.plain())),
        Relation::Contains => match (left.plain(), right.plain()) {
            (Scalar::Text(text), Scalar::Text(part)) => text.contains(part),
            (_, part) => left.items().is_some_and(|items| has_part(&items, part)),
        },
        Relation::Size => size(left).is_some_and(|size| is_equal(right.plain(), Scalar::Text(&size.to_string()))),
        Relation::Empty => size(left)
            .is_some_and(|size| is_equal(right.plain(), Scalar::Text(if size == 0 { "true" } else { "false" }))),
        Relation::SubsetOf | Relation::AnyOf | Relation::NoneOf | Relation::All => {
            left.items().zip(right.items()).is_some_and(|(left, right)| match relation {
                Relation::SubsetOf => left.iter().all(|item| has(&right, item.into())),
                Relation::AnyOf => left.iter().any(|item| has(&right, item.into())),
                Relation::NoneOf => !left.iter().any(|item| has(&right, item.into())),
                _ => right.iter().all(|item| has_part(&left, item.into())),
            })
        }
        _ => is_ordered(left, relation, right),
    }
}

fn is_ordered(left: &Side<'_>, relation: Relation, right: &Side<'_>) -> bool {
    if let (Some(left), Some(right)) = (left.items(), right.items()) {
        let is_same =
            left.len() == right.len() && left.iter().zip(&right).all(|(a, b)| a == b || is_equal(b.into(), a.into()));
        return relation == if is_same { Relation::Equal } else { Relation::Unequal };
    }
    let left = left.plain();
    let right = right.plain();
    let is_one_null = matches!(left, Scalar::Null) != matches!(right, Scalar::Null);
    match (relation, compare(right, left)) {
        (Relation::Equal, order) => order == Order::Known(std::cmp::Ordering::Equal),
        (Relation::Unequal, Order::Known(order)) => order.is_ne(),
        (Relation::Unequal, order) => order == Order::Different,
        (_, Order::Known(order)) if !is_one_null => match relation {
            Relation::Less => order.is_gt(),
            Relation::AtMost => order.is_ge(),
            Relation::Greater => order.is_lt(),
            _ => order.is_le(),
        },
        _ => false,
    }
}

fn is_equal(expected: Scalar<'_>, found: Scalar<'_>) -> bool {
    compare(expected, found) == Order::Known(std::cmp::Ordering::Equal)
}

/// Returns whether a list in the filter contains a value from the document.
fn has(expected: &[Value], found: Scalar<'_>) -> bool {
    expected.iter().any(|expected| is_equal(expected.into(), found))
}

/// Returns whether a list in the document contains a value from the filter.
fn has_part(found: &[Value], expected: Scalar<'_>) -> bool {
    found.iter().any(|found| is_equal(expected, found.into()))
}

/// Returns the operand's length. Strings are measured in UTF-16 code units, as in Java.
fn size(side: &Side<'_>) -> Option<usize> {
    match side {
        Side::Value(Value::Text(text)) => Some(text.encode_utf16().count()),
        Side::Value(Value::Map(map)) => Some(map.0.borrow().len()),
        _ => side.items().map(|items| items.len()),
    }
}

fn matches(left: &Side<'_>, right: &Side<'_>) -> bool {
    let Side::Pattern(pattern) = right else { return false };
    let text = match left {
        Side::Text(text) => (*text).into(),
        Side::Value(value) => match Scalar::from(value).text() {
            Some(text) => text,
            None => return false,
        },
        _ => return false,
    };
    // Exceeding the backtracking limit counts as no match.
    pattern.is_match(text.as_ref()).unwrap_or(false)
}
