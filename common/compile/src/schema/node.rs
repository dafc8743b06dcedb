//! A compiled JSON Schema: the rules for a value, and the schemas of its items and properties.
//!
//! Schemas refer to each other by index, so each is compiled and stored once, however many models and methods use it.

use std::sync::Arc;

use indexmap::IndexMap;

use super::{
    format::Format,
    number::Number,
    pattern::Pattern,
    tape::{NULL, STRING, Tape},
};

/// The index of a schema in [`super::Schemas`].
pub(super) type NodeId = u32;

/// A compiled schema.
#[derive(Debug)]
pub(super) struct Node {
    /// A bit set of the allowed JSON types.
    pub(super) types: u8,
    /// The rules, in keyword order.
    pub(super) rules: Box<[Rule]>,
    pub(super) members: Option<Box<Members>>,
    pub(super) items: Option<Box<Items>>,
}

/// A compiled validation keyword. A keyword for one JSON type accepts values of all other types.
#[derive(Debug)]
#[repr(u8)] // A separate tag is faster to test than one that is packed into a field.
pub(super) enum Rule {
    AllOf(Box<[NodeId]>),
    AnyOf(Box<[NodeId]>),
    /// `if`, `then` and `else`.
    Conditional {
        condition: NodeId,
        then: Option<NodeId>,
        otherwise: Option<NodeId>,
    },
    Contains {
        schema: NodeId,
        min: u32,
        max: Option<u32>,
    },
    Dependencies(Box<[(Box<str>, Dependency)]>),
    Enum(Box<Tape<'static>>),
    Format(Format),
    MaxItems(u32),
    MaxLength(u32),
    MaxProperties(u32),
    Maximum(Box<NumericLimit>),
    MinItems(u32),
    MinLength(u32),
    MinProperties(u32),
    Minimum(Box<NumericLimit>),
    MultipleOf(Number),
    Not(NodeId),
    OneOf(Box<[NodeId]>),
    Pattern(Arc<Pattern>),
    PropertyNames(NodeId),
    Required(Box<[Box<str>]>),
    /// `unevaluatedItems` or `unevaluatedProperties` of the schema `owner`.
    Unevaluated {
        container: Container,
        owner: NodeId,
        schema: NodeId,
    },
    UniqueItems,
    /// A format that AWS's validator does not know. It never fails, but is mentioned in the report of an invalid body.
    UnknownFormat(Box<str>),
}

/// A type of value that has children.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Container {
    Array,
    Object,
}

/// An entry of `dependencies`: a requirement that applies if a property is present.
#[derive(Debug)]
pub(super) enum Dependency {
    /// The other properties that must be present, sorted.
    Members(Box<[Box<str>]>),
    /// A schema that the object must also match.
    Schema(NodeId),
}

/// The value of `minimum` or `maximum`.
#[derive(Debug)]
pub(super) struct NumericLimit {
    pub(super) number: Number,
    pub(super) side: Inclusivity,
}

/// Whether a minimum or maximum is inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Inclusivity {
    Inclusive,
    Exclusive,
}

/// The schemas of an object's members.
#[derive(Debug)]
pub(super) struct Members {
    /// The schemas in `properties`, in their order.
    pub(super) named: IndexMap<Box<str>, NodeId, foldhash::fast::RandomState>,
    /// The length of the longest name in `properties`.
    pub(super) name_bytes_max: usize,
    pub(super) matching: Box<[(Arc<Pattern>, NodeId)]>,
    pub(super) others: AdditionalSchema,
}

/// The schemas of a list's items.
#[derive(Debug)]
pub(super) struct Items {
    /// The schemas of the leading items, by position.
    pub(super) first: Box<[NodeId]>,
    pub(super) others: AdditionalSchema,
}

/// The value of `additionalProperties` or `additionalItems`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AdditionalSchema {
    Allowed,
    Refused,
    Schema(NodeId),
}

impl Node {
    /// A schema that allows everything.
    pub(super) fn any() -> Self {
        Self { types: u8::MAX, rules: Box::default(), members: None, items: None }
    }

    /// Returns the subschemas that apply to the same value as this schema, such as those of `allOf`.
    pub(super) fn in_place(&self) -> impl Iterator<Item = NodeId> {
        self.rules.iter().flat_map(|rule| {
            let (many, few): (&[NodeId], _) = match rule {
                Rule::AllOf(schemas) | Rule::AnyOf(schemas) | Rule::OneOf(schemas) => (schemas, [None; 3]),
                Rule::Not(schema) => (&[], [Some(*schema), None, None]),
                Rule::Conditional { condition, then, otherwise } => (&[], [Some(*condition), *then, *otherwise]),
                _ => (&[], [None; 3]),
            };
            let dependencies: &[(Box<str>, Dependency)] = if let Rule::Dependencies(all) = rule { all } else { &[] };
            let dependent = dependencies.iter().filter_map(|(_, dependency)| match dependency {
                Dependency::Schema(schema) => Some(*schema),
                Dependency::Members(_) => None,
            });
            many.iter().copied().chain(few.into_iter().flatten()).chain(dependent)
        })
    }

    /// Returns whether the schema describes a string or an unconstrained value, rather than an object or array.
    pub(super) fn describes_text(&self) -> bool {
        let is_text_rule = |rule: &Rule| {
            matches!(rule, Rule::MaxLength(_) | Rule::MinLength(_) | Rule::Pattern(_) | Rule::UnknownFormat(_))
        };
        let is_untyped = self.types == u8::MAX && self.members.is_none() && self.items.is_none();
        self.types & !NULL == STRING || (is_untyped && self.rules.iter().all(is_text_rule))
    }
}

impl Members {
    /// Returns the schema for `name` in `properties`. Ignores `patternProperties`.
    pub(super) fn named(&self, name: &str) -> Option<NodeId> {
        self.named_from(name, &mut 0)
    }

    /// Like [`Self::named`], but first tries the property at the index `expected`, and advances that past the match. Bodies often follow
    /// the schema's order.
    #[inline(always)]
    pub(super) fn named_from(&self, name: &str, expected: &mut usize) -> Option<NodeId> {
        let (index, schema) = match self.named.get_index(*expected) {
            Some((known, schema)) if is_same_name(known, name) => (*expected, *schema),
            _ => self.look_up(name)?,
        };
        *expected = index + 1;
        Some(schema)
    }

    #[inline(never)]
    fn look_up(&self, name: &str) -> Option<(usize, NodeId)> {
        // A lookup counts as one step, so a client must not be able to make it hash a huge name.
        if name.len() > self.name_bytes_max {
            return None;
        }
        self.named.get_full(name).map(|(index, _, schema)| (index, *schema))
    }
}

/// Compares two property names. Most are so short that a call of `memcmp` would take longer than the comparison.
#[inline(always)]
pub(super) fn is_same_name(left: &str, right: &str) -> bool {
    /// Returns the first and the last `N` bytes, which may overlap.
    fn ends<const N: usize>(name: &str) -> Option<(&[u8; N], &[u8; N])> {
        name.as_bytes().first_chunk().zip(name.as_bytes().last_chunk())
    }
    left.len() == right.len()
        && match left.len() {
            2..4 => ends::<2>(left) == ends(right),
            4..8 => ends::<4>(left) == ends(right),
            8..16 => ends::<8>(left) == ends(right),
            _ => left == right,
        }
}

impl Items {
    pub(super) fn at(&self, index: usize) -> AdditionalSchema {
        self.first.get(index).map_or(self.others, |schema| AdditionalSchema::Schema(*schema))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_any_length_differ_in_any_byte() {
        for length in 0..40 {
            let name = "a".repeat(length);
            assert!(is_same_name(&name, &name.clone()));
            assert!(!is_same_name(&name, &format!("{name}a")));
            for at in 0..length {
                let mut other = name.clone();
                other.replace_range(at..=at, "b");
                assert!(!is_same_name(&name, &other), "{other}");
            }
        }
    }
}
